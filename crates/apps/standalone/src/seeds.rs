//! Finds out who is behind each seed address, and what the seeds remember about this node.
//!
//! These exchanges use their own short-lived sockets, and never make this node a member.

use std::{collections::BTreeSet, io, net::SocketAddr, sync::Arc, time::Duration};

use quinn::{ClientConfig, Connection, Endpoint, crypto};
use rumormill_net::{
    Credentials, FrameReader, frame, server_name,
    tls::real::{Authority, is_incompatible},
};
use rumormill_node::{Body, Compression, Hello, IdEncoding, Message};
use rumormill_protocol::{Contact, NodeId, Status, Wire};
use tokio::{
    net::lookup_host,
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::Options;

/// Long enough for QUIC to retransmit the first packet once.
pub(crate) const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(2);

/// For up to 6 s, a seed may prefer its connection to our previous generation and close the new one.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
const QUERY_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Maximum number of addresses used per DNS name.
const MAX_ADDRESSES_PER_NAME: usize = 16;

pub(crate) const INCOMPATIBLE: &str = "it has a different compression dictionary or wire version";

/// A client for seed nodes.
#[derive(Clone)]
pub(crate) struct Seeds {
    me: NodeId,
    advertised: SocketAddr,
    bind: SocketAddr,
    authority: Arc<Authority>,
    credentials: Credentials,
}

/// The outcome of looking up one `host:port`.
#[derive(Default)]
pub(crate) struct Lookup {
    /// The other nodes of this cluster that answered.
    pub(crate) contacts: Vec<Contact>,
    /// Why some addresses didn't.
    pub(crate) problems: BTreeSet<String>,
}

/// What a seed remembers about this node.
#[derive(Clone, Copy)]
pub(crate) struct Answer {
    pub(crate) last_generation: Option<u32>,
    pub(crate) is_ready: bool,
    /// Whether the seed is in touch with all other members, so that none should know a later generation.
    pub(crate) is_current: bool,
}

impl Seeds {
    pub(crate) fn new(
        options: &Options,
        advertised: SocketAddr,
        authority: Authority,
        credentials: Credentials,
    ) -> Self {
        let mut bind = options.listen;
        bind.set_port(0);
        Self { me: NodeId(options.id.into()), advertised, bind, authority: Arc::new(authority), credentials }
    }

    /// Resolves `name`, and identifies the node at each of its addresses.
    pub(crate) async fn look_up(&self, name: &str) -> Lookup {
        let mut lookup = Lookup::default();
        let mut tasks = JoinSet::new();
        match self.resolve(name).await {
            Ok(mut addresses) => {
                addresses.remove(&self.advertised);
                tasks.extend(addresses.into_iter().map(|address| self.clone().identify(address)));
            }
            Err(error) => lookup.problems = [error.to_string()].into(),
        }

        for outcome in tasks.join_all().await {
            match outcome {
                Ok(contact) if contact.id == self.me => {
                    lookup.problems.insert("it has the same ID as this node".to_owned());
                }
                Ok(contact) => lookup.contacts.push(contact),
                Err(error) => drop(lookup.problems.insert(error.to_string())),
            }
        }
        lookup
    }

    async fn resolve(&self, name: &str) -> io::Result<BTreeSet<SocketAddr>> {
        let usable = lookup_host(name).await?.filter(|address| address.is_ipv4() == self.bind.is_ipv4());
        let addresses: BTreeSet<_> = usable.take(MAX_ADDRESSES_PER_NAME).collect();
        if addresses.is_empty() {
            return Err(io::Error::other("it doesn't use the same IP version as this node"));
        }
        Ok(addresses)
    }

    /// Reads a node's ID from its certificate and aborts the handshake. The join authenticates the ID later.
    async fn identify(self, address: SocketAddr) -> io::Result<Contact> {
        let (client, reader) = self.authority.name_reader().map_err(io::Error::other)?;
        let handshake = timeout(IDENTIFY_TIMEOUT, self.connect(client, address, "seed.rumormill")).await;

        match (reader.outcome(), handshake) {
            (Some(named), _) => Ok(Contact { id: named.map_err(io::Error::other)?, address }),
            (None, Ok(Err(error))) => Err(error),
            (None, _) => Err(io::Error::other("no response")),
        }
    }

    /// Asks every seed for this node's last generation. Returns the answers of those that responded.
    pub(crate) async fn ask_for_generation(&self, seeds: &[Contact]) -> Vec<Answer> {
        let mut tasks = JoinSet::new();
        for &seed in seeds {
            let client = self.clone();
            tasks.spawn(timeout(QUERY_TIMEOUT, async move {
                loop {
                    match client.query(seed).await {
                        Ok(answer) => return answer,
                        Err(error) => tracing::debug!(%seed.address, %error, "generation query failed"),
                    }
                    sleep(QUERY_RETRY_DELAY).await;
                }
            }));
        }
        tasks.join_all().await.into_iter().flatten().collect()
    }

    /// Performs the first half of a join: we read the seed's member table, but don't send ours.
    async fn query(&self, seed: Contact) -> io::Result<Answer> {
        let connection =
            self.connect(self.credentials.client.clone(), seed.address, &server_name(seed.id)).await?;
        let mut outgoing = connection.open_uni().await?;
        outgoing.write_all(&frame(&joining_hello())).await?;

        let mut incoming = connection.accept_uni().await?;
        let mut frames = FrameReader::default();
        let mut last_generation = None;
        let mut is_ready = false;
        let mut is_in_touch = true;
        let mut knows_cluster = false;
        while let Some(mut chunk) = incoming.read_chunk(usize::MAX, true).await? {
            while let Some(bytes) = frames.read(&mut chunk.bytes).map_err(io::Error::other)? {
                // We have no use for writes, which may need the dictionary.
                let Ok(message) = Message::decode(&bytes) else { continue };
                // A member that left and expired isn't in the table, but is sent ahead of it.
                let (updates, is_last) = match message.body {
                    Body::Updates(updates) => (updates, false),
                    Body::Members { updates, more, .. } => (updates, !more),
                    Body::Hello(hello) => {
                        is_ready = !hello.joining;
                        // A seed that has restarted and is alone may have forgotten everyone.
                        knows_cluster |= hello.generation == 0;
                        continue;
                    }
                    _ => continue,
                };

                for update in updates.unpacked().iter().filter(|update| update.member != seed.id) {
                    knows_cluster = true;
                    if update.member == self.me {
                        last_generation = last_generation.max(Some(update.state.generation()));
                    } else if matches!(update.state.status(), Status::Suspect | Status::Dead) {
                        is_in_touch = false;
                    }
                }
                if is_last {
                    return Ok(Answer {
                        last_generation,
                        is_ready,
                        is_current: is_in_touch && knows_cluster,
                    });
                }
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }

    async fn connect(
        &self,
        crypto: Arc<dyn crypto::ClientConfig>,
        address: SocketAddr,
        name: &str,
    ) -> io::Result<Connection> {
        let connecting = Endpoint::client(self.bind)?.connect_with(ClientConfig::new(crypto), address, name);
        let connected = connecting.map_err(io::Error::other)?.await;
        connected.map_err(
            |error| if is_incompatible(&error) { io::Error::other(INCOMPATIBLE) } else { error.into() },
        )
    }
}

fn joining_hello() -> Vec<u8> {
    let body = Body::Hello(Hello { joining: true, ..Hello::default() });
    let mut bytes = Vec::new();
    plain(body).encode(&mut bytes);
    bytes
}

/// Wraps a body in the encoding that every peer understands.
pub(crate) const fn plain(body: Body) -> Message {
    Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body }
}
