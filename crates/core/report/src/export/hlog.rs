//! HdrHistogram's log format, for `HistogramLogProcessor`, `HistogramLogAnalyzer` and plotters.
//!
//! Each of a variant's histograms is one interval spanning the measured phase, tagged with its metric name
//! and stored in the V2 compressed encoding (at most 40 kB). Censored samples have an interval of their own, and so
//! has each load stage. Times are in microseconds, and bandwidth is in bytes per second.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use hdrhistogram::serialization::{
    Deserializer, V2DeflateSerializer,
    interval_log::{IntervalLogIterator, IntervalLogWriterBuilder, LogEntry, Tag},
};
use rumormill_results::{Histogram, Histograms, Metric, StageResult};

use super::FileProblem;

/// Maximum length of an encoded histogram, in characters. Longer ones are rejected.
const MAX_ENCODED: usize = 1 << 20;

/// The tag for per-stage convergence latency intervals.
const STAGE_TAG: &str = "stage-convergence";

/// What follows a metric's name in the tag of its censored samples.
const CENSORED_SUFFIX: &str = "-censored";

/// Encodes a log spanning `seconds`, or returns `None` without histograms.
pub(crate) fn write<'a>(
    seconds: f64,
    histograms: &'a Histograms,
    stages: impl IntoIterator<Item = (&'a StageResult, &'a Histogram)>,
) -> Option<Vec<u8>> {
    if histograms.is_empty() {
        return None;
    }

    let mut log = Vec::new();
    let mut serializer = V2DeflateSerializer::new();
    let mut head = IntervalLogWriterBuilder::new();
    head.add_comment("[rumormill: times in microseconds, bandwidth in bytes per second]");
    let mut writer = head.begin_log_with(&mut log, &mut serializer).expect("writing to memory cannot fail");

    // A result file may contain a number that is too large for `Duration`.
    let duration = Duration::try_from_secs_f64(seconds).unwrap_or_default();
    let mut whole = Vec::new();
    for (metric, samples) in histograms.iter() {
        for (suffix, histogram) in [("", &samples.observed), (CENSORED_SUFFIX, &samples.censored)] {
            if histogram.count() > 0 {
                whole.push((format!("{}{suffix}", metric.base_name), [Duration::ZERO, duration], histogram));
            }
        }
    }
    let stages = stages.into_iter().map(|(stage, histogram)| {
        (STAGE_TAG.to_owned(), [stage.start_seconds, stage.seconds].map(Duration::from_secs_f64), histogram)
    });

    for (tag, [start, length], histogram) in whole.into_iter().chain(stages) {
        let written = writer.write_histogram(&histogram.with_full_range(), start, length, Tag::new(&tag));
        written.expect("writing to memory cannot fail, and the encoding has room for all counts");
    }
    Some(log)
}

/// Reads the histograms of the `wanted` metrics from a log.
pub(crate) fn read(log: &[u8], wanted: &[Metric]) -> Result<Histograms, FileProblem> {
    let mut histograms = Histograms::default();
    let mut deserializer = Deserializer::new();
    for entry in IntervalLogIterator::new(log) {
        let LogEntry::Interval(interval) = entry.map_err(|_| FileProblem::InvalidHistogramLog)? else {
            continue;
        };

        let tag = interval.tag().map(|tag| tag.as_str().to_owned()).unwrap_or_default();
        let name = tag.strip_suffix(CENSORED_SUFFIX).unwrap_or(&tag);
        let Some(&metric) = wanted.iter().find(|metric| metric.base_name == name) else { continue };

        let mut samples = histograms.samples(metric).cloned().unwrap_or_default();
        let part = if name == tag { &mut samples.observed } else { &mut samples.censored };
        *part = decode(&mut deserializer, interval.encoded_histogram())
            .ok_or(FileProblem::InvalidHistogram(tag))?;
        histograms.set(metric, samples);
    }

    Ok(histograms)
}

fn decode(deserializer: &mut Deserializer, encoded: &str) -> Option<Histogram> {
    if encoded.len() > MAX_ENCODED {
        return None;
    }
    let bytes = STANDARD.decode(encoded).ok()?;
    Histogram::from_counts(deserializer.deserialize(&mut bytes.as_slice()).ok()?)
}

#[cfg(test)]
mod tests {

    use rumormill_results::metric;

    use super::*;

    #[test]
    fn extreme_latencies_round_trip() {
        for all_us in [[0, 0, 0], [0, 5, 1_000_000], [1, 2, 3], [0, 7_000, u64::MAX]] {
            let mut histogram = Histogram::default();
            all_us.into_iter().for_each(|us| histogram.record(Duration::from_micros(us)));
            let mut histograms = Histograms::default();
            histograms.set(metric::DETECTION, histogram.clone());
            let log = write(0.0, &histograms, []).expect("there is a distribution");
            let read = read(&log, &[metric::DETECTION])
                .expect("serialized output should parse")
                .get(metric::DETECTION)
                .map(Histogram::summary);
            assert_eq!(read, Some(histogram.summary()), "{all_us:?}");
        }
    }
}
