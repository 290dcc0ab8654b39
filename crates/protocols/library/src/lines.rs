//! Parser for the lines that a third-party gossip library prints (see `docs/reference/line-protocol.md`).

use std::{str::SplitAsciiWhitespace, sync::Arc};

use base64::{Engine, prelude::BASE64_STANDARD};
use rumormill_protocol::{MessageCategory, NodeId, Observations, Time};

/// An output from one of the library's nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeOutput {
    Send {
        to: NodeId,
        transport: LineTransport,
        category: MessageCategory,
        bytes: Arc<[u8]>,
    },
    /// A member's status changed.
    MemberStatus {
        member: NodeId,
        reported: ReportedStatus,
    },
    /// The node received a write. If `is_ordered`, it also has all of the writer's earlier ones.
    Received {
        writer: NodeId,
        count: u64,
        is_ordered: bool,
        /// The CRC-32 of the value that arrived.
        checksum: Option<u32>,
    },
    /// The node no longer has a write.
    WriteLost {
        writer: NodeId,
        count: u64,
    },
}

/// How a message is carried. Connection IDs are chosen by the library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineTransport {
    Datagram,
    /// Opens a connection.
    Request(u64),
    /// Closes the connection that a request opened.
    Response(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReportedStatus {
    /// Alive in this generation.
    Alive(u32),
    Suspected,
    Dead,
    Left,
}

/// A parsed output line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LibraryLine {
    /// Ends a response with the library's current time.
    CurrentTime(Time),
    /// The library never reports this kind of data.
    NotReported(Observations),
    /// The nodes report writes that disappear.
    ReportsLostWrites,
    /// The process can be reused for another cluster.
    Reusable,
    /// The nodes are a key-value store.
    KeepsState,
    /// The `[node]` keys that the library reads.
    Settings(Vec<String>),
    /// `[node]` keys that the library has looked up.
    Reads(Vec<String>),
    Node(NodeId, NodeOutput),
}

/// Parses a line, or returns `None` if it is invalid for a cluster of `nodes` nodes.
pub(crate) fn parse(line: &str, nodes: usize) -> Option<LibraryLine> {
    let mut words = line.split_ascii_whitespace();
    let kind = words.next()?;

    if kind == "at" {
        return Some(LibraryLine::CurrentTime(Time(number(&mut words)?)));
    }
    if kind == "reusable" {
        return Some(LibraryLine::Reusable);
    }
    if kind == "keeps" {
        return (words.next()? == "state").then_some(LibraryLine::KeepsState);
    }
    if kind == "settings" {
        return Some(LibraryLine::Settings(words.map(str::to_owned).collect()));
    }
    if kind == "reads" {
        return Some(LibraryLine::Reads(words.map(str::to_owned).collect()));
    }
    if kind == "reports" {
        return (words.next()? == "lost").then_some(LibraryLine::ReportsLostWrites);
    }
    if kind == "lacks" {
        let unreported = match words.next()? {
            "suspected" => Observations::SUSPICIONS,
            "dead" => Observations::FAILURE_DETECTION,
            "received" => Observations::WRITES,
            "repeatability" => Observations::REPEATABILITY,
            _ => return None,
        };
        return Some(LibraryLine::NotReported(unreported));
    }

    let me = node(&mut words, nodes)?;
    let other = node(&mut words, nodes)?;
    let member_status = |reported| NodeOutput::MemberStatus { member: other, reported };
    let output = match kind {
        "packet" => send(other, LineTransport::Datagram, &mut words)?,
        "request" => {
            let connection = number(&mut words)?;
            send(other, LineTransport::Request(connection), &mut words)?
        }
        "answer" => {
            let connection = number(&mut words)?;
            send(other, LineTransport::Response(connection), &mut words)?
        }
        "alive" => {
            member_status(ReportedStatus::Alive(number(&mut words).unwrap_or_default().try_into().ok()?))
        }
        "suspected" => member_status(ReportedStatus::Suspected),
        "dead" => member_status(ReportedStatus::Dead),
        "left" => member_status(ReportedStatus::Left),
        "applied" | "received" => {
            let count = number(&mut words)?;
            let checksum = words.next().map(str::parse).transpose().ok()?;
            NodeOutput::Received { writer: other, count, is_ordered: kind == "applied", checksum }
        }
        "lost" => NodeOutput::WriteLost { writer: other, count: number(&mut words)? },
        _ => return None,
    };

    let sends_to_itself = matches!(output, NodeOutput::Send { to, .. } if to == me);
    (!sends_to_itself && words.next().is_none()).then_some(LibraryLine::Node(me, output))
}

fn number(words: &mut SplitAsciiWhitespace<'_>) -> Option<u64> {
    words.next()?.parse().ok()
}

fn node(words: &mut SplitAsciiWhitespace<'_>, nodes: usize) -> Option<NodeId> {
    let id = NodeId(words.next()?.parse().ok()?);
    (id.index() < nodes).then_some(id)
}

fn send(to: NodeId, transport: LineTransport, words: &mut SplitAsciiWhitespace<'_>) -> Option<NodeOutput> {
    let name = words.next()?;
    let category = MessageCategory::ALL
        .iter()
        .copied()
        .find(|category| category.name() == name)
        .unwrap_or(MessageCategory::Other);
    let bytes = BASE64_STANDARD.decode(words.next().unwrap_or_default()).ok()?.into();
    Some(NodeOutput::Send { to, transport, category, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documented_examples_parse() {
        let bytes = Arc::from(*b"hello");
        let output = NodeOutput::Send {
            to: NodeId(17),
            transport: LineTransport::Datagram,
            category: MessageCategory::Probe,
            bytes,
        };
        assert_eq!(parse("packet 1 17 probe aGVsbG8=", 20), Some(LibraryLine::Node(NodeId(1), output)));
        let output = NodeOutput::MemberStatus { member: NodeId(2), reported: ReportedStatus::Alive(1) };
        assert_eq!(parse("alive 3 2 1", 20), Some(LibraryLine::Node(NodeId(3), output)));
        assert_eq!(parse("at 120344000", 20), Some(LibraryLine::CurrentTime(Time(120_344_000))));
        assert_eq!(parse("lacks suspected", 20), Some(LibraryLine::NotReported(Observations::SUSPICIONS)));
    }

    #[test]
    fn invalid_lines_are_rejected() {
        for line in [
            "",
            "at",
            "at soon",
            "lacks",
            "lacks time",
            "hello world",
            "packet 1 1 probe",
            "packet 1 20 probe",
            "packet 1 2",
            "packet 1 2 probe !",
            "dead 1 2 3",
            "dead 1",
            "received 1 2 3 -1",
            "received 1 2 3 4294967296",
            "applied 1 2 3 4 5",
        ] {
            assert_eq!(parse(line, 20), None, "{line}");
        }
    }
}
