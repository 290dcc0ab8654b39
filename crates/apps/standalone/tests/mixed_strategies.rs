//! Nodes replicate with each other whatever their sync strategies.

use std::{path::PathBuf, time::Duration};

use rumormill_standalone::{Error, Node, NodeSettings, Options, SyncStrategy};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

/// Only guards against hangs.
const TIMEOUT: Duration = Duration::from_secs(120);

async fn start(dir: PathBuf, strategies: [SyncStrategy; 4]) -> Result<Vec<Node>, Error> {
    let mut nodes: Vec<Node> = Vec::new();
    for (id, sync) in (0..).zip(strategies) {
        let options = Options {
            id,
            listen: ([127, 0, 0, 1], 0).into(),
            advertise: None,
            data_dir: dir.join(id.to_string()),
            key_file: dir.join("key"),
            new_cluster: id == 0,
            join: nodes.iter().take(1).map(|seed| seed.address().to_string()).collect(),
            settings: NodeSettings { sync, ..NodeSettings::default() },
            dictionary: None,
        };
        let node = Node::start(options).await?;
        node.ready().await?;
        nodes.push(node);
    }
    Ok(nodes)
}

/// Only one node writes at a time, so its writes can't ride on those of the other strategy.
async fn replicate(dir: PathBuf, strategies: [SyncStrategy; 4]) -> Result<(), Error> {
    let nodes = start(dir, strategies).await?;
    for (round, writer) in [0, 3, 1, 2].into_iter().enumerate() {
        let value = [round as u8];
        nodes[usize::from(writer)].put("key", &value).await.expect("a ready node");
        for node in &nodes {
            while node.get(writer, "key").await?.as_deref() != Some(&value) {
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn every_pair_of_strategies_replicates() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut clusters = JoinSet::new();
    for (index, first) in SyncStrategy::all().enumerate() {
        for second in SyncStrategy::all().skip(index + 1) {
            let name = format!("{first} and {second}");
            let cluster = replicate(dir.path().join(&name), [first, first, second, second]);
            clusters.spawn(async move { (name, timeout(TIMEOUT, cluster).await) });
        }
    }

    let mut outcomes = clusters.join_all().await;
    outcomes.retain(|(_, outcome)| !matches!(outcome, Ok(Ok(()))));
    assert!(outcomes.is_empty(), "{outcomes:?}");
}
