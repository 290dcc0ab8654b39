//! Handles arriving datagrams and segments as the kernel would, and passes their messages to the protocol.

use rumormill_protocol::{ConnectionEvent, NodeId, Time};

use super::{FlightContent, SocketNode, transfer::Transfer};
use crate::transport::sockets::tcp;

impl SocketNode {
    /// Handles a datagram, a control segment or the last segments of a message.
    pub(super) fn receive(
        &mut self,
        now: Time,
        from: NodeId,
        packets: u32,
        address_changes: u16,
        content: FlightContent,
    ) {
        let is_datagram = matches!(content, FlightContent::Datagram(_));
        let has_address = is_datagram || matches!(content, FlightContent::Syn(_));
        // Nothing listens at a node's previous address.
        if has_address && address_changes != self.generation.address_changes {
            return;
        }

        self.traffic_counters.packets_received += u64::from(packets);
        let is_new = match &content {
            FlightContent::Syn(connection_id) => return self.accept(now, from, *connection_id),
            FlightContent::Reset => {
                return self.protocol.handle_connection_event(now, from, ConnectionEvent::Down);
            }
            FlightContent::Message(connection, _) if connection.receiver != self.generation.number => {
                return self.push_message(now, from, FlightContent::Reset, None);
            }
            FlightContent::Datagram(_) | FlightContent::SynAck(..) | FlightContent::Message(..) => true,
            FlightContent::Refusal(connection_id) if self.stays_connected => {
                return self.handle_dial_result(now, from, *connection_id, None);
            }
            FlightContent::Refusal(connection_id) | FlightContent::Response(connection_id, None) => {
                return self.fail(now, *connection_id);
            }
            // Handling the original removes the connection, so duplicates are ignored.
            FlightContent::Request(connection_id, _) => self.accepted.remove(connection_id).is_some(),
            FlightContent::Response(connection_id, Some(_)) => self.dialed.remove(connection_id).is_some(),
        };
        if !is_new {
            return;
        }

        if matches!(
            content,
            FlightContent::Request(..) | FlightContent::Response(..) | FlightContent::Message(..)
        ) {
            // The last ACK of a response also closes the connection.
            self.acknowledge(from, packets);
        }

        match &mut self.unread {
            Some(unread) if !is_datagram => unread.push((from, content)),
            _ => self.read(now, from, content),
        }
    }

    /// Asks for the rest of a message, unless its connection is closed.
    pub(super) fn receive_part(&mut self, now: Time, from: NodeId, transfer: Box<Transfer>) {
        self.traffic_counters.packets_received += u64::from(transfer.segments_in_flight());
        match &transfer.content {
            FlightContent::Message(connection, _) if connection.receiver != self.generation.number => {
                self.push_message(now, from, FlightContent::Reset, None);
            }
            FlightContent::Request(connection_id, _) if !self.accepted.contains_key(connection_id) => {}
            FlightContent::Response(connection_id, _) if !self.dialed.contains_key(connection_id) => {}
            content => {
                self.record_progress(now, content);
                self.acknowledge(from, transfer.segments_in_flight());
                self.acknowledgments.push((from, transfer));
            }
        }
    }

    /// Delivers received data to the protocol.
    pub(super) fn read(&mut self, now: Time, from: NodeId, content: FlightContent) {
        match content {
            // The kernel would reply "port unreachable", which has no effect on the sender.
            FlightContent::Datagram(_) if !self.started => {}
            FlightContent::Datagram(message)
            | FlightContent::Response(_, Some(message))
            | FlightContent::Message(_, message) => self.protocol.handle_message(now, from, message),
            FlightContent::SynAck(connection_id, generation) => {
                self.handle_syn_ack(now, from, connection_id, generation);
            }
            FlightContent::Request(connection_id, message) => {
                self.unanswered.push((from, connection_id));
                self.protocol.handle_message(now, from, message);
            }
            FlightContent::Syn(_)
            | FlightContent::Refusal(_)
            | FlightContent::Reset
            | FlightContent::Response(_, None) => {}
        }
    }

    /// Counts one ACK for every two segments.
    fn acknowledge(&mut self, to: NodeId, segments: u32) {
        tcp::count_segments(&mut self.elided, &mut self.traffic_counters, to, segments.div_ceil(2));
    }
}
