//! `rumormill node`: runs one gossip node with an HTTP API.

mod connections;
mod http;

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use clap::Args;
use rumormill_coordinator::Registry;
use rumormill_protocol::{Error, ErrorKind};
use rumormill_standalone::{self as standalone, Node, NodeSettings, Options, SyncStrategy};
use rumormill_sweep::files::failed;
use tokio::{net::TcpListener, runtime, select, sync::Notify};

use crate::{
    exit_code::SUCCESS,
    option_values,
    options::{ScenarioOptions, new_builder},
    terminal::interruption,
};

pub(super) const EXAMPLES: &str = "\
Examples:
  rumormill node --id 1 --listen 127.0.0.1:7001 --http 127.0.0.1:8001 --data-dir n1 \\
      --key-file cluster.key --new-cluster
  rumormill node --id 2 --listen 127.0.0.1:7002 --http 127.0.0.1:8002 --data-dir n2 \\
      --key-file cluster.key --join 127.0.0.1:7001
  curl -X PUT -d blue localhost:8001/kv/color
  curl localhost:8002/kv/1/color";

pub(super) const DETAILS: &str = "\
HTTP API:
  PUT /kv/KEY     Set one of this node's keys to the request body
  DELETE /kv/KEY  Delete it
  GET /kv/ID/KEY  Read a key of node ID
  GET /kv         List all keys and values
  GET /members    List the members and their states
  GET /health     200 once the node has joined and caught up, otherwise 503
  GET /metrics    Members, keys and traffic in Prometheus format

This is a reference node, not a database: only a node's own keys are on its disk, clocks must be within
minutes of each other, and anyone who has the key file is fully trusted. SIGINT and SIGTERM leave
gracefully.";

/// What the node logs without `-v` or `RUST_LOG`.
pub(super) const LOG_FILTER: &str = "rumormill_standalone=info,rumormill::commands::node=info";

#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Unique node ID, from 0 to 65535
    ///
    /// Assign IDs in consecutive blocks, because scattered IDs make digests larger.
    #[arg(long, allow_negative_numbers = true)]
    id: u16,
    /// UDP address for gossip
    #[arg(long, value_name = "IP:PORT")]
    listen: SocketAddr,
    /// Address that peers dial, required if --listen is a wildcard
    #[arg(long, value_name = "IP:PORT")]
    advertise: Option<SocketAddr>,
    /// Serve the HTTP API on this loopback address
    #[arg(long, value_name = "IP:PORT")]
    http: Option<SocketAddr>,
    /// Directory for the node's own keys and its restart counter (its generation)
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Use the data directory even if the node has since run without it
    ///
    /// Its values and deletes then replace any later ones. Pass this once, because it also lets the next outdated
    /// directory through.
    #[arg(long)]
    trust_data_dir: bool,
    /// The cluster's secret key
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// Start a new cluster, creating the key file if it is missing
    #[arg(long)]
    new_cluster: bool,
    /// Nodes to join through, retried until they respond
    ///
    /// Takes IP addresses or DNS names. May be repeated or separated by commas.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', num_args = 1..)]
    join: Vec<String>,
    /// Sync strategy, which should be the same on all nodes [default: delta]
    #[arg(long, value_name = "NAME", value_parser = option_values::sync_strategy)]
    sync: Option<SyncStrategy>,
    /// Dictionary from `zstd --train`, which must be the same on all nodes
    #[arg(long, value_name = "FILE", help_heading = "Protocol")]
    dictionary: Option<PathBuf>,

    /// Set a `node.*` key (see `rumormill keys node`)
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = "Protocol")]
    settings: Vec<String>,
}

pub(crate) fn run(args: NodeArgs, registry: &Registry) -> Result<u8, Error> {
    let settings = settings(&args, registry)?;
    let NodeArgs { id, listen, advertise, http, data_dir, key_file, new_cluster, join, dictionary, .. } =
        args;
    let options =
        Options { id, listen, advertise, data_dir, key_file, new_cluster, join, settings, dictionary };

    let stop = Arc::new(Notify::new());
    let notifier = Arc::clone(&stop);
    interruption::on_signal(move || notifier.notify_one())?;

    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| failed("failed to start the async runtime", &error))?;
    let served = runtime.block_on(serve(options, args.trust_data_dir, http, &stop));
    // Don't wait for a DNS lookup that hangs.
    runtime.shutdown_background();
    served.map(|()| SUCCESS)
}

/// Parses `--sync` and `--set` as a scenario would.
fn settings(args: &NodeArgs, registry: &Registry) -> Result<NodeSettings, Error> {
    if let Some(setting) = args.settings.iter().find(|setting| !setting.starts_with("node.")) {
        return Err(Error::input(format!("--set {setting}: only `node.*` keys apply to a standalone node"))
            .hint("see `rumormill keys node`"));
    }

    let options = ScenarioOptions { set: args.settings.clone(), ..ScenarioOptions::default() };
    let mut builder = new_builder(registry);
    options.apply(&mut builder)?;
    options.apply_sync(&mut builder, args.sync.as_slice())?;
    Ok(builder.finish()?.node.get().cloned().unwrap_or_default())
}

async fn serve(
    options: Options,
    trusts_data_dir: bool,
    http: Option<SocketAddr>,
    stop: &Notify,
) -> Result<(), Error> {
    // Bind first, so that a taken port doesn't look like a crash to the cluster.
    let listener = http.map(listen).transpose()?;
    let started = if trusts_data_dir {
        Node::start_trusting_data_dir(options).await
    } else {
        Node::start(options).await
    };
    let node = started.map_err(|error| with_hint(&error).with_kind(ErrorKind::Input))?;
    if let Some(listener) = listener {
        tracing::info!(address = listener.local_addr().ok().map(tracing::field::display), "serving HTTP");
        tokio::spawn(connections::serve(listener, http::routes(node.clone())));
    }

    let outcome = select! {
        outcome = node.stopped() => outcome,
        () = stop.notified() => {
            tracing::info!("leaving the cluster");
            node.leave().await
        }
    };
    outcome.map_err(|error| with_hint(&error))
}

fn listen(address: SocketAddr) -> Result<TcpListener, Error> {
    if !address.ip().is_loopback() {
        return Err(Error::input(format!(
            "--http {address}: the HTTP API has no authentication, so it only listens on loopback"
        ))
        .hint(format!("use `--http 127.0.0.1:{}`", address.port())));
    }
    let bound = connections::listen(address);
    bound.map_err(|error| Error::input(format!("failed to listen on {address}: {error}")))
}

fn with_hint(error: &standalone::Error) -> Error {
    use standalone::Error::*;

    let hints: &[&str] = match error {
        Wildcard(_) | Advertise { .. } => {
            &["pass this host's address and port to `--advertise`, with the same IP version as `--listen`"]
        }
        MissingKey(_) => &["copy the key file from another node, or let `--new-cluster` create a new one"],
        InvalidKey(_) => &["copy the key file from another node"],
        Compression(_) => &["remove that setting, and pass `--dictionary FILE` to use a dictionary"],
        Locked(_) => &["give each node its own `--data-dir`"],
        InvalidGeneration(_) => &["delete that file, which holds no keys, and start with `--join`"],
        DamagedKeys(_) => &[
            "rename it, and keep it in case its keys can be recovered",
            "then start with `--join`, which only restores the keys that peers still have",
            "or put a backup in its place and start once with `--trust-data-dir`; the backup's keys replace any newer \
             values, and keys that were deleted since then return",
        ],
        ForeignKeys(..) => &[
            "rename it, and keep it unless that node has a newer one, because it may be the only copy of those keys",
            "then put this node's own file back; without one, it only gets the keys that its peers still have",
        ],
        UnknownGeneration => &["pass `--join HOST:PORT`, or `--new-cluster` for the first node"],
        GenerationsExhausted => &["choose another `--id`; the keys of this one stay with it"],
        OutOfDate(..) | Superseded(_) | GenerationReused(_) | DuplicateId(_) => &[
            "check `--data-dir`, and that no other node has this `--id`",
            "to keep this directory's keys, restart once with `--trust-data-dir`; they replace any newer values, and \
             keys that were deleted since then return",
            "to keep the cluster's keys, move this ID's `.keys` and `.generation` files out of the directory and restart \
             with `--join`; the node loses the keys that no peer has, such as all that expired after it left, and only \
             the moved files still have them",
        ],
        _ => &[],
    };
    let kind = if matches!(error, OutOfDate(..)) { ErrorKind::Input } else { ErrorKind::Failed };
    Error::failed(error.to_string()).with_kind(kind).with_hints(hints.iter().copied())
}
