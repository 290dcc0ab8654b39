//! Checks that the wire format specification in `docs/design/wire.md` matches the code.

use std::{collections::BTreeMap, sync::Arc};

use rumormill_protocol::{
    Contact, DecodeError, Dot, Entry, NodeId, StartParams, Status, Time, WarmBoot, Wire, WriteMetadata,
};

use crate::{
    context::{Config, Context},
    dictionary::Dictionary,
    id_encoding::IdEncoding,
    member_state::{MemberState, state_hash},
    patch, riblt,
    store::{ItemPrefix, KeyIndex, NodeStore, Scope, WarmBootState},
    wire::{
        Ballot, Body, Branch, Candidacy, Compression, Digest, ElectionBody, ElectionMessage, Hello, Message,
        Promises, Proposal, ProposalBody, Reconcile, StateChecksum, Update, Votes, Wave,
    },
};

const SPEC: &str = include_str!("../../../../../../docs/design/wire.md");
const CODE: &str = include_str!("../codec.rs");

/// Parses the specification's table of message kinds.
fn in_spec() -> BTreeMap<u8, &'static str> {
    let table = SPEC.split("| kind | name |").nth(1).expect("the table of kinds");
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    rows.map(|row| {
        let mut cells = row.split('|').map(str::trim).skip(1);
        let number = cells.next().and_then(|cell| cell.parse().ok()).expect("a kind's number");
        (number, cells.next().expect("a kind's name"))
    })
    .collect()
}

/// Parses the message kind constants in `codec.rs`.
fn in_code() -> BTreeMap<u8, &'static str> {
    let constants = CODE.lines().filter_map(|line| line.trim().strip_prefix("pub(super) const "));
    let kinds = constants.filter_map(|rest| rest.strip_suffix(';')?.split_once(": u8 = "));
    kinds.map(|(name, number)| (number.parse().expect("a kind's number"), name)).collect()
}

#[test]
fn spec_documents_every_message_kind() {
    assert_eq!(in_spec(), in_code());
    for (number, name) in in_spec() {
        assert!(SPEC.contains(&format!("\n### {number} {name}\n")), "a section on {name}");
    }

    for number in 0..32 {
        let rejected = Message::decode(&[2 << 6 | number << 1]) == Err(DecodeError::Tag(number));
        assert_eq!(rejected, !in_spec().contains_key(&number), "kind {number}");
    }
}

/// Returns the example encodings for one message kind.
fn examples(number: u8) -> Vec<Vec<u8>> {
    let section = SPEC.split(&format!("\n### {number} ")).nth(1).expect("a section");
    let lines =
        section.lines().take_while(|line| !line.starts_with('#')).filter(|line| line.starts_with('`'));
    lines.map(|line| bytes(line.split('`').nth(1).expect("an example"))).collect()
}

fn bytes(hexadecimal: &str) -> Vec<u8> {
    let digits: Vec<u32> = hexadecimal.chars().filter_map(|digit| digit.to_digit(16)).collect();
    digits.chunks(2).map(|pair| (pair[0] << 4 | pair[1]) as u8).collect()
}

#[test]
fn spec_examples_match_the_encoder() {
    let checksum = StateChecksum { members: 0x1234, state: 0xff00 };
    let entry = |counter| Entry {
        dot: Dot { writer: NodeId(1), counter },
        key: Arc::from("key"),
        value: Arc::from(*b"one"),
        metadata: WriteMetadata::default(),
    };
    let alive = MemberState::alive(1);
    let versions = vec![(NodeId(2), 8), (NodeId(40), 1)];
    let dot = |counter| Dot { writer: NodeId(1), counter };
    let prefix = ItemPrefix::ROOT.child(0xa).expect("a short prefix");

    let bodies = [
        Body::Ping { seq: 7, is_retry: true, checksum, updates: Vec::new() },
        Body::Ack { seq: 7, updates: Vec::new() },
        Body::PingRequest { seq: 1, target: NodeId(2), updates: Vec::new() },
        Body::Updates([Update::new(NodeId(3), alive)].into()),
        Body::Updates(
            vec![Update {
                accuser: Some(NodeId(1)),
                address: Some(([10, 0, 0, 9], 7946).into()),
                age_ms: 0,
                ..Update::new(NodeId(3), alive.with(Status::Suspect))
            }]
            .into(),
        ),
        Body::Hello(Hello {
            is_reply: true,
            joining: false,
            initial_members_hash: 1,
            members_hash: 2,
            state_hash: 3,
            generation: 9,
            decisions_hash: 300,
        }),
        Body::Members {
            first: 5,
            more: false,
            dense: vec![alive, alive.with(Status::Suspect)],
            updates: [].into(),
        },
        Body::DigestRequest,
        Body::Digest(Digest { first: 2, end: u32::MAX, versions: versions.into() }),
        Body::Delta { complete: true, entries: vec![entry(1)].into() },
        Body::FullState(vec![entry(1)].into()),
        Body::Rumors(vec![entry(9)].into()),
        Body::Rumors(
            vec![Entry {
                value: Arc::from([]),
                metadata: WriteMetadata::new(true, vec![Dot { writer: NodeId(2), counter: 4 }]),
                ..entry(9)
            }]
            .into(),
        ),
        Body::Nack { seq: 1 },
        Body::IWant { eager: true, after: vec![(NodeId(2), 8), (NodeId(40), 1)] },
        Body::IHave(vec![dot(9), dot(10)]),
        Body::Graft,
        Body::Prune,
        Body::Election(ElectionMessage {
            candidacy: Candidacy { term: 3, epoch: 7, candidate: NodeId(2) },
            content: ElectionBody::Wave { electorate: 100 },
        }),
        Body::Election(ElectionMessage {
            candidacy: Candidacy { term: 3, epoch: 7, candidate: NodeId(2) },
            content: ElectionBody::Echo(Votes { count: 60, term: 3 }),
        }),
        Body::Proposal(Proposal {
            slot: 5,
            ballot: Ballot { number: 2, proposer: NodeId(1) },
            content: ProposalBody::Accept { generations: 0, value: Arc::from(*b"one") },
        }),
        Body::Proposal(Proposal {
            slot: 5,
            ballot: Ballot { number: 2, proposer: NodeId(1) },
            content: ProposalBody::Echo {
                accept: false,
                tally: Promises {
                    count: 60,
                    number: 2,
                    accepted: Some((Ballot { number: 1, proposer: NodeId(2) }, Arc::from(*b"one"))),
                },
            },
        }),
        Body::Wave(Wave { epoch: 7, root: NodeId(1), distance: 3, offers_child_slot: true }),
        Body::MemberIndex { member_set_hash: 300, indexed_count: 9, is_reply: true },
        Body::Versions(Digest { first: 0, end: 9, versions: vec![(NodeId(2), 8)].into() }),
        Body::SparseWrites { after: 6, entries: vec![entry(9)].into() },
        Body::FlowAckRequest,
        Body::SyncRequest,
        Body::ChangedVersions([3, 4, 5, 9].map(|writer| Dot { writer: NodeId(writer), counter: 8 }).to_vec()),
        Body::FlowAck { arrived_at_us: 300 },
        Body::GapSketch(riblt::encode([300], 1)),
        Body::GapRequest(vec![300]),
        Body::Inventory { is_reply: false, dots: vec![entry(9).dot, entry(10).dot] },
        Body::Reconcile(Reconcile::Root(300)),
        Body::Reconcile(Reconcile::Branches(vec![Branch {
            prefix,
            is_leaf: true,
            hashes: vec![0xa << 60 | 1],
        }])),
        Body::Reconcile(Reconcile::Unknown(vec![300])),
        Body::Reconcile(Reconcile::Symbols { first: 0, more: false, symbols: riblt::encode([300], 1) }),
        Body::Reconcile(Reconcile::MoreSymbols),
        Body::Reconcile(Reconcile::Done),
        Body::FullStateRequest { is_reply: false },
    ];

    let mut written: BTreeMap<u8, Vec<Vec<u8>>> = BTreeMap::new();
    for body in bodies {
        let mut bytes = Vec::new();
        Message { id_encoding: IdEncoding::Indexed(100), compression: Compression::None, body }
            .encode(&mut bytes);
        written.entry(bytes[0] >> 1 & 0x1f).or_default().push(bytes);
    }

    for number in in_spec().into_keys() {
        assert_eq!(
            written.get(&number),
            Some(&examples(number)),
            "kind {number}: {:02x?}",
            written.get(&number)
        );
    }
}

/// Returns the bytes in the table row with this label.
fn vector(label: &str) -> Vec<u8> {
    let row = SPEC.split(&format!("\n| {label} | `")).nth(1).expect("a row with this label");
    bytes(row.split('`').next().expect("a test vector"))
}

fn contact(id: u16) -> Contact {
    Contact { id: NodeId(id.into()), address: ([127, 0, 0, 1], 7000 + id).into() }
}

fn first_write(writer: NodeId) -> Entry {
    Entry {
        dot: Dot { writer, counter: 1 },
        key: Arc::from("color"),
        value: Arc::from(*b"blue"),
        metadata: WriteMetadata::default(),
    }
}

#[test]
fn spec_vectors_match_the_identities_and_hashes() {
    assert_eq!(vector("identity of node 1"), NodeId(1).to_wire());
    assert_eq!(vector("identity of node 65,535"), NodeId(65_535).to_wire());

    let warm = WarmBoot::new(vec![contact(0), contact(1)], vec![first_write(NodeId(1))]);
    let boot = Arc::new(WarmBootState::new(&Arc::new(warm)));
    let mut store = NodeStore::default();
    store.load(Arc::clone(&boot));
    let start = StartParams::new(NodeId(0), contact(0).address, 0, 1);
    let mut cx = Context::new(&Arc::new(Config::default()), &start, Time::ZERO);
    cx.members.load(boot);
    cx.summary.state = store.hash();

    assert_eq!(vector("members hash"), cx.members.hash().to_le_bytes());
    assert_eq!(vector("member set hash"), cx.members.member_set_hash().to_le_bytes());
    assert_eq!(vector("state hash"), store.hash().to_le_bytes());
    assert_eq!(vector("initial members hash"), cx.members.initial_members_hash().to_le_bytes());
    assert_eq!(vector("membership checksum of ping 7"), cx.checksum(7).members.to_le_bytes());
    assert_eq!(vector("state checksum of ping 7"), cx.checksum(7).state.to_le_bytes());

    let mut index = KeyIndex::default();
    store.update_index(&mut index);
    let (item, _) = index.items(ItemPrefix::ROOT).next().expect("one item");
    assert_eq!(vector("item"), item.to_le_bytes());
    assert_eq!(vector("root hash"), index.root_hash().to_le_bytes());
    let with_item = (0..=255).zip(index.symbols(256)).filter(|(_, symbol)| symbol.sum == item);
    assert_eq!(vector("symbols below 256 with the item"), with_item.map(|(at, _)| at).collect::<Vec<u8>>());

    let marker = store.compact(NodeId(1), 0, Scope::AllGenerations, |_| true).expect("a compaction marker");
    assert_eq!(vector(r#"key hash of "color""#), marker.value.to_vec());
}

#[test]
fn minimal_peer_messages_match_the_encoder() {
    let Contact { id, address } = contact(9);
    let alive = MemberState::first_of_generation(0);
    let hello = Hello {
        is_reply: false,
        joining: true,
        initial_members_hash: 0,
        members_hash: state_hash(id, alive),
        state_hash: 0,
        generation: 0,
        decisions_hash: 0,
    };
    let updates = vec![Update { address: Some(address), ..Update::new(id, alive) }];

    let steps = [
        ("join", Body::Hello(hello)),
        (
            "introduce yourself",
            Body::Members { first: 0, more: false, dense: Vec::new(), updates: updates.into() },
        ),
        (r#"set "color" to "blue""#, Body::Delta { complete: false, entries: vec![first_write(id)].into() }),
        ("leave", Body::Updates([Update::new(id, alive.with(Status::Left))].into())),
    ];
    for (label, body) in steps {
        let mut bytes = Vec::new();
        Message { id_encoding: IdEncoding::FullId, compression: Compression::None, body }.encode(&mut bytes);
        assert_eq!(vector(label), bytes, "{label}");
    }
}

#[test]
fn the_vectors_for_dictionaries_and_patches_decode() {
    let vector = |name| {
        SPEC.split_once(&format!("| {name}")).and_then(|(_, rest)| rest.split('`').nth(1)).expect("a row")
    };
    let dictionary = Dictionary::new(include_bytes!("../../../tests/example.dict").to_vec()).expect("valid");
    assert_eq!(format!("{:016x}", dictionary.hash()), vector("dictionary hash"));

    let value = vector("base value");
    let base = Entry {
        dot: Dot { writer: NodeId(1), counter: 7 },
        key: "k".into(),
        value: value.as_bytes().into(),
        metadata: WriteMetadata::default(),
    };
    let delta =
        Message::decode_with(&bytes(vector("complete DELTA")), &Compression::Dictionary(dictionary.into()));
    assert_eq!(
        delta.expect("valid").body,
        Body::Delta { complete: true, entries: vec![base.clone()].into() }
    );

    let patched = patch::decode(&base, &bytes(vector("patch that")));
    assert_eq!(patched.as_deref(), Some(value.replace("40", "75").as_bytes()));
}
