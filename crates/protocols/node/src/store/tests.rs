use std::collections::BTreeSet;

use proptest::prelude::*;
use rumormill_protocol::{WarmBoot, Wire};

use super::{sharing::shortcuts::JOURNAL_FROM, *};
use crate::{
    id_encoding::IdEncoding,
    replication::shared_digests,
    util::writes_hash,
    wire::{Body, Compression, Message},
};

fn entry(writer: u32, counter: u64, key: &str) -> Entry {
    Entry {
        dot: Dot { writer: NodeId(writer), counter },
        key: Arc::from(key),
        value: Arc::from([counter as u8]),
        metadata: WriteMetadata::default(),
    }
}

fn warm() -> Arc<WarmBootState> {
    let entries = (0..4).flat_map(|writer| [entry(writer, 1, "a"), entry(writer, 2, "b")]).collect();
    Arc::new(WarmBootState::new(&Arc::new(WarmBoot::new(Vec::new(), entries))))
}

fn all(store: &NodeStore) -> Vec<Entry> {
    store.logs().flat_map(|(_, log)| log.to_vec()).collect()
}

fn has_value(entry: &Entry) -> bool {
    !entry.metadata.deletes()
}

fn put(store: &mut NodeStore, writer: u32, key: &str) {
    store.write(NodeId(writer), 0, Arc::from(key), Arc::from([9])).expect("a new write");
}

proptest! {
    /// A replica that catches up in small steps never reads an older value than before.
    #[test]
    fn patches_never_roll_a_reader_back(
        keys in prop_oneof![Just(3_usize), Just(JOURNAL_FROM - 1), Just(200)],
        steps in proptest::collection::vec((0..3_u8, any::<bool>(), 0..4_u8), 100),
    ) {
        let mut writer = NodeStore::default();
        let mut reader = NodeStore::default();
        (0..keys).for_each(|key| put(&mut writer, 0, &key.to_string()));
        reader.apply(writer.contiguous_log(NodeId(0)));

        let mut seen = BTreeMap::new();
        for (number, (key, has_patch, turn)) in (0_u8..).zip(steps) {
            let value = (0..200).chain([number]).collect();
            if has_patch {
                writer.write_or_patch(NodeId(0), 0, key.to_string().into(), value, number.into());
            } else {
                writer.write(NodeId(0), 0, key.to_string().into(), value);
            }
            let log = writer.contiguous_log(NodeId(0));
            let missing = &log[log.partition_point(|entry| entry.dot.counter <= reader.version(NodeId(0)))..];
            reader.apply(&missing[..usize::from(turn == 0)]);

            for entry in reader.state().stored_state().logs[0].1.iter() {
                prop_assert!(seen.insert(entry.key.clone(), entry.dot) <= Some(entry.dot));
                prop_assert_eq!(reader.value(NodeId(0), &entry.key), Some(entry.value.clone()));
            }
        }

        reader.apply(writer.contiguous_log(NodeId(0)));
        prop_assert_eq!(all(&reader), all(&writer));
        let log = writer.state().changed_log(NodeId(0)).expect("written");
        prop_assert_eq!((log.bytes(), writer.hash()), (sizes::writes::writes_bytes(log.make_contiguous()), writes_hash(log.make_contiguous())));
    }
}

#[test]
fn a_state_received_write_by_write_equals_that_of_a_warm_boot() {
    let mut booted = NodeStore::default();
    let mut learned = NodeStore::default();
    booted.load(warm());
    for entry in &warm().warm.entries {
        let single = std::slice::from_ref(entry);
        assert_eq!(learned.apply(single), [true]);
        assert_eq!(learned.apply(single), [false], "a write is new once");
    }

    assert_eq!(booted.hash(), learned.hash());
    assert_eq!(all(&booted), all(&learned));
}

#[test]
fn a_later_write_of_a_key_replaces_the_earlier() {
    let mut store = NodeStore::default();
    store.load(warm());
    put(&mut store, 2, "a");
    assert_eq!(
        store.contiguous_log(NodeId(2)).iter().map(|entry| entry.dot.counter).collect::<Vec<_>>(),
        [2, 3]
    );
    assert_eq!(store.entry(Dot { writer: NodeId(2), counter: 1 }), None);
    assert_eq!(store.logs().count(), 4);
}

#[test]
fn a_full_log_takes_overwrites_without_a_copy_and_can_be_compacted() {
    let writer = NodeId(0);
    let mut store = NodeStore::default();
    store
        .apply(&Vec::from_iter((1..=MAX_KEYS as u64).map(|counter| entry(0, counter, &counter.to_string()))));
    put(&mut store, 0, "1");
    let before = store.state.changed_log(writer).cloned();
    store.delete(writer, 0, "2".into()).expect("the key has its place");
    assert!(store.state.changed_log(writer).is_some_and(|log| log.follows(before.as_ref())));
    assert_eq!(store.write(writer, 0, "new".into(), Arc::from([9])), None);

    store
        .compact(writer, 0, Scope::AllGenerations, |entry| &*entry.key == "1")
        .expect("the marker makes room");
    put(&mut store, 0, "new");
    assert_eq!(Vec::from_iter(all(&store).iter().map(|entry| &*entry.key)), ["1", "", "new"]);
}

#[test]
fn shared_cache_deduplicates_identical_logs() {
    let shared_cache = Arc::new(StoreCache::default());
    let mut stores = [0, 1].map(|_| NodeStore::new(Some(Arc::clone(&shared_cache))));
    for store in &mut stores {
        store.load(warm());
        store.apply(&[entry(1, 3, "b")]);
        store.apply(&[entry(1, 4, "c")]);
    }
    assert!(std::ptr::eq(stores[0].contiguous_log(NodeId(1)), stores[1].contiguous_log(NodeId(1))));
    assert_eq!(stores[0].contiguous_log(NodeId(1)).len(), 3);

    // A different write with the same counter does not change the shared log.
    let mut odd = NodeStore::new(Some(shared_cache));
    odd.load(warm());
    odd.apply(&[entry(1, 4, "other")]);
    assert_eq!(odd.contiguous_log(NodeId(1))[2].key, Arc::from("other"));
}

proptest! {
    /// Two nodes sharing a cache each miss some writes, and are checked against a plain `Vec`.
    #[test]
    fn logs_with_a_journal_equal_plain_lists(
        writes in proptest::collection::vec((0u64..170, 0usize..30, 0u64..300), 1..150),
    ) {
        let writer = NodeId(1);
        let shared_cache = Arc::new(StoreCache::default());
        let first: Vec<_> = (1..=127).map(|key| entry(1, key, &key.to_string())).collect();
        let mut nodes = [0, 1].map(|_| (NodeStore::new(Some(Arc::clone(&shared_cache))), first.clone()));

        for (number, (store, plain)) in nodes.iter_mut().enumerate() {
            store.apply(&first);
            let received = (128..).zip(&writes).filter(|(_, (_, misses, _))| *misses != number);
            for (version, &(key, _, counter)) in received {
                let write = entry(1, version, &key.to_string());
                store.apply(std::slice::from_ref(&write));
                plain.retain(|earlier| earlier.key != write.key);
                plain.push(write);

                let log = store.state.changed_log(writer).expect("the writer's log has changed");
                let [_, later] = log.view().split_at(counter);
                prop_assert!(later.eq(plain.iter().filter(|entry| entry.dot.counter >= counter)));
                prop_assert!(store.contiguous_log(writer) == plain);
                let expected = plain.iter().find(|entry| entry.dot.counter == counter);
                prop_assert_eq!(store.entry(Dot { writer, counter }), expected);
                prop_assert_eq!(log.len(), plain.len());
                prop_assert_eq!(log.bytes(), sizes::writes::writes_bytes(plain));
                prop_assert_eq!(store.hash(), writes_hash(plain));
            }
        }
    }

    /// Two nodes each receive a random subset of writes, deletes and compactions, then exchange logs.
    #[test]
    fn nodes_with_different_gaps_end_with_equal_logs(
        steps in proptest::collection::vec((0usize..5, 0u8..8, any::<[bool; 2]>()), 1..40),
    ) {
        let writer = NodeId(1);
        let mut source = NodeStore::default();
        let mut stores = [0, 1].map(|_| NodeStore::default());
        let mut arrived = Vec::new();

        for (key, kind, receives) in steps {
            let key = Arc::from(["a", "b", "c", "d", "e"][key]);
            let write = match kind {
                0 => source.compact(writer, 0, Scope::AllGenerations, has_value),
                1 | 2 => source.delete(writer, 0, key),
                _ => source.write(writer, 0, key, Arc::from([kind])),
            };
            for (store, _) in stores.iter_mut().zip(receives).filter(|(_, receives)| *receives) {
                store.apply(write.as_slice());
                arrived.extend(write.clone());
            }
        }

        // The first round ensures that both have the same compaction marker.
        for (from, to) in [(0, 1), (1, 0)].repeat(2) {
            let log = all(&stores[from]);
            stores[to].fill_gaps(writer, &log);
            stores[to].apply(&log);
        }

        prop_assert_eq!(all(&stores[0]), all(&stores[1]));
        prop_assert_eq!(stores[0].hash(), stores[1].hash());
        for current in all(&source).iter().filter(|write| arrived.contains(write)) {
            prop_assert_eq!(stores[0].entry(current.dot), Some(current));
        }
    }

    /// Each step writes at the source, and sometimes gives the receivers a stray write or the full state.
    #[test]
    fn merging_a_shared_page_equals_applying_all_its_entries(
        steps in proptest::collection::vec((0u32..6, 0usize..5, 0u8..4), 1..60),
    ) {
        let base = warm();
        let mut stores = [0, 1, 2].map(|_| NodeStore::default());
        stores.iter_mut().for_each(|store| store.load(Arc::clone(&base)));
        let [source, merged, applied] = &mut stores;

        for (writer, key, then) in steps {
            let key = ["a", "b", "c", "d", "e"][key];
            if then == 0 {
                // The source never learns of this write.
                let counter = source.version(NodeId(writer)) + 1;
                for store in [&mut *merged, &mut *applied] {
                    store.apply(&[entry(writer, counter, "stray")]);
                }
            }
            put(source, writer, key);
            if then != 1 {
                continue;
            }

            for part in source.state().pages(0) {
                let logs = part.unshared_logs(merged.state()).into_iter();
                let new: Vec<Dot> = logs.flat_map(|(log, part)| merged.merge(log, part)).collect();
                let mut expected = Vec::new();
                for entry in part.entries() {
                    if applied.apply(std::slice::from_ref(entry)) == [true] {
                        expected.push(entry.dot);
                    }
                }
                prop_assert_eq!(new, expected);
            }

            prop_assert_eq!(all(merged), all(applied));
            prop_assert_eq!(merged.hash(), applied.hash());
        }
    }
}

proptest! {
    #[test]
    fn an_updated_key_index_describes_exactly_the_stored_writes(
        steps in proptest::collection::vec((0..6_u32, "[a-e]", 0..8_u8), 1..100),
    ) {
        let mut store = NodeStore::default();
        store.load(warm());
        let mut index = KeyIndex::default();
        for (writer, key, kind) in steps {
            match kind {
                0 => store.expire(NodeId(writer), 0),
                1 => drop(store.compact(NodeId(writer), 0, Scope::AllGenerations, has_value)),
                2 => drop(store.delete(NodeId(writer), 0, key.into())),
                3 => drop(store.update_index(&mut index)),
                _ => put(&mut store, writer, &key),
            }
        }
        store.update_index(&mut index);

        let items: BTreeMap<u64, Dot> =
            all(&store).iter().map(|entry| (key_index::item_of(entry), entry.dot)).collect();
        prop_assert!(index.items(ItemPrefix::ROOT).eq(items.iter().map(|(item, dot)| (*item, dot))));
        prop_assert_eq!(index.symbols(20), crate::riblt::encode(items.keys().copied(), 20));

        for item in items.keys() {
            let mut prefix = ItemPrefix::ROOT;
            for shift in (4..64).step_by(4).rev() {
                let digit = (item >> shift) as usize % 16;
                let below = items.keys().filter(|other| *other >> shift == item >> shift);
                let hash = below.fold(0, |hash, item| hash ^ rumormill_protocol::mix(*item));
                prop_assert_eq!(index.child_hashes(prefix)[digit], hash);
                prefix = prefix.child(digit).expect("at most 15 digits");
            }
        }
    }
}

/// Each node skips a different write, so no two logs are equal.
#[test]
fn nodes_with_different_logs_share_their_values() {
    for batch_size in [1, 50] {
        let cache = Arc::new(StoreCache::default());
        let stores = [1, 150, 299].map(|skipped| {
            let counters = (1..=300).filter(|counter| *counter != skipped);
            let decoded: Vec<_> = counters.map(|counter| entry(0, counter, &counter.to_string())).collect();

            let mut store = NodeStore::new(Some(Arc::clone(&cache)));
            for batch in decoded.chunks(batch_size) {
                store.apply(batch);
            }
            assert_eq!(all(&store), decoded);
            store
        });

        let values: BTreeSet<_> = stores.iter().flat_map(all).map(|entry| entry.value.as_ptr()).collect();
        assert_eq!(values.len(), 300);
    }
}

/// Otherwise the final check couldn't see that they have diverged.
#[test]
fn sharing_does_not_hide_a_corrupted_value() {
    let cache = Arc::new(StoreCache::default());
    let boot = warm();
    for value in [1, 2, 1] {
        let mut store = NodeStore::new(Some(Arc::clone(&cache)));
        store.load(Arc::clone(&boot));
        store.apply(&[Entry { value: Arc::from([value]), ..entry(0, 3, "a") }]);
        assert_eq!(*store.contiguous_log(NodeId(0))[1].value, [value]);
    }
}

#[test]
fn the_cache_releases_large_overwritten_values() {
    let mut store = NodeStore::new(Some(Arc::default()));
    let mut values = Vec::new();
    for counter in 1..=1_000 {
        let write = Entry { value: vec![0; 60_000].into(), ..entry(0, counter, "a") };
        values.push(Arc::downgrade(&write.value));
        store.apply(&[write]);
    }
    assert!(values.iter().filter(|value| value.strong_count() > 0).count() < 100);
}

/// A step of a writer, or of one of three replicas that are out of step with it.
#[derive(Clone, Copy, Debug)]
enum Change {
    Write {
        key: usize,
        bytes: usize,
    },
    Restart,
    /// The replica applies up to this many writes.
    Receive(usize, usize),
    /// The replica merges the next one's full state.
    Merge(usize),
    Expire(usize),
}

fn change() -> impl Strategy<Value = Change> {
    let bytes = prop_oneof![9 => 0..200_usize, 1 => Just(9_000)];
    prop_oneof![
        20 => (0..4_usize, bytes).prop_map(|(key, bytes)| Change::Write { key, bytes }),
        1 => Just(Change::Restart),
        40 => (0..3_usize, prop_oneof![Just(1), 1..12_usize]).prop_map(|(replica, count)| Change::Receive(replica, count)),
        2 => (0..3_usize).prop_map(Change::Merge),
        1 => (0..3_usize).prop_map(Change::Expire),
    ]
}

/// Checks the sizes that come from running totals against the encoder.
fn check_sizes(store: &NodeStore) -> Result<(), TestCaseError> {
    let digests = shared_digests(store).into_iter().map(Body::Digest);
    for body in digests.chain(store.state().pages(0).into_iter().map(Body::FullState)) {
        for id_encoding in [IdEncoding::FullId, IdEncoding::Indexed(4), IdEncoding::Indexed(6)] {
            let message = Message { id_encoding, compression: Compression::None, body: body.clone() };
            prop_assert_eq!(message.sizes(), message.encode(&mut Vec::new()));
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Each replica has a twin that shares nothing and reads every entry of a full state. Writers 4 to 7 aren't in
    /// the warm boot. The changes repeat until the history has been replaced.
    #[test]
    fn a_shared_history_changes_nothing(changes in proptest::collection::vec((0..8_u32, change()), 200..400)) {
        let cache = Arc::new(StoreCache::default());
        let boot = cache.boot(&warm().warm);
        let booted = |cache| {
            let mut store = NodeStore::new(cache);
            store.load(Arc::clone(&boot));
            store
        };
        let mut source = booted(None);
        let mut replicas = [(); 3].map(|()| booted(Some(Arc::clone(&cache))));
        let mut twins = [(); 3].map(|()| booted(None));
        let mut floors = [0; 8];

        for (number, &(writer, change)) in changes.iter().cycle().take(20_000).enumerate() {
            let writer = NodeId(writer);
            match change {
                Change::Write { key, bytes } => {
                    let value = vec![number as u8; bytes].into();
                    source.write(writer, floors[writer.index()], ["a", "b", "c", "@d"][key].into(), value);
                }
                Change::Restart => floors[writer.index()] += 1 << COUNTER_BITS,
                Change::Receive(replica, count) => {
                    let first = Dot { writer, counter: twins[replica].version(writer) + 1 };
                    let writes: Vec<Entry> = source.state().writes_from(first).take(count).cloned().collect();
                    prop_assert_eq!(replicas[replica].apply(&writes), twins[replica].apply(&writes));
                }
                Change::Merge(replica) => {
                    for page in replicas[(replica + 1) % 3].state().pages(0) {
                        let store = &mut replicas[replica];
                        let is_skippable = !store.has_expired_writes();
                        let logs: Vec<_> = match is_skippable {
                            true => page.unshared_logs(store.state()).into_iter().map(|(_, log)| log).collect(),
                            false => page.by_writer().collect(),
                        };
                        for (store, logs) in [(store, logs), (&mut twins[replica], page.by_writer().collect())] {
                            for log in logs.into_iter().filter(|log| !log.is_empty()) {
                                store.fill_gaps(log[0].dot.writer, log);
                                store.apply(log);
                            }
                        }
                    }
                }
                Change::Expire(replica) if replica == 0 && number > 15_000 => {
                    replicas[replica].expire(writer, u32::MAX);
                    twins[replica].expire(writer, u32::MAX);
                }
                Change::Expire(_) => {}
            }

            if number % 97 == 0 {
                for (replica, twin) in replicas.iter().zip(&twins) {
                    prop_assert!(all(replica) == all(twin));
                    prop_assert_eq!(replica.hash(), writes_hash(&all(twin)));
                    check_sizes(replica)?;
                }

                let versions = (0..8).map(NodeId).map(|id| (id, twins[0].version(id), twins[1].version(id)));
                let expected: Vec<_> = versions.filter(|(_, left, right)| left != right).collect();
                prop_assert_eq!(replicas[0].state().compare_versions(replicas[1].state(), NodeId(0)..NodeId(8)), expected);
            }
        }
    }
}
