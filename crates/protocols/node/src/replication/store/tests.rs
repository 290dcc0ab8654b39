use std::collections::BTreeSet;

use proptest::prelude::*;
use rumormill_protocol::WarmBoot;

use super::*;
use crate::util::writes_hash;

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
        reader.apply(writer.log(NodeId(0)));

        let mut seen = BTreeMap::new();
        for (number, (key, has_patch, turn)) in (0_u8..).zip(steps) {
            let value = (0..200).chain([number]).collect();
            if has_patch {
                writer.write_or_patch(NodeId(0), 0, key.to_string().into(), value, number.into());
            } else {
                writer.write(NodeId(0), 0, key.to_string().into(), value);
            }
            let log = writer.log(NodeId(0));
            let missing = &log[log.partition_point(|entry| entry.dot.counter <= reader.version(NodeId(0)))..];
            reader.apply(&missing[..usize::from(turn == 0)]);

            for entry in reader.state().stored_state().logs[0].1.iter() {
                prop_assert!(seen.insert(entry.key.clone(), entry.dot) <= Some(entry.dot));
                prop_assert_eq!(reader.value(NodeId(0), &entry.key), Some(entry.value.clone()));
            }
        }

        reader.apply(writer.log(NodeId(0)));
        prop_assert_eq!(all(&reader), all(&writer));
        let log = writer.state().changed_log(NodeId(0)).expect("written");
        prop_assert_eq!((log.bytes(), writer.hash()), (writer_log::writes_bytes(log), writes_hash(log)));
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
    assert_eq!(store.log(NodeId(2)).iter().map(|entry| entry.dot.counter).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(store.entry(Dot { writer: NodeId(2), counter: 1 }), None);
    assert_eq!(store.logs().count(), 4);
}

#[test]
fn shared_cache_deduplicates_identical_logs() {
    let shared_cache = Arc::new(SharedCache::default());
    let mut stores = [0, 1].map(|_| NodeStore::new(Some(Arc::clone(&shared_cache))));
    for store in &mut stores {
        store.load(warm());
        store.apply(&[entry(1, 3, "b")]);
        store.apply(&[entry(1, 4, "c")]);
    }
    assert!(std::ptr::eq(stores[0].log(NodeId(1)), stores[1].log(NodeId(1))));
    assert_eq!(stores[0].log(NodeId(1)).len(), 3);

    // A different write with the same counter does not change the shared log.
    let mut odd = NodeStore::new(Some(shared_cache));
    odd.load(warm());
    odd.apply(&[entry(1, 4, "other")]);
    assert_eq!(odd.log(NodeId(1))[2].key, Arc::from("other"));
}

proptest! {
    /// Two nodes sharing a cache each miss some writes, and are checked against a plain `Vec`.
    #[test]
    fn logs_with_a_journal_equal_plain_lists(
        writes in proptest::collection::vec((0u64..170, 0usize..30, 0u64..300), 1..150),
    ) {
        let writer = NodeId(1);
        let shared_cache = Arc::new(SharedCache::default());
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
                prop_assert!(store.log(writer) == plain);
                let expected = plain.iter().find(|entry| entry.dot.counter == counter);
                prop_assert_eq!(store.entry(Dot { writer, counter }), expected);
                prop_assert_eq!(log.len(), plain.len());
                prop_assert_eq!(log.bytes(), writer_log::writes_bytes(plain));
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
        let cache = Arc::new(SharedCache::default());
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
    let cache = Arc::new(SharedCache::default());
    let boot = warm();
    for value in [1, 2, 1] {
        let mut store = NodeStore::new(Some(Arc::clone(&cache)));
        store.load(Arc::clone(&boot));
        store.apply(&[Entry { value: Arc::from([value]), ..entry(0, 3, "a") }]);
        assert_eq!(*store.log(NodeId(0))[1].value, [value]);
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
