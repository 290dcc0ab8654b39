use rumormill_metrics::Histogram;
use rumormill_protocol::mix;

/// Latencies from 100 µs to 1.6 s. Each doubling of the time has the same share of them.
pub fn latencies_us(count: u64) -> Vec<u64> {
    (0..count).map(|index| (100 + mix(index) % 100) << (mix(!index) % 14)).collect()
}

/// A histogram of this number of such latencies.
pub fn histogram(count: u64) -> Histogram {
    let mut histogram = Histogram::default();
    for latency_us in latencies_us(count) {
        histogram.record_value(latency_us);
    }
    histogram
}
