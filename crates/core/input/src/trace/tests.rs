use std::{io, time::Duration};

use expect_test::expect_file;
use flate2::{Compression, read::GzEncoder};
use proptest::{
    collection::vec,
    prelude::*,
    sample::{Index, select},
};
use rumormill_scenario::{TraceNode, TraceValue, TraceWrite};

use super::*;

const JSON_LINES: &str = r#"{"node": "a", "key": "status", "value": {"load": 0.30}}
{"time": 1.25, "node": "a", "key": "status", "value": {"z": "x, y", "a": 1}}

{"time": "1500ms", "node": 7, "key": "blob", "bytes": 4000, "value": null}
{"time": 2, "node": 7, "key": "note", "value": "two\nlines"}
{"time": 2, "node": 7, "event": "crash"}
{"time": 3, "node": "a", "event": "delete", "key": "status"}
{"time": 4, "node": 7, "event": "join"}
{"time": 5, "node": "a", "event": "leave"}
{"time": 6, "node": "a", "event": "join"}
"#;

const CSV: &str = r#"node,time,event,key,bytes,value
a,,,status,,"{""load"": 0.30}"
a,1.25,write,status,,"{""z"": ""x, y"", ""a"": 1}"
7,1.5,,blob,4000.0,
7,2,,note,,"two
lines"
7,2,crash
a,3,delete,status,,
7,4,join
a,5,leave
a,6,join"#;

fn read(file: impl Read) -> Result<Trace, Error> {
    super::read(file, TraceWindow::default())
}

/// Reads rows that semicolons separate. The start, the warm-up and the duration are in seconds.
fn window(rows: &str, seconds: [u64; 3]) -> Result<Trace, Error> {
    let [from, warm_up, measure] = seconds.map(Duration::from_secs);
    let text = format!("time,node,event,key,bytes;{rows}").replace(';', "\n");
    super::read(text.as_bytes(), TraceWindow { from, warm_up, measure: Some(measure) })
}

fn writes(file: impl Read) -> Vec<TraceWrite> {
    read(file).expect("a valid trace").writes().collect()
}

#[test]
fn format_and_compression_do_not_change_the_writes() {
    let expected = writes(JSON_LINES.as_bytes());
    assert_eq!(expected.len(), 4);
    assert_eq!(expected[0].value, Some(TraceValue::Recorded(br#"{"z":"x, y","a":1}"#[..].into())));

    let from_excel = format!("\u{feff}{}", CSV.replace("\na", "\r\na"));
    assert_eq!(writes(from_excel.as_bytes()), expected);
    assert_eq!(writes(GzEncoder::new(CSV.as_bytes(), Compression::fast())), expected);
    assert_eq!(writes(&zstd::encode_all(JSON_LINES.as_bytes(), 1).expect("compressible")[..]), expected);
}

#[test]
fn a_spreadsheets_dialect_does_not_change_the_writes() {
    let expected = writes(&b"time,node,event,key,bytes\n0,a,,k,9\n1.5,b,,k,9\n2,a,delete,k\n"[..]);
    for file in [
        "# Writes\n# time,node,event,key,bytes\n# in seconds\n0,a,,k,9\n1.5,b,,k,9\n2,a,delete,k\n",
        "# node,time\ntime,node,event,key,bytes\n0,a,,k,9\n1.5,b,,k,9\n2,a,delete,k\n",
        "Node,all\nid,time,node,note,event,key,bytes\n7,0,a,x,,k,9\n8,1.5,b,,,k,9\n9,2,a,\"x, y\",delete,k\n",
        "{\"time\": 0, \"node\": \"a\", \"key\": \"k\", \"bytes\": 9, \"tags\": [1]}\n\
         {\"time\": 1.5, \"node\": \"b\", \"key\": \"k\", \"bytes\": 9}\n\
         {\"time\": 2, \"node\": \"a\", \"key\": \"k\", \"event\": \"delete\", \"région\": 1}",
        "[lab] R\n\"\",time,node,event,key,value,bytes\n1,0,a,NA,k,NA,9\n2,1.5,b,NA,k,NA,9\n3,2,a,delete,k,NA,NA\n",
        "Writes;;;;\r;;;;\rTime;Node;Event;Key;Bytes;\r0;a;;k;9,0;\r1,5;b;Write;k;9,0;\r2;a;DELETE;k;;\r;;;;\r",
        "\ttime\tnode\t\tevent\tkey\tbytes\n0\t0\ta \t\t\tk\t9\n1\t1,5\t b\t\t\tk\t9\n2\t2\ta\t\tdelete\tk",
        "{\"Time\": 0, \"Node\": \"a \", \"Key\": \"k\", \"Bytes\": 9}\r\n\
         {\"time\": 1.5, \"node\": \"b\", \"key\": \"k\", \"bytes\": 9}\r\n\
         {\"time\": 2, \"node\": \"a\", \"key\": \"k\", \"event\": \"Delete\"}",
    ] {
        let utf16: Vec<_> = format!("\u{feff}{file}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(writes(&utf16[..]), expected, "{file}");
    }
}

#[test]
fn a_polled_log_equals_one_without_its_repeats_in_any_window() {
    let polled = "0,a,join;0,b,join;5,a,join;10,b,crash;15,b,crash;15,c,join;20,c,join;25,b,join;30,c,leave;35,c,leave";
    let clean = "0,a,join;0,b,join;10,b,crash;15,c,join;25,b,join;30,c,leave";
    for from in [0, 7, 12, 17, 27] {
        let [polled, clean] =
            [polled, clean].map(|rows| window(rows, [from, 0, 60]).expect("a valid trace").outline);
        let changes = |nodes: &[TraceNode]| Vec::from_iter(nodes.iter().map(|node| node.membership.clone()));
        assert_eq!(changes(&polled.nodes), changes(&clean.nodes), "{from}");
        assert_eq!(polled.initial_nodes, clean.initial_nodes, "{from}");
        assert_eq!((polled.skipped_repeats, polled.last_event_at), (4, clean.last_event_at));
    }
}

#[test]
fn timestamps_count_from_the_first_event() {
    // `date -d @1767225600` prints midnight UTC on January 1, 2026.
    let times = ["1767225600.1", "2026-01-01T02:00:01.3+02:00", "2026-01-01 00:01:00Z", "1.7672257e9"];
    let rows = times.map(|time| format!("{time},a,k,1\n")).concat();

    let read = writes(format!("time,node,key,bytes\n{rows}").as_bytes());
    let expected = [0, 1_200, 59_900, 99_900].map(Duration::from_millis);
    assert_eq!(Vec::from_iter(read.iter().map(|write| write.at)), expected);
}

#[test]
fn what_precedes_a_window_becomes_its_state_and_membership() {
    let folded = ",a,,x,1;100,a,,x,2;101,a,,y,3;102,a,delete,y;103,b,,x,4;104,b,leave;105,c,,x,5;106,c,crash";
    let warm_up = "115,a,,x,6;116,d,,x,7;117,d,crash;118,c,join";
    let rows = format!("{folded};{warm_up};120,c,,x,8;130,a,,x,99999999;131,e,crash;132,f,join;133,f,leave");
    let trace = window(&rows, [20, 5, 10]).expect("the huge value is not used");

    // The members are a and c, because e appears only after the window.
    let states = trace
        .outline
        .nodes
        .iter()
        .map(|node| Vec::from_iter(node.initial_state.iter().map(|(_, value)| value.bytes())));
    assert_eq!(Vec::from_iter(states), [[2], [5]]);
    assert_eq!(trace.outline.initial_nodes, [0, 1]);
    assert_eq!(
        Vec::from_iter(trace.writes().map(|write| (write.at.as_secs(), write.node))),
        [(0, 0), (5, 1)]
    );
    assert_eq!(trace.duration().as_secs(), 15);
    assert!(
        window(&rows, [34, 5, 10]).is_err_and(|error| error.to_string().contains("begins at `--from 0s`"))
    );
}

#[test]
fn keys_survive_a_restart_across_the_start_of_a_window_but_not_a_leave() {
    let keys = |outage: &str| {
        let trace = window(&format!("0,a,,x,1;6,a,,y,1;{outage};12,b,,z,1"), [10, 5, 10]);
        trace.map(|trace| trace.outline.stored.keys).ok()
    };

    assert_eq!(keys("9,a,crash;11,a,join"), Some(3));
    assert_eq!(keys("7,a,crash;8,a,crash;9,a,join;9,a,join"), Some(3));
    assert_eq!(keys("7,a,leave;8,a,join"), Some(1));
    assert_eq!([keys("7,a,crash;8,a,,x,1"), keys("7,a,crash;11,a,,x,1")], [None; 2]);
}

#[test]
fn only_joins_at_time_zero_are_initial_members() {
    let members = |rows| window(rows, [0, 0, 60]).expect("a valid trace").outline.initial_nodes.len();
    assert_eq!(members("0,a,join;0,b,join;1,c,join"), 2);
    assert_eq!(members("5,a,join;5,b,join;6,c,join"), 0);
    assert_eq!(members(",a,,k,1;5,a,join;5,b,join;6,c,join;7,c,,k,1"), 2);
}

#[test]
fn errors_give_the_line() {
    let rows = [
        "1,a,dies",
        "2,a,crash;;1,b,crash",
        "1,a,crash;2,a,,k,v",
        "1,a,leave;2,a,crash",
        "1,a,,k,v;2,a,join",
        "1767225600000,a,crash",
        "1,a,crash;1767225600,b,crash",
        "-1,a,crash",
        "2026-13-01T00:00:00,a,crash",
        "1,a,,k,v;,a,,k,v",
        ",a,crash",
        ",a,,k,v;,a,,k,w",
        "1,a,,k",
        "1,,,k,v",
        "1,a,,k,v,9",
        "1,a,,k,,0",
        "1,a,,k,,99999999",
        "1,a,crash,k",
        "1,a,,k,v,,w",
        "1,a,,k,\"v;2,a,,k,w",
        "1,a,,k,\"v;2,a,,k,w;3,a,,k,\"x\"",
        r#"1,a,,k,"{\"a\":1}""#,
        "1,a,,k,\"v;2,a,,k,w,;3,a,,k,12\",",
        "1,web-1,,k,v;2,Web-1,crash",
        "1,zürich,,k,v;2,zu\u{308}rich,,k,v",
        "",
    ];
    let files = [
        "time (min),node",
        "time,node,key,vaule",
        "time,node,Event type",
        "date,time,node",
        "time,node,event;1,7,crash;2,7.0,join",
        r#"{"time": 1, "node": "a", "node": "b"}"#,
        r#"{"time": 1, "node": "a", "op": "delete", "key": "k", "bytes": 9}"#,
        "time,node,op,key,bytes;1,a,put,k,9;2,a,DELETE,k,9",
        r#"{"time": 1, "node": "a", "event": "crash"};{"time": 2, "node": "a", "evnet": "join"}"#,
        "ts,node,key,value",
        r#"{"ts": 1, "node": "a", "key": "k", "value": 1}"#,
        "node,node",
        r#"{"host": "a"}"#,
        r#"{"time": 1"#,
        "[{}]",
    ];

    let mut errors = String::new();
    let with_header = rows.map(|rows| format!("time,node,event,key,value,bytes;{rows}"));
    for file in with_header.iter().map(String::as_str).chain(files) {
        let error = read(file.replace(';', "\r\n").as_bytes()).expect_err(file);
        errors += &format!("{file}\n{error}\n\n");
    }
    expect_file!["snapshots/errors.txt"].assert_eq(&errors);
}

#[test]
fn truncated_endless_and_overflowing_files_are_rejected() {
    let compressed = zstd::encode_all(CSV.as_bytes(), 1).expect("compressible");
    assert!(read(&compressed[..compressed.len() - 1]).is_err());
    assert!(read(io::repeat(b'x')).is_err());
    assert!(read(&b"time,node,event\n18446744073709551615s 1000ms,a,crash"[..]).is_err());
}

const FRAGMENTS: &[&str] = &[
    "",
    "\"",
    ",",
    "\n",
    "\r",
    "{",
    "}",
    "[",
    "\\",
    "\\ud800",
    "@",
    "é",
    "\u{feff}",
    "-",
    ".",
    "e9",
    "NaN",
    "inf",
    "null",
    "0",
    "1767225600",
    "18446744073709551615",
    "18446744073709551615s 1000ms",
    "s",
    "9999-12-31T23:59:60-23:59",
    "join",
    "crash",
    "leave",
    "delete",
];

/// Valid traces in which a few ranges are overwritten.
fn damaged_files() -> impl Strategy<Value = Vec<u8>> {
    let compressed = zstd::encode_all(CSV.as_bytes(), 1).expect("compressible");
    let files = select(vec![JSON_LINES.into(), CSV.into(), compressed]);
    let fragment = prop_oneof![4 => select(FRAGMENTS).prop_map(Vec::from), 1 => vec(any::<u8>(), 1..4)];

    (files, vec((any::<Index>(), 0..7_usize, fragment), 1..4)).prop_map(|(mut file, edits)| {
        for (position, length, fragment) in edits {
            let start = position.index(file.len());
            file.splice(start..file.len().min(start + length), fragment);
        }
        file
    })
}

proptest! {
    /// Set `PROPTEST_CASES` for a longer campaign.
    #[test]
    fn a_damaged_file_is_rejected_or_replays_in_order(file in damaged_files(), seconds in [0..4_u64, 0..2, 1..9]) {
        let [from, warm_up, measure] = seconds.map(Duration::from_secs);
        if let Ok(trace) = super::read(&file[..], TraceWindow { from, warm_up, measure: Some(measure) }) {
            prop_assert!(trace.writes().is_sorted_by_key(|write| write.at));
            prop_assert_eq!(trace.writes().count() as u64, trace.outline.writes);
        }
    }
}
