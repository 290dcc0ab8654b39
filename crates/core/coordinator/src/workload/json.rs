//! Generates JSON values of an exact size that resemble service registry records.
//!
//! They are tuned to compress about as well as two public samples of real gossip state, measured with zstd
//! level 1 on 64 KiB pages with one minified record per line:
//!
//! - zstd saves **73%** on 1,995 contact records from Solana's testnet (`getClusterNodes`, June 2021). See
//!   `spec/fixtures/vcr_cassettes/get_cluster_nodes.yml` in <https://github.com/Block-Logic/solana-rpc-ruby>
//!   at commit `c498ba26783e`.
//! - zstd saves **84%** on the 259 records in an Axelar node's address book, which is filled by Tendermint's
//!   peer exchange. See `addrbook.json` in <https://github.com/SecorD0/Axelar> at commit `d73fe00e80d1`.

use rand::RngExt;
use rumormill_protocol::Random;

/// The size of a record with only an ID. Smaller values are generated as plain numbers.
const MIN_RECORD_BYTES: usize = r#"{"id":"0123456789abcdef","tags":""}"#.len();
/// Larger values are generated as arrays of records.
const MAX_RECORD_BYTES: usize = 256;

/// January 1, 2026 in Unix time. All update timestamps fall on this day.
const EPOCH_MS: u64 = 1_767_225_600_000;
const DAY_MS: u64 = 86_400_000;

/// Service names and ports.
const SERVICES: [(&str, u16); 8] = [
    ("api", 8080),
    ("auth", 8443),
    ("billing", 9000),
    ("cache", 6379),
    ("checkout", 8081),
    ("frontend", 3000),
    ("postgres", 5432),
    ("search", 9200),
];
const ZONES: [&str; 3] = ["eu-west-1a", "eu-west-1b", "eu-west-1c"];

/// Returns JSON of exactly `bytes` bytes, in printable ASCII on one line.
pub(super) fn json(random: &mut Random, bytes: usize) -> Vec<u8> {
    if bytes < MIN_RECORD_BYTES {
        (0..bytes).map(|_| random.random_range(b'1'..=b'9')).collect()
    } else if bytes <= MAX_RECORD_BYTES {
        record(random, bytes).into_bytes()
    } else {
        array(random, bytes).into_bytes()
    }
}

/// An array of as few records as possible. Their sizes differ by at most one byte.
fn array(random: &mut Random, bytes: usize) -> String {
    let mut text = String::with_capacity(bytes);
    text.push('[');
    for records_left in (1..=bytes.div_ceil(MAX_RECORD_BYTES)).rev() {
        let separator = if records_left == 1 { ']' } else { ',' };
        let record_bytes = (bytes - text.len()) / records_left - separator.len_utf8();
        text.push_str(&record(random, record_bytes));
        text.push(separator);
    }
    text
}

/// Generates one service instance with as many fields as fit, padded to size with truncated tags.
fn record(random: &mut Random, bytes: usize) -> String {
    const TAGS_START: &str = r#""tags":""#;
    const END: &str = r#""}"#;

    let id = random.random::<u64>();
    let (service, port) = pick(random, &SERVICES);
    let network = random.random_range(0..64_u8);
    let subnet = random.random::<u8>();
    let host = random.random_range(2..255_u8);
    let updated_ms = EPOCH_MS + random.random_range(0..DAY_MS);
    let fields = [
        format!(r#""id":"{id:016x}","#),
        format!(r#""service":"{service}","#),
        format!(r#""address":"10.{network}.{subnet}.{host}:{port}","#),
        format!(r#""updated":{updated_ms},"#),
    ];

    let mut text = String::with_capacity(2 * MAX_RECORD_BYTES);
    text.push('{');
    for field in fields {
        if text.len() + field.len() + TAGS_START.len() + END.len() <= bytes {
            text.push_str(&field);
        }
    }

    text.push_str(TAGS_START);
    text.push_str(&tags(random, service));
    assert!(text.len() + END.len() >= bytes, "the tags are too short for {bytes} B");
    text.truncate(bytes - END.len());
    text.push_str(END);
    text
}

/// Generates enough tags for the largest record. Constant and random tags alternate, so the compression ratio
/// is about the same wherever they are truncated.
fn tags(random: &mut Random, service: &str) -> String {
    let zone = pick(random, &ZONES);
    let minor = random.random_range(0..20_u8);
    let patch = random.random_range(0..10_u8);
    let node = random.random::<u32>();
    let commit = random.random_range(0..1_u64 << 48);
    let started_ms = EPOCH_MS - random.random_range(0..30 * DAY_MS);
    let revision = random.random_range(0..100_000_u32);

    format!(
        "version=1.{minor}.{patch},zone={zone},node=worker-{node:08x},env=production,commit={commit:012x},\
         protocol=tcp,started={started_ms},health=passing,revision={revision},team={service},weight=100"
    )
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.random_range(0..choices.len())]
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::seeded_rng;
    use serde_json::Value;

    use super::*;

    const PAGE_BYTES: usize = 64 * 1024;
    const SOLANA_SAVING: f64 = 0.734;
    const AXELAR_SAVING: f64 = 0.838;

    /// The fraction that zstd saves on a page of values, measured in the same way as the samples.
    fn page_saving(random: &mut Random, value_bytes: usize) -> f64 {
        let mut page = Vec::new();
        while page.len() < PAGE_BYTES {
            page.extend(json(random, value_bytes));
            page.push(b'\n');
        }
        let compressed = zstd::bulk::compress(&page, 1).expect("zstd compresses any bytes");
        1.0 - compressed.len() as f64 / page.len() as f64
    }

    #[test]
    fn a_value_is_printable_json_of_the_requested_size() {
        let mut random = seeded_rng(1);
        for bytes in (1..=3000).chain([10_000, 65_536, 1_000_003, 10 << 20]) {
            let value = json(&mut random, bytes);
            assert_eq!(value.len(), bytes);
            assert!(value.iter().all(u8::is_ascii_graphic), "{bytes} B");
            assert!(serde_json::from_slice::<Value>(&value).is_ok(), "{bytes} B");
        }
    }

    #[test]
    fn a_value_of_128_bytes_has_an_id_an_address_a_tag_and_a_time() {
        let mut random = seeded_rng(2);
        for _ in 0..1000 {
            let record: Value = serde_json::from_slice(&json(&mut random, 128)).expect("a value is JSON");
            let address = record["address"].as_str().expect("the address is a string");
            let tags = record["tags"].as_str().expect("the tags are a string");
            assert!(record["id"].is_string(), "{record}");
            assert!(address.parse::<std::net::SocketAddr>().is_ok(), "{record}");
            assert!(tags.contains(','), "the first tag is truncated in {record}");
            assert!(record["updated"].is_u64(), "{record}");
        }
    }

    #[test]
    fn compression_ratio_is_between_the_two_samples() {
        let mut random = seeded_rng(3);
        for bytes in (100..=300).chain([512, 1000, 10_000, 100_000]) {
            let saving = page_saving(&mut random, bytes);
            assert!(
                (SOLANA_SAVING..=AXELAR_SAVING).contains(&saving),
                "zstd saves {saving} on {bytes} B values"
            );
        }
    }
}
