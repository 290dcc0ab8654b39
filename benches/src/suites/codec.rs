//! Encodes and decodes the messages of a busy cluster, with and without zstd.

use std::hint::black_box;

use rumormill_node::{Body, Compression, Message};
use rumormill_protocol::Wire;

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
const RANDOM_DELTA: Case = Case { name: "random delta of 10", body: || messages::delta(10, Values::Random) };
const DIGEST: Case = Case { name: "digest of 10000", body: || messages::digest(MEMBERS) };
const HOUR_OLD_DIGEST: Case = Case { name: "hour-old digest", body: || messages::hour_old_digest(MEMBERS) };
const MEMBER_TABLE: Case = Case { name: "members 8192", body: || messages::members(8_192) };
const FULL_STATE: Case = Case { name: "full state of 60", body: || messages::full_state(60) };

/// The benchmarks of this suite.
pub fn all() -> Vec<Benchmark> {
    let mut benchmarks = Vec::new();
    for case in [PING, UPDATES, DELTA, DIGEST, MEMBER_TABLE, FULL_STATE] {
        benchmarks.push(encode("encode", case, Compression::None));
        benchmarks.push(decode("decode", case, Compression::None));
        benchmarks.push(size(case));
    }

    for case in [DELTA, DIGEST, HOUR_OLD_DIGEST, FULL_STATE] {
        benchmarks.push(encode("compress", case, Compression::Zstd));
        benchmarks.push(decode("decompress", case, Compression::Zstd));
    }
    benchmarks.push(encode("compress", RANDOM_DELTA, Compression::Zstd));

    benchmarks
}

fn encode(group: &str, case: Case, compression: Compression) -> Benchmark {
    Benchmark::new(format!("{group}/{}", case.name), move || {
        let body = (case.body)();
        let twins = [twin(&body), body].map(|body| messages::message(body, compression));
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

fn decode(group: &str, case: Case, compression: Compression) -> Benchmark {
    Benchmark::new(format!("{group}/{}", case.name), move || {
        let body = (case.body)();
        let plain_bytes = encoded(body.clone(), Compression::None).len();
        let bytes = encoded(body, compression);
        assert!(compression == Compression::None || bytes.len() < plain_bytes, "zstd shrinks the message");
        move || Message::decode(black_box(&bytes)).expect("the node reads its own messages")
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
