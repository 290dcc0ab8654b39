//! A rust-libp2p gossipsub node for `rumormill run --program libp2p-gossipsub`.
//!
//! Usage: `libp2p-gossipsub-node [--quic] ADDRESS [PEER_ADDRESS...]`
//!
//! The node stays connected to the given peers over TCP or QUIC and subscribes to one topic. Each line sent
//! to TCP port 7001 is published as a message, named by its first word. The node logs each new message
//! (`value`) and every copy that it receives (`copy`).
//!
//! It uses gossipsub's defaults, except that messages are anonymous and can be up to 10 MiB, as in Ethereum.

use std::{env, error::Error, io, net::Ipv4Addr, time::Duration};

use futures::StreamExt;
use libp2p::{
    Multiaddr, SwarmBuilder,
    identity::Keypair,
    multiaddr::Protocol,
    noise,
    swarm::{Config as SwarmConfig, SwarmEvent, dial_opts::DialOpts},
    tcp, yamux,
};
use libp2p_gossipsub::{
    Behaviour, ConfigBuilder, DataTransform, Event, IdentTopic, IdentityTransform, Message,
    MessageAuthenticity, MessageId, RawMessage, TopicHash, ValidationMode,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpListener,
    sync::mpsc::{UnboundedSender, unbounded_channel},
    time,
};

const PORT: u16 = 7000;
const COMMAND_PORT: u16 = 7001;

const MESSAGE_BYTES_MAX: usize = 10 << 20;
/// Allowance for the topic and length prefixes.
const ENVELOPE_BYTES: usize = 1024;

/// Ethereum's message ID length. It uses hashes, but here a message's prefix is already unique.
const ID_BYTES: usize = 20;

const REDIAL_INTERVAL: Duration = Duration::from_secs(1);

/// Gossipsub closes connections outside the mesh after this time.
const IDLE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = env::args().skip(1);
    let usage = "usage: libp2p-gossipsub-node [--quic] ADDRESS [PEER_ADDRESS...]";
    let mut first = arguments.next().ok_or(usage)?;
    if first == "--version" {
        println!("libp2p-gossipsub {}", env!("CARGO_PKG_VERSION"));
        return Ok(());
    }

    let address = if first == "--quic" { quic_address } else { tcp_address };
    if first == "--quic" {
        first = arguments.next().ok_or(usage)?;
    }
    let me: Ipv4Addr = first.parse()?;
    let peers = arguments.map(|peer| peer.parse()).collect::<Result<Vec<Ipv4Addr>, _>>()?;

    let mut config = ConfigBuilder::default();
    config
        .validation_mode(ValidationMode::Anonymous)
        .max_transmit_size(MESSAGE_BYTES_MAX + ENVELOPE_BYTES)
        .message_id_fn(id);
    let mut router: Behaviour<CopyLog> =
        Behaviour::new_with_transform(MessageAuthenticity::Anonymous, config.build()?, CopyLog)?;
    let topic = IdentTopic::new("blocks");
    router.subscribe(&topic)?;

    let mut swarm = SwarmBuilder::with_existing_identity(key(me))
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)?
        .with_quic()
        .with_behaviour(|_| router)?
        .with_swarm_config(|config: SwarmConfig| config.with_idle_connection_timeout(IDLE_MAX))
        .build();
    swarm.listen_on(address(me))?;

    let (publish, mut to_publish) = unbounded_channel();
    tokio::spawn(read_commands(TcpListener::bind((Ipv4Addr::LOCALHOST, COMMAND_PORT)).await?, publish));
    let mut redial = time::interval(REDIAL_INTERVAL);
    println!("ready");

    loop {
        tokio::select! {
            Some(line) = to_publish.recv() => {
                let value = name(&line);
                match swarm.behaviour_mut().publish(topic.clone(), line) {
                    Ok(_) => println!("value {value}"),
                    Err(error) => println!("cannot publish: {error}"),
                }
            }
            _ = redial.tick() => {
                for &peer in &peers {
                    let id = key(peer).public().to_peer_id();
                    if !swarm.is_connected(&id) {
                        // Use a new port, because simultaneous dials between two listening ports would fail.
                        let dial = DialOpts::peer_id(id).addresses(vec![address(peer)]).allocate_new_port();
                        // This fails if a dial is already in progress.
                        let _ = swarm.dial(dial.build());
                    }
                }
            }
            event = swarm.select_next_some() => match event {
                SwarmEvent::Behaviour(Event::Message { message, .. }) => {
                    println!("value {}", name(&message.data));
                }
                SwarmEvent::ConnectionEstablished { peer_id, .. } => println!("connected {peer_id}"),
                SwarmEvent::ConnectionClosed { peer_id, cause, .. } => println!("closed {peer_id} {cause:?}"),
                _ => {}
            }
        }
    }
}

/// Reads the messages to publish, one per line.
async fn read_commands(listener: TcpListener, publish: UnboundedSender<Vec<u8>>) {
    while let Ok((stream, _)) = listener.accept().await {
        let mut line = String::new();
        if BufReader::new(stream).read_line(&mut line).await.is_ok() {
            let _ = publish.send(line.trim_end().into());
        }
    }
}

/// Derives a node's key from its address, so that others can compute its peer ID.
fn key(address: Ipv4Addr) -> Keypair {
    let mut seed = [0; 32];
    seed[..4].copy_from_slice(&address.octets());
    Keypair::ed25519_from_bytes(seed).expect("32 bytes are a key")
}

fn tcp_address(address: Ipv4Addr) -> Multiaddr {
    Multiaddr::from(address).with(Protocol::Tcp(PORT))
}

fn quic_address(address: Ipv4Addr) -> Multiaddr {
    Multiaddr::from(address).with(Protocol::Udp(PORT)).with(Protocol::QuicV1)
}

fn id(message: &Message) -> MessageId {
    MessageId::from(&message.data[..message.data.len().min(ID_BYTES)])
}

fn name(data: &[u8]) -> String {
    String::from_utf8_lossy(data.split(|&byte| byte == b' ').next().unwrap_or_default()).into_owned()
}

/// Logs each copy of a message that arrives. The library reports only the first copy.
struct CopyLog;

impl DataTransform for CopyLog {
    fn inbound_transform(&self, message: RawMessage) -> io::Result<Message> {
        println!("copy {}", name(&message.data));
        IdentityTransform.inbound_transform(message)
    }

    fn outbound_transform(&self, _: &TopicHash, data: Vec<u8>) -> io::Result<Vec<u8>> {
        Ok(data)
    }
}
