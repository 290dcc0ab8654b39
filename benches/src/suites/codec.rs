//! Encodes and decodes the messages of a busy cluster, with and without zstd.

use std::hint::black_box;

use rumormill_node::{Body, Compression, Dictionary, Message, patch};
use rumormill_protocol::{Entry, Wire};

use crate::{
    Benchmark, Work,
    messages::{self, MEMBERS, Values},
};

/// A kind of message.
#[derive(Clone, Copy)]
struct Case {
    name: &'static str,
    body: fn() -> Body,
}

const PING: Case = Case { name: "ping", body: messages::ping };
const UPDATES: Case = Case { name: "updates of 40", body: || messages::updates(40, 1) };
const DELTA: Case = Case { name: "delta of 10", body: || messages::delta(10, Values::Json) };
const WRITE: Case = Case { name: "delta of 1", body: || messages::delta(1, Values::Json) };
const RANDOM_DELTA: Case = Case { name: "random delta of 10", body: || messages::delta(10, Values::Random) };
const DIGEST: Case = Case { name: "digest of 10000", body: || messages::digest(MEMBERS) };
const HOUR_OLD_DIGEST: Case = Case { name: "hour-old digest", body: || messages::hour_old_digest(MEMBERS) };
const MEMBER_TABLE: Case = Case { name: "members 8192", body: || messages::members(8_192) };
const FULL_STATE: Case = Case { name: "full state of 60", body: || messages::full_state(60) };

/// The benchmarks of this suite.
pub fn all() -> Vec<Benchmark> {
    let mut benchmarks = Vec::new();
    for case in [PING, UPDATES, DELTA, DIGEST, MEMBER_TABLE, FULL_STATE] {
        benchmarks.push(encode("encode", case, || Compression::None));
        benchmarks.push(decode("decode", case, || Compression::None));
        benchmarks.push(size(case));
    }

    for case in [DELTA, DIGEST, HOUR_OLD_DIGEST, FULL_STATE] {
        benchmarks.push(encode("compress", case, || Compression::Zstd));
        benchmarks.push(decode("decompress", case, || Compression::Zstd));
    }
    benchmarks.push(encode("compress", RANDOM_DELTA, || Compression::Zstd));
    benchmarks.push(encode("compress", WRITE, || Compression::Zstd));

    for case in [WRITE, DELTA] {
        benchmarks.push(encode("dictionary-compress", case, with_dictionary));
        benchmarks.push(decode("dictionary-decompress", case, with_dictionary));
    }
    benchmarks.extend(patches());
    benchmarks
}

/// Trains on other records than the measured ones.
fn with_dictionary() -> Compression {
    let samples = messages::writes(300, Values::Json).into_iter().skip(10).map(|entry| entry.value);
    let trained = zstd::dict::from_samples(&Vec::from_iter(samples), 4_096).ok().and_then(Dictionary::new);
    Compression::Dictionary(trained.expect("enough samples").into())
}

fn patches() -> [Benchmark; 2] {
    [
        Benchmark::new("patch/encode 1 kB", || {
            let (base, value) = edited_value();
            move || {
                patch::encode(black_box(&base), &value, &patch::CostSinceBase::default())
                    .expect("a small edit")
            }
        }),
        Benchmark::new("patch/decode 1 kB", || {
            let (base, value) = edited_value();
            let (_, patch) =
                patch::encode(&base, &value, &patch::CostSinceBase::default()).expect("a small edit");
            move || patch::decode(black_box(&base), &patch).expect("the same base")
        }),
    ]
}

/// A write with eight JSON records, and a copy of its value in which 5% have changed.
fn edited_value() -> (Entry, Vec<u8>) {
    let records = messages::writes(8, Values::Json);
    let mut value: Vec<u8> = records.iter().flat_map(|record| record.value.to_vec()).collect();
    let base = Entry { value: value[..].into(), ..records[0].clone() };
    value[500..550].reverse();
    (base, value)
}

fn encode(group: &str, case: Case, compression: fn() -> Compression) -> Benchmark {
    Benchmark::new(format!("{group}/{}", case.name), move || {
        let body = (case.body)();
        let compression = compression();
        let twins = [twin(&body), body].map(|body| messages::message(body, compression.clone()));
        let mut turn = 0;
        let mut bytes = Vec::new();
        move || {
            turn = (turn + 1) % twins.len();
            bytes.clear();
            black_box(&twins[turn]).encode(&mut bytes)
        }
    })
    .with_work(uncompressed_size(case))
}

/// Returns a body of the same size. The encoder caches the last compressed delta, so a delta's twin differs
/// by one bit to defeat the cache.
fn twin(body: &Body) -> Body {
    match body.clone() {
        Body::Delta { complete, entries } => Body::Delta { complete: !complete, entries },
        other => other,
    }
}

fn decode(group: &str, case: Case, compression: fn() -> Compression) -> Benchmark {
    Benchmark::new(format!("{group}/{}", case.name), move || {
        let body = (case.body)();
        let compression = compression();
        let plain_bytes = encoded(body.clone(), Compression::None).len();
        let bytes = encoded(body, compression.clone());
        assert!(compression == Compression::None || bytes.len() < plain_bytes, "zstd shrinks the message");
        move || {
            Message::decode_with(black_box(&bytes), &compression).expect("the node reads its own messages")
        }
    })
    .with_work(uncompressed_size(case))
}

fn uncompressed_size(case: Case) -> Work {
    Work::Bytes(Box::new(move || encoded((case.body)(), Compression::None).len()))
}

fn encoded(body: Body, compression: Compression) -> Vec<u8> {
    let mut bytes = Vec::new();
    messages::message(body, compression).encode(&mut bytes);
    bytes
}

/// The simulator asks for the size of a message instead of encoding it.
fn size(case: Case) -> Benchmark {
    Benchmark::new(format!("size/{}", case.name), move || {
        let message = messages::message((case.body)(), Compression::None);
        move || black_box(&message).sizes()
    })
}
