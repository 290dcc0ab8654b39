//! Wire encoding of member identities.
//!
//! rumormill identifies a member by its node ID, and derives its name, address (such as
//! `10.0.0.17:7946`) and tags from that.

use std::net::IpAddr;

use rumormill_protocol::{DecodeError, NodeId, Reader, Sink, length, mix};

use super::{
    msgpack::{put_map, put_number, put_str, put_str_length, read_number, read_str},
    names,
};
use crate::memberlist::{address::Address, choices::Tags, member::MAX_GENERATION};

/// The parts of an identity that are the same for all members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Encoding {
    pub(crate) ipv6: bool,
    pub(crate) tags: Tags,
    /// Whether members run Serf.
    pub(crate) serf: bool,
    /// The name pattern.
    pub(crate) names: &'static str,
}

impl Encoding {
    /// The encoding used by a default Serf agent.
    pub(crate) const PLAIN: Self =
        Self { ipv6: false, tags: Tags::None, serf: true, names: names::DEFAULT_PATTERN };
}

/// A Serf agent's minimum, maximum and current protocol versions, first for memberlist and then for Serf.
const VERSIONS: [u8; 6] = [1, 5, 2, 2, 5, 5];
/// The protocol versions of plain memberlist.
const VERSIONS_WITHOUT_SERF: [u8; 6] = [1, 5, 2, 0, 0, 0];

/// Serf's magic byte for encoded tags.
const TAGS: u8 = 0xff;

/// The key of the tag that holds a restarted member's generation. Changing it would change packet sizes.
const GENERATION_TAG: &[u8] = b"\xa4life";

/// A Consul 1.17 client's tags as encoded key-value pairs. The first value, a UUID, is filled in later.
const CONSUL_TAGS: [&[u8]; 9] = [
    b"\xa2id\xda\x00\x24",
    b"\xa4role\xa4node",
    b"\xa2dc\xa3dc1",
    b"\xa7segment\xa0",
    b"\xa3vsn\xa12",
    b"\xa7vsn_min\xa12",
    b"\xa7vsn_max\xa13",
    b"\xa5build\xaf1.17.0:4e3f428b",
    b"\xa4acls\xa10",
];

/// A Nomad 2.0 server's tags (`setupSerf` in `nomad/server.go`), in the same format.
const NOMAD_TAGS: [&[u8]; 11] = [
    b"\xa2id\xda\x00\x24",
    b"\xa4role\xa5nomad",
    b"\xa6region\xa6global",
    b"\xa2dc\xa3dc1",
    b"\xa5build\xa52.0.5",
    b"\xa8revision\xda\x00\x28aa026cc99cfb74a77e519a1c1f0c78ba1b452705",
    b"\xa3vsn\xa11",
    b"\xa8raft_vsn\xa13",
    b"\xa8rpc_addr\xa910.0.0.10",
    b"\xa4port\xa44647",
    b"\xa6expect\xa13",
];

pub(super) fn put_ip(out: &mut impl Sink, address: Address, encoding: Encoding) {
    match address.ip(encoding.ipv6) {
        IpAddr::V4(ip) => put_str(out, &ip.octets()),
        IpAddr::V6(ip) => put_str(out, &ip.octets()),
    }
}

/// Reads an IP address and records its version in `encoding`.
pub(super) fn read_ip(reader: &mut Reader<'_>, encoding: &mut Encoding) -> Result<(), DecodeError> {
    match read_str(reader)?.len() {
        4 => {}
        16 => encoding.ipv6 = true,
        _ => return Err(DecodeError::Range),
    }
    Ok(())
}

pub(super) fn put_port(out: &mut impl Sink, address: Address) {
    put_number(out, address.port().into());
}

/// Reads a port, which together with `id` determines the address.
pub(super) fn read_port(reader: &mut Reader<'_>, id: NodeId) -> Result<Address, DecodeError> {
    let port = u16::try_from(read_number(reader)?).map_err(|_| DecodeError::Range)?;
    let address = Address::with_port(id, port);
    if address.port() == port { Ok(address) } else { Err(DecodeError::Range) }
}

pub(super) fn put_versions(out: &mut impl Sink, encoding: Encoding) {
    put_str(out, if encoding.serf { &VERSIONS } else { &VERSIONS_WITHOUT_SERF });
}

/// Reads the protocol versions and records in `encoding` whether the member runs Serf.
pub(super) fn read_versions(reader: &mut Reader<'_>, encoding: &mut Encoding) -> Result<(), DecodeError> {
    match read_str(reader)? {
        versions if versions == VERSIONS => {}
        versions if versions == VERSIONS_WITHOUT_SERF => encoding.serf = false,
        _ => return Err(DecodeError::Range),
    }
    Ok(())
}

pub(super) fn put_tags(out: &mut impl Sink, id: NodeId, generation: u32, encoding: Encoding) {
    put_str_length(out, length(|out| put_tag_map(out, id, generation, encoding)));
    put_tag_map(out, id, generation, encoding);
}

fn put_tag_map(out: &mut impl Sink, id: NodeId, generation: u32, encoding: Encoding) {
    let generation = generation.min(MAX_GENERATION) as u8;
    let own: &[&[u8]] = match encoding.tags {
        Tags::None => &[],
        Tags::Consul => &CONSUL_TAGS,
        Tags::Nomad => &NOMAD_TAGS,
    };

    // Without Serf, a member without tags has no metadata.
    if encoding.serf || !own.is_empty() {
        out.put(&[TAGS]);
        put_map(out, own.len() + usize::from(generation > 0));
    }
    if !own.is_empty() {
        put_agent_tags(out, id, own);
    }

    if generation > 0 {
        out.put(GENERATION_TAG);
        out.put(&[0xa1, b'0' + generation]);
    }
}

/// Writes the tags in a per-member order. This mimics Go's random map order, which hurts compression.
fn put_agent_tags(out: &mut impl Sink, id: NodeId, tags: &[&[u8]]) {
    /// Strides that are coprime to both tag counts (9 and 11), so each tag is visited once.
    const STEPS: [usize; 6] = [1, 2, 4, 5, 7, 8];
    let first = id.index();
    let step = STEPS[first / tags.len() % STEPS.len()];
    for turn in 0..tags.len() {
        let index = (first + turn * step) % tags.len();
        out.put(tags[index]);
        if index == 0 {
            out.put(&uuid(id));
        }
    }
}

/// A pseudorandom UUID derived from the node ID.
#[inline]
fn uuid(id: NodeId) -> [u8; 36] {
    let number = u64::from(id.0);
    let mut digits = (u128::from(mix(number)) << 64) | u128::from(mix(!number));
    std::array::from_fn(|index| {
        if matches!(index, 8 | 13 | 18 | 23) {
            return b'-';
        }
        let digit = (digits & 0xf) as usize;
        digits >>= 4;
        b"0123456789abcdef"[digit]
    })
}

/// Extracts the generation from a member's tags, and records the tag set in `encoding`.
pub(super) fn read_tags(text: &[u8], id: NodeId, encoding: &mut Encoding) -> Result<u32, DecodeError> {
    let generation = match text {
        [rest @ .., 0xa1, digit @ b'1'..=b'9'] if rest.ends_with(GENERATION_TAG) => u32::from(digit - b'0'),
        _ => 0,
    };

    let kinds = Tags::ALL.iter().map(|&tags| (tags, true)).chain([(Tags::None, false)]);
    for (tags, serf) in kinds {
        let mut expected = Vec::new();
        put_tag_map(&mut expected, id, generation, Encoding { tags, serf, ..*encoding });
        if expected == text {
            if tags != Tags::None {
                encoding.tags = tags;
            }
            return Ok(generation);
        }
    }

    Err(DecodeError::Range)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Serf's `encodeTags` writes 0xff and a map header (2 bytes), followed by the strings.
    ///
    /// Consul sets nine tags in `agent/consul/client_serf.go`. The keys take
    /// 4 + 2 + 7 + 2 + 3 + 7 + 7 + 5 + 4 = 41 bytes and the values
    /// 4 + 3 + 0 + 36 + 1 + 1 + 1 + 15 + 1 = 62. The UUID has a 3-byte header and the other 17 strings
    /// have 1-byte headers, for a total of 2 + 41 + 62 + 3 + 17 = 125.
    ///
    /// Nomad sets eleven tags in `nomad/server.go`. The keys take 56 bytes and the values
    /// 36 + 5 + 6 + 3 + 5 + 40 + 1 + 1 + 9 + 4 + 1 = 111. The UUID and revision have 3-byte headers and
    /// the other 20 strings have 1-byte headers, for a total of 2 + 56 + 111 + 6 + 20 = 195.
    #[test]
    fn tag_sizes_match_consul_and_nomad() {
        for id in (0..100).map(NodeId) {
            // The generation tag adds 7 bytes. memberlist allows 512 in total.
            for (tags, generation, bytes) in [
                (Tags::Consul, 0, 125),
                (Tags::Consul, 3, 125 + 7),
                (Tags::Nomad, 0, 195),
                (Tags::Nomad, 3, 195 + 7),
            ] {
                let mut out = Vec::new();
                put_tags(&mut out, id, generation, Encoding { tags, ..Encoding::PLAIN });
                let text = read_str(&mut Reader::new(&out)).expect("a valid string");
                assert_eq!(text.len(), bytes);

                let mut encoding = Encoding::PLAIN;
                assert_eq!(read_tags(text, NodeId(id.0 + 1), &mut encoding), Err(DecodeError::Range));
                assert_eq!(read_tags(text, id, &mut encoding), Ok(generation));
                assert_eq!(encoding.tags, tags);
            }
        }
    }
}
