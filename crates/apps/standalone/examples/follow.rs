//! Embeds two nodes. The first writes keys, and the second follows them with a subscription.
//!
//! ```sh
//! cargo run --release --example follow -- 10000
//! ```

use std::{env, error::Error};

use rumormill_standalone::{Event, Node, NodeSettings, Options, SyncStrategy};

/// A subscriber that is too far behind skips events, so the writer waits for it after this many keys.
const KEYS_PER_ROUND: usize = 100;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let count: usize = env::args().nth(1).ok_or("usage: follow KEYS")?.parse()?;

    let dir = tempfile::tempdir()?;
    let options = |id: u16| Options {
        id,
        listen: ([127, 0, 0, 1], 0).into(),
        advertise: None,
        data_dir: dir.path().join(id.to_string()),
        key_file: dir.path().join("cluster.key"),
        new_cluster: false,
        join: Vec::new(),
        settings: NodeSettings { sync: SyncStrategy::DELTA_TREE, ..NodeSettings::default() },
        dictionary: None,
    };
    let writer = Node::start(Options { new_cluster: true, ..options(1) }).await?;
    let follower = Node::start(Options { join: vec![writer.address().to_string()], ..options(2) }).await?;
    follower.ready().await?;

    let mut events = follower.subscribe();
    let keys: Vec<String> = (0..count).map(|number| format!("key-{number}")).collect();
    for round in keys.chunks(KEYS_PER_ROUND) {
        for key in round {
            writer.put(key, b"value").await?;
        }
        while !matches!(events.recv().await?, Event::Changed { key, .. } if *key == *round[round.len() - 1]) {
        }
    }

    println!("the follower has {} keys", follower.stats().await?.keys);
    Ok(())
}
