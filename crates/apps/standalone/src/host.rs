//! What the harness would otherwise provide: a socket, credentials, a clock and a generation counter.

use std::{
    io,
    net::SocketAddr,
    sync::Arc,
    time::{Instant, UNIX_EPOCH},
};

use ring::rand::{SystemRandom, generate};
use rumormill_net::{
    Credentials, Generation, NodeGeneration, QuicNode, QuicTemplate,
    tls::real::{Authority, identify},
    transport,
};
use rumormill_node::{Compression, Config};
use rumormill_protocol::{NodeId, Time, make_nodes};
use tokio::{net::UdpSocket, sync::watch};

use crate::{
    Error, Options,
    files::{self, DataDir},
    guarded::{GuardConfig, GuardedNode},
    seeds::Seeds,
};

/// A node's environment.
pub(crate) struct Host {
    pub(crate) me: NodeId,
    pub(crate) socket: UdpSocket,
    pub(crate) data_dir: DataDir,
    pub(crate) clock: Clock,
    pub(crate) seeds: Seeds,
    pub(crate) guard: GuardConfig,
    template: QuicTemplate,
}

impl Host {
    pub(crate) async fn open(options: &Options, trusts_data_dir: bool) -> Result<Self, Error> {
        options.check()?;
        let dictionary = options.dictionary.as_deref().map(files::read_dictionary).transpose()?;
        let me = NodeId(options.id.into());

        let bind_failed = || Error::failed_to(format!("listen on {}", options.listen));
        let socket = UdpSocket::bind(options.listen).await.map_err(bind_failed())?;
        let address = options.advertise.unwrap_or(socket.local_addr().map_err(bind_failed())?);

        if options.new_cluster {
            files::create_key(&options.key_file)
                .map_err(Error::failed_to(format!("create {}", options.key_file.display())))?;
        }
        let key = files::read_key(&options.key_file)?;
        let data_dir = DataDir::open(&options.data_dir, options.id, trusts_data_dir)?;

        let tls_failed = |error| Error::failed_to("set up TLS")(io::Error::other(error));
        let mut authority = Authority::from_key(&key).map_err(tls_failed)?;
        let mut config = Config::from(&options.settings);
        if let Some(dictionary) = dictionary {
            authority.require_dictionary(dictionary.hash());
            config.compression = Compression::Dictionary(dictionary.into());
        }

        let credentials = authority.credentials(me).map_err(tls_failed)?;
        let guard =
            GuardConfig { node: Arc::new(config), health: watch::Sender::default(), may_start_alone: false };
        let template = template(options, address, &authority, credentials.clone(), guard.clone());
        let seeds = Seeds::new(options, address, authority, credentials);

        Ok(Self { me, socket, data_dir, clock: Clock::start(), seeds, guard, template })
    }

    /// Creates a node, which refuses connections until it is told to join.
    pub(crate) fn new_node(&mut self, now: Time, generation: u32, may_start_alone: bool) -> QuicNode {
        self.template.make = make_nodes::<GuardedNode>(GuardConfig { may_start_alone, ..self.guard.clone() });
        let generation = Generation { node: self.me, number: generation, address_changes: 0 };
        QuicNode::new(&self.template, generation, now)
    }
}

fn template(
    options: &Options,
    address: SocketAddr,
    authority: &Authority,
    credentials: Credentials,
    guard: GuardConfig,
) -> QuicTemplate {
    let me = NodeId(options.id.into());
    let links = options.settings.pool_config(1);

    QuicTemplate {
        seed: random(),
        make: make_nodes::<GuardedNode>(guard),
        transport: transport(links.quic_idle_timeout(), &links),
        links,
        epoch: Instant::now(),
        endpoint: authority.endpoint_config(me),
        credentials: Box::new(move |_| credentials.clone()),
        identify,
        // A node only takes its own address from the book, and learns the others by gossip.
        address_book: vec![address; me.index() + 1].into(),
        is_exposed: true,
    }
}

/// Returns a number from the operating system's random source.
pub(crate) fn random() -> u64 {
    let bytes = generate(&SystemRandom::new()).expect("the OS has already supplied the TLS key's randomness");
    u64::from_le_bytes(bytes.expose())
}

/// A monotonic clock that starts at the Unix time.
///
/// Ring positions are a function of time. Nodes that counted from their own start would disagree about who
/// monitors whom, which more than doubles the detection latency.
pub(crate) struct Clock {
    started: Instant,
    started_at: Time,
}

impl Clock {
    fn start() -> Self {
        Self { started: Instant::now(), started_at: Time::ZERO + UNIX_EPOCH.elapsed().unwrap_or_default() }
    }

    pub(crate) fn now(&self) -> Time {
        self.started_at + self.started.elapsed()
    }

    pub(crate) async fn sleep_until(&self, time: Time) {
        tokio::time::sleep_until((self.started + time.since(self.started_at)).into()).await;
    }
}
