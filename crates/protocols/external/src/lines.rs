//! The output lines of a library.

use std::{str::SplitAsciiWhitespace, sync::Arc};

use base64::{Engine, prelude::BASE64_STANDARD};
use rumormill_protocol::{Cause, NodeId, Time, Unreported};

/// Something that a node of the library does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeOutput {
    /// It sends bytes.
    Send { to: NodeId, carrier: LineTransport, cause: Cause, bytes: Arc<[u8]> },
    /// It reports a new status of a member.
    MemberStatus { member: NodeId, reported: ReportedStatus },
    /// It has a write. With `is_ordered`, it also has all earlier ones of this writer.
    Has { writer: NodeId, count: u64, is_ordered: bool },
    /// It does not have a write any more.
    Lost { writer: NodeId, count: u64 },
}

/// The carrier of bytes. The library numbers its connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineTransport {
    Datagram,
    /// Opens a connection.
    Request(u64),
    /// Ends a connection.
    Answer(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReportedStatus {
    /// Alive in this generation.
    Alive(u32),
    Suspected,
    Dead,
    Left,
}

/// A line of the library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LibraryLine {
    /// The end of an answer.
    At(Time),
    /// The nodes never report this.
    Lacks(Unreported),
    /// The nodes report writes that disappear.
    ReportsLosses,
    /// The process can run the next cluster too.
    Reusable,
    Node(NodeId, NodeOutput),
}

/// Reads a line. `None` if it is no valid one for a cluster of `nodes` nodes.
pub(crate) fn read(line: &str, nodes: usize) -> Option<LibraryLine> {
    let mut words = line.split_ascii_whitespace();
    let kind = words.next()?;
    if kind == "at" {
        return Some(LibraryLine::At(Time(number(&mut words)?)));
    }
    if kind == "reusable" {
        return Some(LibraryLine::Reusable);
    }
    if kind == "reports" {
        return (words.next()? == "lost").then_some(LibraryLine::ReportsLosses);
    }
    if kind == "lacks" {
        let unreported = match words.next()? {
            "suspected" => Unreported::Suspicions,
            "dead" => Unreported::Deaths,
            "received" => Unreported::Writes,
            "repeatability" => Unreported::Hashes,
            _ => return None,
        };
        return Some(LibraryLine::Lacks(unreported));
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
            send(other, LineTransport::Answer(connection), &mut words)?
        }
        "alive" => {
            member_status(ReportedStatus::Alive(number(&mut words).unwrap_or_default().try_into().ok()?))
        }
        "suspected" => member_status(ReportedStatus::Suspected),
        "dead" => member_status(ReportedStatus::Dead),
        "left" => member_status(ReportedStatus::Left),
        "applied" | "received" => {
            NodeOutput::Has { writer: other, count: number(&mut words)?, is_ordered: kind == "applied" }
        }
        "lost" => NodeOutput::Lost { writer: other, count: number(&mut words)? },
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

fn send(to: NodeId, carrier: LineTransport, words: &mut SplitAsciiWhitespace<'_>) -> Option<NodeOutput> {
    let name = match words.next()? {
        // Existing adapters still use the former names of these causes.
        "news" => Cause::Updates.name(),
        "meet" => Cause::Hello.name(),
        name => name,
    };
    let cause = Cause::ALL.into_iter().find(|cause| cause.name() == name).unwrap_or(Cause::Other);
    let bytes = BASE64_STANDARD.decode(words.next().unwrap_or_default()).ok()?.into();
    Some(NodeOutput::Send { to, carrier, cause, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_the_documentation_are_read() {
        let bytes = Arc::from(*b"hello");
        let output =
            NodeOutput::Send { to: NodeId(17), carrier: LineTransport::Datagram, cause: Cause::Probe, bytes };
        assert_eq!(read("packet 1 17 probe aGVsbG8=", 20), Some(LibraryLine::Node(NodeId(1), output)));
        let output = NodeOutput::MemberStatus { member: NodeId(2), reported: ReportedStatus::Alive(1) };
        assert_eq!(read("alive 3 2 1", 20), Some(LibraryLine::Node(NodeId(3), output)));
        assert_eq!(read("at 120344000", 20), Some(LibraryLine::At(Time(120_344_000))));
        assert_eq!(read("lacks suspected", 20), Some(LibraryLine::Lacks(Unreported::Suspicions)));
    }

    #[test]
    fn nonsense_is_refused() {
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
        ] {
            assert_eq!(read(line, 20), None, "{line}");
        }
    }
}
