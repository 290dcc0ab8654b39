//! A node of the library chitchat, for `rumormill run --program chitchat`.
//!
//! usage: chitchat-node NAME ADDRESS [SEED_ADDRESS]
//!
//! A line on TCP port 7001 has a key and a value that the node sets. The node logs each key that it sets
//! or receives (`value`), and each member that it considers alive or dead (`alive`, `dead`).
//!
//! The settings are the defaults of the library. The library has no default for the interval of gossip.
//! 1 s is the value in its tests, and also that of Quickwit.

use std::{
    collections::BTreeSet,
    env,
    net::{Ipv4Addr, SocketAddr},
    time::{Duration, SystemTime},
};

use anyhow::Context;
use chitchat::{
    ChitchatConfig, ChitchatId, FailureDetectorConfig, ProtocolVersion, spawn_chitchat, transport::UdpTransport,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpListener,
};

/// Port of the node, and port for its commands.
const PORT: u16 = 7000;
const COMMANDS: u16 = 7001;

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
    let commands = TcpListener::bind((Ipv4Addr::LOCALHOST, COMMANDS)).await?;
    println!("ready");

    let mut live = BTreeSet::from([name]);
    loop {
        tokio::select! {
            changed = members.changed() => {
                changed?;
                let now: BTreeSet<String> = members.borrow_and_update().keys().map(|id| id.node_id.to_string()).collect();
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
