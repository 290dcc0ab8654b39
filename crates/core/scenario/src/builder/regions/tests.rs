use std::time::Duration;

use expect_test::expect_file;

use super::*;
use crate::{Case, testing};

fn scenario(text: &str) -> Result<Case, Error> {
    let mut builder = testing::builder();
    builder.set_value(KEY, text.into())?;
    builder.finish()
}

/// The latency from one region to another in ms.
fn latency(scenario: &Case, from: &str, to: &str) -> f64 {
    let index = |name| scenario.zones.iter().position(|zone| zone.name == name).expect(name);
    scenario.network_between(index(from), index(to)).latency.as_secs_f64() * 1e3
}

/// An excerpt from IBM Cloud's published latencies for August and September 2024.
#[test]
fn a_published_table_loads_after_a_change_of_its_first_cell() {
    let published = "
| Average latency (ms) | Dallas | Toronto | Washington DC | Sao Paulo |
| --- | :---: | :---: | :---: | :---: |
| **Dallas** |   | 34 | 31 | 145 |
| **Toronto** |  34 |  | 19 | 130 |
| **Washington DC** |  32 | 20 |  | 118 |
| **Sao Paulo** |  146 | 130 | 119 |  |
";
    let error = scenario(published).expect_err("could be one-way or round-trip");
    assert!(error.message.contains("line 2, column 1:"), "{error}");

    let scenario =
        scenario(&published.replace("Average latency (ms)", "Round trip (ms)")).expect("a valid table");
    assert_eq!(latency(&scenario, "Dallas", "Sao-Paulo"), 72.5);
    assert_eq!(latency(&scenario, "Sao-Paulo", "Dallas"), 73.0, "each direction has its own value");
    assert_eq!(latency(&scenario, "Toronto", "Toronto"), 1.0, "as without the table");
}

#[test]
fn table_formats_are_equivalent() {
    let expected = scenario("ms,a,b,c\na,,20,30\nb,20,,40.5\nc,30,40.5,\n").expect("a full table");
    assert_eq!(latency(&expected, "b", "c"), 40.5);

    for text in [
        "ms,a,b,c\na,,20,30\nb,,,40.5\nc,,,\n",
        "ms,a,b,c\na\nb,20\nc,30,40.5\n",
        "# measured in May\n\nms round trip\ta\tb\tc\na\t-\t40\t60\nb\t40\t-\t81\nc\t60\t81\t-\n",
        "s; a; b; c\r\na; n/a; 0.02; 0.03\r\nb; ; ; 0.0405\r\n",
        "Latency;;;\r;;;\rMS;a;b;c;\rA;;20;30;\rB;20;;40,5;\r# one, two\rC;30;40,5;;\rSource: ping\n",
        "Latency (ms),March\nms,a,b,c\na,,20,30\nb,,,40.5\n",
        ",ms,a,b,c\n0,a,,20,30\n1,b,,,40.5\n",
        "ms,á,b,ç\na\u{301},,20,30\nb,,,40.5\n",
        "rtt (us),\"a\",b,c\na,,40000 us,60000\nb,,,81000\n",
        "# RTT / 2\nms one-way,a,b,c\na,,20,30\nb,,,40.5\n",
        "# One-way, from the mean RTT\nms,a,b,c\na,,20,30\nb,,,40.5\n",
        "# ms,a,b,c\na,,20,30\nb,,,40.5\n",
        "ms,a,b,c,Share of nodes\na,,20,30,7\nb,,,40.5,7\nc,,,,7\n",
    ] {
        let scenario = scenario(text).expect(text);
        assert_eq!(
            (&scenario.zones, &scenario.network.between),
            (&expected.zones, &expected.network.between),
            "{text}"
        );
    }
}

#[test]
fn matrix_file_sets_loss_jitter_rates_and_region_sizes() {
    let text = "ms,us,eu,asia\nus,,40,90\neu,,,120\nnodes,30%,70%,0%\n\n% loss,us,eu,asia\n\
        us,,0.5,1\neu,,,1\nms jitter,us,eu\nus,1,3\neu,3,1\nmbit/s,us,eu\nus,,100\n";
    let scenario = scenario(text).expect("valid tables");

    let names: Vec<_> = scenario.zones.iter().map(|zone| zone.name.as_str()).collect();
    assert_eq!(names, ["us", "eu"], "a region without nodes has no zone");
    assert_eq!(scenario.zone_of_nodes().iter().filter(|zone| **zone == 1).count(), 70);
    let network = scenario.network_between(0, 1);
    assert_eq!((network.loss, network.jitter), (0.005, Duration::from_millis(3)));
    assert_eq!(network.rate.bits_per_second, Some(100_000_000));
    assert_eq!(scenario.network_between(1, 1).jitter, Duration::from_millis(1));
}

#[test]
fn a_loss_may_be_a_percentage_and_one_sided() {
    let scenario = scenario("ms,a,b\na,,10\n\nloss,a,b\na,,1.5%\nb,0,\n").expect("valid tables");
    assert_eq!([scenario.network_between(0, 1).loss, scenario.network_between(1, 0).loss], [0.015, 0.0]);
}

#[test]
fn a_triangle_needs_no_empty_row_or_column() {
    for text in ["ms,b,edge nodes\na,20,30\nb,,40\n", "ms,a,b\nb,20\nedge nodes,30,40\n"] {
        let scenario = scenario(text).expect(text);
        assert_eq!(scenario.zones.len(), 3, "{text}");
        assert_eq!([latency(&scenario, "a", "edge-nodes"), latency(&scenario, "b", "a")], [30.0, 20.0]);
    }
}

#[test]
fn a_capital_b_means_bytes() {
    let rate = |unit, cell| {
        let scenario = scenario(&format!("ms,a,b\na,,1\n{unit},a,b\na,,{cell}\n")).ok()?;
        scenario.network_between(0, 1).rate.bits_per_second
    };
    for (units, expected) in [
        (["Mbps", "Mb/s", "MBit/s"], Some(100_000_000)),
        (["MBps", "MB/s", "Bandwidth (MB/s)"], Some(800_000_000)),
        (["MBPS", "mb/s", "MiB/s"], None),
    ] {
        assert_eq!(units.map(|unit| rate(unit, "100")), [expected; 3], "{units:?}");
    }
    assert_eq!([rate("Mbps", "100 mbit/s"), rate("Mbps", "100 MBps")], [Some(100_000_000), None]);
}

#[test]
fn errors_name_the_cell() {
    let cases = [
        "\n",
        "ms a b\na - 1\n",
        "ms,a,b,nodes\na,,1,0\nb,,,0\n",
        ",a,b\na,,1\n",
        "km,a,b\na,,1\n",
        "ms,a,b,c\na,,1\nb,,,2\n",
        "ms,a,b\n#\na,,x1\n",
        "s,a,b\na,,90.6\n",
        "ms,a,b\na,,-1\n",
        "ms,a,b\na,,1\na,,1\n",
        "ms,a,b\na,,1,4\n",
        "ms,a,?\na,,1\n",
        "ms,a,b\na,,1\nb,1\nMittel,1,1\n",
        "ms,a,b,Mittel\na,,1,1\nb,1,,1\n",
        "ms,a,b,c\na,0,1,2\nb,,0,3\nsee,,,0\n",
        "ms,a,b,Grand Total\na,,1,1\n",
        "ms,a,b,racks\na,0,1,6\nb,,0,3\n",
        "RTT (ms), March\nms;a;b\na;;1\n",
        "ms,a,b\na,,1\n% loss;a;b\na;;1\n",
        "us;a;b\na;;1.250\n",
        ",a,b\na,0,1\nb,1,0\n",
        "ms,a,b,nodes\na,,1,5\nb,1\n",
        "us\ta\tb\na\t\t1,250\n",
        "km,a,b\na,,1\n% loss,a,b\na,,1\n",
        "ms,a,b\na,,1\nlost,a,b\na,,1\n",
        "ms,a,b\na,,1\nloss,a,b\na,,7\n",
        "from,to,ms\nnorth,south,40\nsouth,north,40\n",
        "ms,a,b\na,,1\nloss,a,b\na,,1%\nb,0.5,\n",
        "Round-trip times\nms,a,b\na,,10\n",
        "# Ping, March\nms,a,b\na,,10\n",
        "ms,a,b\na,,10\nAll values are RTTs\n",
        "ms,a,b,c\na,0,10,80\nb,0,0,90\nc,0,0,0\n",
        "ms,a,b,c\na,,10,80\nb,,,90\nloss,a,b,c\na,0,0.0,0\nb,1%,0,0%\nc,2%,1%,0\n",
    ];

    let errors = testing::errors(cases, |text| scenario(text).expect_err(text));
    expect_file!["../snapshots/regions.txt"].assert_eq(&errors);

    let many = (0..=MAX_ZONES).map(|number| format!(",r{number}")).collect::<String>();
    let error = scenario(&format!("ms{many}\n")).expect_err("too many");
    assert!(error.message.contains("line 1, column 66:"), "{error}");
}
