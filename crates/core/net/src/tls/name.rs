//! TLS server names for nodes.

use rumormill_protocol::{NodeId, WIRE_ID_BYTES};

const SUFFIX: &str = ".rumormill";

/// The DNS name in a node's certificate: its wire identity in hex, followed by `.rumormill`.
pub fn server_name(node: NodeId) -> String {
    format!("{:032x}{SUFFIX}", u128::from_be_bytes(node.to_wire()))
}

/// The inverse of [`server_name`]. Returns `None` if `name` doesn't belong to a node.
pub fn parse_server_name(name: &str) -> Option<NodeId> {
    let digits = name.strip_suffix(SUFFIX)?;
    let canonical =
        digits.len() == 2 * WIRE_ID_BYTES && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    if !canonical {
        return None;
    }

    let identity = u128::from_str_radix(digits, 16).ok()?;
    NodeId::from_wire(identity.to_be_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_invalid_names_are_rejected() {
        for number in (0..1_000).chain([u32::MAX]) {
            let name = server_name(NodeId(number));
            assert_eq!(parse_server_name(&name), Some(NodeId(number)));
            assert_eq!(parse_server_name(&name[1..]), None);
            assert_eq!(parse_server_name(&format!("{name}.")), None);
        }
        assert_eq!(parse_server_name("localhost"), None);
        assert_eq!(parse_server_name("+0000000000000000000000000000000.rumormill"), None);
    }
}
