//! Estimates the compressed size of large member tables.
//!
//! Compressing every table would take half of a simulation's time, so we only compress a sample of its
//! members. The ratio is then corrected by a cached factor, measured on a typical table of the same
//! size.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rumormill_protocol::{MessageSizes, length, seeded_rng};

use super::{Encoding, LatestValues, PushPull, UserState, lzw};
use crate::memberlist::{choices::Tags, member::ListedMember, table::MemberlistTable};

/// Sample size in members. Longer tags need fewer.
const fn sample_members(tags: Tags) -> usize {
    match tags {
        Tags::None => 256,
        Tags::Consul | Tags::Nomad => 48,
    }
}

/// The smallest table whose size is estimated rather than computed exactly.
pub(super) const fn min_estimated_members(tags: Tags) -> usize {
    3 * sample_members(tags)
}

/// The ratio barely changes beyond this size, because LZW resets its dictionary about every 20 kB.
const MAX_TYPICAL_MEMBERS: usize = 2_048;

/// The most values of an application that are compressed for one push/pull.
const SAMPLE_VALUES: usize = 4_096;

/// memberlist refuses a larger application state since 0.6.0 (`maxPushStateBytes` in net.go).
const MAX_STATE_BYTES: usize = 20 << 20;
/// Each value has arrived in a packet of this size.
const MAX_VALUE_BYTES: usize = 1_400;

impl LatestValues {
    /// Whether memberlist would refuse this state. Its size is extrapolated as in [`estimate`].
    pub(crate) fn is_oversized(&self) -> bool {
        self.key_count() > MAX_STATE_BYTES / MAX_VALUE_BYTES
            && length(|out| self.put_first(SAMPLE_VALUES, out)) * self.key_count() / SAMPLE_VALUES
                > MAX_STATE_BYTES
    }
}

/// The sizes of a push/pull before and after compression, or `None` if it is small enough to compress in full.
pub(super) fn estimate(state: &PushPull, encoding: Encoding) -> Option<MessageSizes> {
    if let UserState::Application(values) = &state.user
        && values.key_count() > SAMPLE_VALUES
    {
        let mut sample = Vec::new();
        values.put_first(SAMPLE_VALUES, &mut sample);
        let table = PushPull::from_members(state.members.clone(), false);
        let table = estimate(&table, encoding).unwrap_or_else(|| exact(&table, encoding));
        let extrapolate = |bytes: usize| bytes * values.key_count() / SAMPLE_VALUES;
        return Some(MessageSizes {
            payload: table.payload + extrapolate(sample.len()),
            compressed: table.compressed + extrapolate(lzw::compressed_bytes(&sample)),
        });
    }

    (state.members.len() >= min_estimated_members(encoding.tags)).then(|| {
        let payload = length(|out| state.put(out, encoding));
        MessageSizes { payload, compressed: compressed_bytes(state, payload, encoding) }
    })
}

fn exact(state: &PushPull, encoding: Encoding) -> MessageSizes {
    let mut plain = Vec::new();
    state.put(&mut plain, encoding);
    MessageSizes { payload: plain.len(), compressed: lzw::compressed_bytes(&plain) }
}

/// Estimates the compressed size of a state that has `plain_bytes` before compression, and at least
/// [`min_estimated_members`] members.
fn compressed_bytes(state: &PushPull, plain_bytes: usize, encoding: Encoding) -> usize {
    let ratio = ratio(&state.members[..sample_members(encoding.tags)], encoding)
        * gain(state.members.len(), encoding);
    if !state.has_writes() {
        return (plain_bytes as f64 * ratio) as usize;
    }

    // Writes have arbitrary content, so we compress them in full.
    let mut plain = Vec::new();
    PushPull { user: state.user.clone(), ..PushPull::from_members(Vec::new(), encoding.serf) }
        .put(&mut plain, encoding);
    lzw::compressed_bytes(&plain) + ((plain_bytes - plain.len()) as f64 * ratio) as usize
}

/// The compression ratio of a typical table, relative to that of a sample from it.
fn gain(members: usize, encoding: Encoding) -> f64 {
    /// The cache key: member count and encoding.
    type Kind = (usize, bool, &'static str, bool, &'static str);
    static GAINS: Mutex<BTreeMap<Kind, f64>> = Mutex::new(BTreeMap::new());

    // Round to within 3%, so that a growing cluster doesn't need a new entry for every size.
    let step = 1 << (members.ilog2() - 5);
    let members = members / step * step;
    let key = (members, encoding.ipv6, encoding.tags.name(), encoding.serf, encoding.names);

    let mut gains = GAINS.lock();
    *gains.entry(key).or_insert_with(|| {
        let mut table = MemberlistTable::default();
        table.load(members, &mut seeded_rng(0));
        let list = table.list();
        let all = &list[..members.min(MAX_TYPICAL_MEMBERS)];

        // Average over several samples, because member order affects the ratio.
        let samples = all.chunks_exact(sample_members(encoding.tags));
        let samples: Vec<f64> = samples.map(|some| ratio(some, encoding)).collect();
        ratio(all, encoding) * samples.len() as f64 / samples.iter().sum::<f64>()
    })
}

/// The compression ratio of a table with these members, without writes.
fn ratio(members: &[ListedMember], encoding: Encoding) -> f64 {
    let sizes = exact(&PushPull::from_members(members.to_vec(), encoding.serf), encoding);
    sizes.compressed as f64 / sizes.payload as f64
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rand::RngExt;
    use rumormill_protocol::{Dot, NodeId};

    use super::*;
    use crate::memberlist::{
        member::{Member, State},
        wire::{UserEvent, UserState, names::DEFAULT_PATTERN},
    };

    /// Builds a table in which the fraction `restarted` of members has restarted, with random events.
    fn state(nodes: usize, restarted: f64, events: u64, serf: bool) -> PushPull {
        let mut table = MemberlistTable::default();
        let mut random = seeded_rng(5);
        table.load(nodes, &mut random);
        let mut members = table.list();
        for listed in &mut members {
            if random.random_bool(restarted) {
                let incarnation = random.random_range(1..6);
                let generation = random.random_range(0..3);
                let time = random.random_range(1..3 * nodes as u32);
                listed.member = Member::new(State::Alive, incarnation, generation, time);
            }
        }

        let event = |time| {
            let payload: Vec<u8> = (0..400).map(|_| random.random()).collect();
            Arc::new(UserEvent::new(time, Dot { writer: NodeId(7), counter: time }, "key", payload.into()))
        };

        let mut state = PushPull::from_members(members, serf);
        match &mut state.user {
            UserState::Serf(serf) => serf.events = (1..=events).map(event).collect(),
            UserState::Application(_) => {}
        }
        state
    }

    #[test]
    fn the_estimate_is_close_to_the_real_compressed_size() {
        const RANDOM: &str = "??????????????????????????";
        for (tags, serf, names, events) in [
            (Tags::None, true, DEFAULT_PATTERN, 0),
            (Tags::Consul, true, DEFAULT_PATTERN, 0),
            (Tags::None, true, DEFAULT_PATTERN, 500),
            (Tags::Consul, true, DEFAULT_PATTERN, 500),
            (Tags::None, true, RANDOM, 0),
            (Tags::Consul, true, RANDOM, 0),
            (Tags::Nomad, true, "n{}.global", 0),
            (Tags::None, false, DEFAULT_PATTERN, 0),
            (Tags::None, false, RANDOM, 0),
        ] {
            let errors_max = if serf { [0.03, 0.05, 0.09] } else { [0.06, 0.06, 0.1] };
            for nodes in [250, 800, 1_100, 2_500, 10_000] {
                for (restarted, error_max) in [0.0, 0.1, 1.0].into_iter().zip(errors_max) {
                    if nodes < min_estimated_members(tags) {
                        continue;
                    }

                    let state = state(nodes, restarted, events, serf);
                    let encoding = Encoding { ipv6: false, tags, serf, names };
                    let mut plain = Vec::new();
                    state.put(&mut plain, encoding);

                    let estimated = compressed_bytes(&state, plain.len(), encoding) as f64;
                    let error = estimated / lzw::compressed_bytes(&plain) as f64 - 1.0;
                    assert!(
                        error.abs() < error_max,
                        "{error:+.4}: {nodes} nodes, {restarted} restarted, {events} events, \
                         tags {tags}, {names}"
                    );
                }
            }
        }
    }
}
