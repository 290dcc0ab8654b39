//! A chitchat node for `rumormill run --program chitchat`.
//!
//! Usage: `chitchat-node NAME ADDRESS [SEED_ADDRESS]`
//!
//! Send `KEY VALUE` to TCP port 7001 to set a key. The node logs every key that it sets or receives (`value`)
//! and every membership change (`alive`, `dead`).
//!
//! It uses the library's defaults. There is none for the gossip interval, so it uses 1 s, like Quickwit and
//! chitchat's own tests.

use std::{
    collections::BTreeSet,
    env,
    net::{Ipv4Addr, SocketAddr},
    time::{Duration, SystemTime},
};

use anyhow::Context;
use chitchat::{
    ChitchatConfig, ChitchatId, FailureDetectorConfig, ProtocolVersion, spawn_chitchat,
    transport::UdpTransport,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpListener,
};

const PORT: u16 = 7000;
const COMMAND_PORT: u16 = 7001;

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let mut arguments = env::args().skip(1);
    let name = arguments.next().context("usage: chitchat-node NAME ADDRESS [SEED_ADDRESS]")?;
    if name == "--version" {
        println!("chitchat {}", env!("CARGO_PKG_VERSION"));
        return Ok(());
    }

    let ip: Ipv4Addr = arguments.next().context("the address is missing")?.parse()?;
    let address = SocketAddr::from((ip, PORT));
    let start = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_millis() as u64;
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(name.as_str(), start, address),
        cluster_id: "default-cluster".to_owned(),
        gossip_interval: Duration::from_secs(1),
        listen_addr: address,
        seed_nodes: arguments.map(|seed| format!("{seed}:{PORT}")).collect(),
        failure_detector_config: FailureDetectorConfig::default(),
        marked_for_deletion_grace_period: Duration::from_secs(15 * 60),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V0,
    };

    let handle = spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
    let chitchat = handle.chitchat();
    let mut members = {
        let chitchat = chitchat.lock().await;
        chitchat.subscribe_event("", |write| println!("value {}", write.key)).forever();
        chitchat.live_nodes_watcher()
    };

    let commands = TcpListener::bind((Ipv4Addr::LOCALHOST, COMMAND_PORT)).await?;
    println!("ready");

    let mut live = BTreeSet::from([name]);
    loop {
        tokio::select! {
            changed = members.changed() => {
                changed?;
                let now: BTreeSet<String> =
                    members.borrow_and_update().keys().map(|id| id.node_id.to_string()).collect();
                for member in now.difference(&live) {
                    println!("alive {member}");
                }
                for member in live.difference(&now) {
                    println!("dead {member}");
                }
                live = now;
            }
            accepted = commands.accept() => {
                let mut line = String::new();
                BufReader::new(accepted?.0).read_line(&mut line).await?;
                if let Some((key, value)) = line.trim_end().split_once(' ') {
                    chitchat.lock().await.self_node_state().set(key, value);
                }
            }
        }
    }
}
