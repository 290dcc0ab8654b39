use rumormill_harness::{Census, Interface, NodeCensus, NodeLook, Stall};
use rumormill_metrics::Histogram;
use rumormill_net::Ledger;
use serde::{Deserialize, Serialize};

/// The counters of an agent's nodes, as differences from the previous census.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct CensusForm {
    nodes: Vec<NodeForm>,
    lag: Vec<(u64, u64)>,
    stalls: Vec<Stall>,
    drops: u64,
    interface: Option<Interface>,
}

#[derive(Debug, Serialize, Deserialize)]
struct NodeForm {
    /// Positions of counters, with their increase.
    more: Vec<(u8, u64)>,
    messages_dropped: u64,
    look: NodeLook,
}

/// Converts each census into a form. It remembers the previous one.
#[derive(Debug, Default)]
pub(crate) struct CensusWriter {
    ledgers: Vec<Vec<u64>>,
    lag: Histogram,
}

impl CensusWriter {
    pub(crate) fn write(&mut self, census: Census) -> CensusForm {
        self.ledgers.resize(census.nodes.len(), Vec::new());
        let mut nodes = Vec::new();
        for (node, last) in census.nodes.into_iter().zip(&mut self.ledgers) {
            let counts = node.ledger.counts();
            last.resize(counts.len(), 0);
            let more = counts.iter().zip(&*last).map(|(now, then)| now.saturating_sub(*then));
            let more = (0..).zip(more).filter(|&(_, more)| more > 0).collect();
            *last = counts;
            nodes.push(NodeForm { more, messages_dropped: node.messages_dropped, look: node.look() });
        }
        let lag = census.lag.since(&self.lag).entries();
        self.lag = census.lag;
        let Census { stalls, kernel_drops: drops, interface, .. } = census;
        CensusForm { nodes, lag, stalls, drops, interface }
    }
}

/// Adds up the forms. `last` is the current census.
#[derive(Debug)]
pub(crate) struct CensusReader {
    pub(crate) last: Census,
}

impl CensusReader {
    pub(crate) fn new(nodes: usize) -> Self {
        let nodes = vec![NodeCensus::default(); nodes];
        Self { last: Census { nodes, ..Census::default() } }
    }

    /// Reads a form. Returns whether it is valid.
    pub(crate) fn read(&mut self, form: CensusForm) -> bool {
        if form.nodes.len() != self.last.nodes.len() {
            return false;
        }
        for (node, NodeForm { more, messages_dropped, look }) in self.last.nodes.iter_mut().zip(form.nodes) {
            add(&mut node.ledger, &more);
            let NodeLook { links_up, links_pending, alive, crashed, queues, meshes } = look;
            let ledger = std::mem::take(&mut node.ledger);
            *node = NodeCensus {
                ledger,
                links_up,
                links_pending,
                alive,
                messages_dropped,
                crashed,
                queues,
                meshes,
            };
        }
        self.last.lag.add_entries(form.lag);
        self.last.stalls = form.stalls;
        self.last.kernel_drops = form.drops;
        self.last.interface = form.interface;
        true
    }
}

fn add(ledger: &mut Ledger, more: &[(u8, u64)]) {
    ledger.add_counts(more.iter().map(|&(index, more)| (usize::from(index), more)));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_protocol::{Cause, Sizes, Time};

    use super::*;

    #[test]
    fn censuses_arrive_unchanged_and_the_second_is_small() {
        let (mut writer, mut reader) = (CensusWriter::default(), CensusReader::new(100));
        let mut census = Census { nodes: vec![NodeCensus::default(); 100], ..Census::default() };
        for second in 1..4_u64 {
            for node in &mut census.nodes {
                node.ledger.message(Cause::Probe, Sizes { payload: 17, compressed: 17 });
                node.ledger.packets += 3;
                node.ledger.quic_bytes += 200;
                node.ledger.packets_received += 3;
                node.ledger.wire_bytes_received += 190;
                node.links_up = 8;
                node.alive = 100;
            }
            census.nodes[7].crashed = true;
            census.lag.record(Duration::from_micros(77 * second));
            census.kernel_drops = second;
            census.stalls.push(Stall { began: Time(second), lasted: Duration::from_secs(second) });
            let others = Some("2 sockets".to_owned());
            census.interface = Some(Interface { wire_bytes: 5 * second, packets: second, others });
            let bytes = postcard::to_stdvec(&writer.write(census.clone())).expect("plain data");
            assert!(bytes.len() < 100 * 30, "{}", bytes.len());
            assert!(reader.read(postcard::from_bytes(&bytes).expect("written above")));
            let (there, here) = (&reader.last, &census);
            assert!(there.nodes.iter().zip(&here.nodes).all(|(there, here)| {
                (&there.ledger, there.links_up, there.alive, there.crashed)
                    == (&here.ledger, here.links_up, here.alive, here.crashed)
            }));
            assert_eq!(there.lag.summary(), here.lag.summary());
            assert_eq!((there.kernel_drops, &there.interface), (here.kernel_drops, &here.interface));
            assert_eq!(there.stalls, here.stalls);
        }
        assert!(!CensusReader::new(99).read(writer.write(census)));
    }
}
