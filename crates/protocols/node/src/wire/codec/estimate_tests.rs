//! Checks estimated message sizes against the actual encoding, for many kinds of values.

use std::sync::Arc;

use rand::{Rng, RngExt};
use rumormill_protocol::{Contact, Dot, Entry, NodeId, Random, WarmBoot, Wire, WriteMetadata, seeded_rng};

use super::{compression::compressed, write::Writer};
use crate::{
    id_encoding::IdEncoding,
    store::{NodeStore, StatePage, WarmBootState},
    wire::{Body, Compression, Message},
};

/// A value generator.
type Values = fn(&mut Random) -> Vec<u8>;

const KINDS: [(&str, Values); 7] = [
    ("random", |random| bytes(random, 128)),
    ("json", json),
    ("hashes", hash),
    ("padded", |random| format!("{:x<200}", random.random_range(0..100)).into_bytes()),
    ("repeated", |random| bytes(&mut seeded_rng(random.random_range(0..20)), 128)),
    ("records", record),
    ("mixed", mixed),
];

fn bytes(random: &mut Random, length: usize) -> Vec<u8> {
    let mut value = vec![0; length];
    random.fill_bytes(&mut value);
    value
}

fn hash(random: &mut Random) -> Vec<u8> {
    format!("{:032x}", random.random::<u128>()).into_bytes()
}

fn json(random: &mut Random) -> Vec<u8> {
    let id = random.next_u32();
    let host = random.random_range(0..250);
    let status = ["passing", "warning", "critical"][random.random_range(0..3)];
    let time = 1_700_000_000 + random.random_range(0..86_400);
    let service = format!(r#""id":"web-{id:x}","address":"10.0.3.{host}","port":8080"#);
    format!(r#"{{{service},"status":"{status}","tags":["web","v2"],"updated":{time}}}"#).into_bytes()
}

/// A binary record with a random id and common fields.
fn record(random: &mut Random) -> Vec<u8> {
    [&b"\x0a\x60"[..], &bytes(random, 96), b"\x12\x16payments.eu-west.local\x18\x90\x3f\x20\x01\x28"].concat()
}

/// Most values are short. Some have up to 20 kB, and are random or JSON.
fn mixed(random: &mut Random) -> Vec<u8> {
    let length = random.random_range(1..20_000);
    match random.random_range(0..100) {
        0 => bytes(random, length),
        1 => (0..length / 128).flat_map(|_| json(random)).collect(),
        _ => hash(random),
    }
}

fn entry(writer: u32, counter: u64, key: u64, value: Vec<u8>) -> Entry {
    let dot = Dot { writer: NodeId(writer), counter };
    Entry { dot, key: format!("k{key}").into(), value: value.into(), metadata: WriteMetadata::default() }
}

fn booted(writers: u32, entries: Vec<Entry>) -> NodeStore {
    let address = ([127, 0, 0, 1], 1).into();
    let contacts = (0..writers).map(|number| Contact { id: NodeId(number), address }).collect();
    let mut store = NodeStore::default();
    store.load(Arc::new(WarmBootState::new(&Arc::new(WarmBoot::new(contacts, entries)))));
    store
}

fn state(writers: u32, keys: u64, values: Values, random: &mut Random) -> NodeStore {
    let slots = (0..writers).flat_map(|writer| (0..keys).map(move |key| (writer, key)));
    booted(writers, slots.map(|(writer, key)| entry(writer, key + 1, key, values(random))).collect())
}

/// Writes or deletes a random key of a random writer.
fn change(store: &mut NodeStore, writers: u32, keys: u64, values: Values, random: &mut Random) {
    let writer = NodeId(random.random_range(0..writers));
    let key = format!("k{}", random.random_range(0..keys)).into();
    let written = if random.random_bool(0.1) {
        store.delete(writer, 0, key)
    } else {
        store.write(writer, 0, key, values(random).into())
    };
    written.expect("a new write");
}

/// Total compressed size of a set of messages.
#[derive(Debug, Default)]
struct Sums {
    estimated: usize,
    encoded: usize,
}

impl Sums {
    fn add(&mut self, id_encoding: IdEncoding, body: Body) {
        let message = Message { id_encoding, compression: Compression::Zstd, body };
        let estimated = message.sizes();
        let encoded = message.encode(&mut Vec::new());
        assert_eq!(estimated.payload, encoded.payload);
        assert!(estimated.compressed <= estimated.payload);
        self.estimated += estimated.compressed;
        self.encoded += encoded.compressed;
    }

    fn error_percent(&self) -> f64 {
        100.0 * (self.estimated as f64 / self.encoded as f64 - 1.0)
    }
}

/// The relative error of the estimates for `transfers` transfers of one state by different senders.
fn error_percent_of_transfers(store: &NodeStore, id_encoding: IdEncoding, transfers: u64) -> f64 {
    let mut sums = Sums::default();
    for page in store.state().pages(0) {
        let message = Message { id_encoding, compression: Compression::Zstd, body: Body::FullState(page) };
        sums.encoded += transfers as usize * message.encode(&mut Vec::new()).compressed;
    }

    for page in (0..transfers).flat_map(|seed| store.state().pages(seed)) {
        let message = Message { id_encoding, compression: Compression::Zstd, body: Body::FullState(page) };
        sums.estimated += message.sizes().compressed;
    }
    sums.error_percent()
}

#[test]
#[ignore = "slow: averages thousands of transfers"]
fn state_estimates_are_unbiased_after_few_and_many_writes() {
    for (kind, values) in KINDS {
        // Boot with values of the same kind as the later writes, and of a different kind.
        for boot_values in [values, hash] {
            let random = &mut seeded_rng(1);
            let mut store = state(300, 8, boot_values, random);
            for writes in [40, 100, 2_000] {
                for _ in 0..writes {
                    change(&mut store, 310, 9, values, random);
                }
                let error_percent = error_percent_of_transfers(&store, IdEncoding::Indexed(300), 2_000);
                assert!(error_percent.abs() <= 2.0, "{kind}, {writes} more writes: {error_percent}%");
            }
        }
    }
}

fn bundles_of_eight(store: &NodeStore, seed: u64) -> Vec<StatePage> {
    let mut parts = Vec::new();
    for mut bundle in store.state().bundles(seed) {
        parts.extend(std::iter::from_fn(|| bundle.split_bundle(1 << 19)));
        parts.push(bundle);
    }
    parts
}

#[test]
#[ignore = "slow: averages thousands of transfers"]
fn bundles_have_the_writes_and_the_length_of_their_pages() {
    const TRANSFERS: u64 = 20_000;
    let message = |page| Message {
        id_encoding: IdEncoding::Indexed(2_000),
        compression: Compression::Zstd,
        body: Body::FullState(page),
    };

    for (kind, values) in KINDS {
        let random = &mut seeded_rng(4);
        let mut store = state(2_000, 8, json, random);
        for _ in 0..400 {
            change(&mut store, 2_010, 9, values, random);
        }

        let pages = store.state().pages(0);
        let bundles = bundles_of_eight(&store, 0);
        assert_eq!(bundles.len(), pages.len().div_ceil(8));
        assert_eq!(bundles.iter().map(StatePage::page_count).sum::<usize>(), pages.len());
        assert!(pages.iter().flat_map(StatePage::entries).eq(bundles.iter().flat_map(StatePage::entries)));

        let encoded: usize =
            pages.into_iter().map(|page| message(page).encode(&mut Vec::new()).compressed).sum();
        let sent = (0..TRANSFERS).flat_map(|seed| bundles_of_eight(&store, seed));
        let estimated = sent.map(|bundle| message(bundle).sizes().compressed).sum();
        let error_percent = Sums { estimated, encoded: encoded * TRANSFERS as usize }.error_percent();
        assert!(error_percent.abs() <= 1.0, "{kind}: {error_percent}%");
    }
}

#[test]
fn state_estimates_are_unbiased_with_dissimilar_pages() {
    let random = &mut seeded_rng(2);
    let mut store = NodeStore::default();
    for writer in 0..140 {
        let value = if writer < 70 { bytes(random, 1_000) } else { vec![b'x'; 1_000] };
        store.apply(&[entry(writer, 1, 0, value)]);
    }
    let error_percent = error_percent_of_transfers(&store, IdEncoding::FullId, 20_000);
    assert!(error_percent.abs() <= 3.0, "{error_percent}%");
}

/// These states all have the same dots, so this also checks that the thread's size cache tells them apart.
#[test]
fn the_length_of_a_state_with_few_changed_logs_is_exact() {
    for (writers, keys) in [(100, 8), (3, 1_024)] {
        for (kind, values) in KINDS {
            let random = &mut seeded_rng(3);
            let mut store = state(writers, keys, values, random);
            for transfer in 0..10 {
                for id_encoding in [IdEncoding::Indexed(writers), IdEncoding::Indexed(2), IdEncoding::FullId]
                {
                    let mut sums = Sums::default();
                    for page in store.state().pages(transfer) {
                        sums.add(id_encoding, Body::FullState(page));
                    }
                    assert_eq!(sums.estimated, sums.encoded, "{kind}, {keys} keys, {id_encoding:?}");
                }
                change(&mut store, 4, keys, values, random);
            }
        }
    }
}

#[test]
fn single_write_estimates_are_unbiased() {
    let bodies: [fn(Entry) -> Body; 3] = [
        |entry| Body::Delta { complete: false, entries: vec![entry].into() },
        |entry| Body::Rumors(vec![entry].into()),
        |entry| Body::SparseWrites { after: entry.dot.counter - 1, entries: vec![entry].into() },
    ];

    let random = &mut seeded_rng(4);
    for value_bytes in [60, 100, 128, 160, 200, 300, 1_000] {
        for body in bodies {
            for id_encoding in [IdEncoding::Indexed(1_000), IdEncoding::FullId] {
                let mut sums = Sums::default();
                for _ in 0..200 {
                    let value = (0..10).flat_map(|_| json(random)).take(value_bytes).collect();
                    let write =
                        entry(random.random_range(0..1_000), random.random_range(1..50_000), 3, value);
                    sums.add(id_encoding, body(write));
                }
                assert!(sums.error_percent().abs() <= 1.0, "{value_bytes} B, {id_encoding:?}: {sums:?}");
            }
        }
    }
}

#[test]
fn batches_of_text_and_of_binary_records_are_compressed() {
    let kinds: [(&str, Values); 3] = [
        ("Chinese", |random| {
            (0..100).map(|_| random.random_range('一'..'龥')).collect::<String>().into_bytes()
        }),
        ("Russian", |random| {
            (0..150).map(|_| random.random_range('А'..='я')).collect::<String>().into_bytes()
        }),
        ("records", record),
    ];

    let random = &mut seeded_rng(6);
    for (kind, values) in kinds {
        let mut sent_bytes = 0;
        let mut shortest_bytes = 0;
        for count in (1..=12).cycle().take(120) {
            let body =
                Body::Rumors((1..=count).map(|counter| entry(1, counter, 0, values(random))).collect());
            let mut plain = Vec::new();
            Writer { out: &mut plain, id_encoding: IdEncoding::FullId }.put_body(&body);
            shortest_bytes += 1 + compressed(&plain, None).map_or(plain.len(), |shorter| shorter.len());

            let message = Message { id_encoding: IdEncoding::FullId, compression: Compression::Zstd, body };
            sent_bytes += message.encode(&mut Vec::new()).compressed;
        }

        assert!(sent_bytes <= shortest_bytes + shortest_bytes / 300, "{kind}: {sent_bytes} {shortest_bytes}");
    }
}
