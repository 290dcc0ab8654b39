//! Notices that memory is about to run out, while there is still enough to end the run and save its result.

use std::time::{Duration, Instant};

use super::memory;

/// The minimum time between looks at the size of this process.
const INTERVAL: Duration = Duration::from_millis(100);

/// Reading the available memory opens a dozen files, so it waits until this process needs this much more.
const MIN_GROWTH_BYTES: u64 = 4 << 20;

/// The fraction of the initially available memory to keep for the end of the run.
const RESERVE_FRACTION: f64 = 0.05;

/// The reserve also covers this many intervals at the current rate of growth, which tends to rise.
const RESERVE_INTERVALS: u64 = 2;

/// Watches the available memory during one run.
#[derive(Debug)]
pub struct MemoryWatch {
    /// `None` until the first reading.
    trend: Option<Trend>,
    /// The size of this process at the start, and at the last reading.
    initial_bytes: u64,
    checked_bytes: u64,
    polled_at: Instant,
    is_exhausted: bool,
}

#[derive(Debug)]
struct Trend {
    initially_available_bytes: u64,
    resident_bytes: u64,
    /// How much this process grew between the last two readings.
    growth_bytes: u64,
}

impl MemoryWatch {
    /// Starts watching.
    pub fn start() -> Self {
        let initial_bytes = memory::resident_bytes().unwrap_or(0);
        Self {
            trend: None,
            initial_bytes,
            checked_bytes: initial_bytes,
            polled_at: Instant::now(),
            is_exhausted: false,
        }
    }

    /// Takes a reading if one is due, and returns whether the run has to stop. `needed_bytes` is what the caller
    /// knows it will soon allocate.
    pub fn poll(&mut self, needed_bytes: usize) -> bool {
        if !self.is_exhausted && self.polled_at.elapsed() >= INTERVAL {
            self.is_exhausted = self.is_short(needed_bytes as u64);
            self.polled_at = Instant::now();
        }
        self.is_exhausted
    }

    fn is_short(&mut self, needed_bytes: u64) -> bool {
        let resident_bytes = memory::resident_bytes();
        let is_steady =
            resident_bytes.is_some_and(|bytes| bytes + needed_bytes < self.checked_bytes + MIN_GROWTH_BYTES);
        if is_steady && !memory::has_address_limit() {
            return false;
        }

        let resident_bytes = resident_bytes.unwrap_or(0);
        self.checked_bytes = resident_bytes;
        let used_bytes = resident_bytes.saturating_sub(self.initial_bytes);
        let trend = self.trend.get_or_insert_with(|| Trend {
            initially_available_bytes: memory::available_bytes().map_or(0, |bytes| bytes + used_bytes),
            resident_bytes: self.initial_bytes,
            growth_bytes: 0,
        });
        !memory::has_room_for(trend.reserve_bytes(resident_bytes) + needed_bytes)
    }

    /// Announces work that allocates this much without polling. The run has to stop if that doesn't fit.
    pub(crate) fn expect(&mut self, bytes: usize) {
        self.is_exhausted |= bytes as u64 >= MIN_GROWTH_BYTES && !memory::has_room_for(bytes as u64);
    }

    /// Records that another watch has stopped the run.
    pub(crate) const fn exhaust(&mut self) {
        self.is_exhausted = true;
    }

    /// Whether the run has to stop.
    #[inline]
    pub const fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }
}

impl Trend {
    /// Records a reading, and returns how much has to be left to go on until the next one.
    fn reserve_bytes(&mut self, resident_bytes: u64) -> u64 {
        let growth_bytes =
            resident_bytes.saturating_sub(std::mem::replace(&mut self.resident_bytes, resident_bytes));
        // A single large allocation, such as the initial state, says nothing about the next interval.
        let lasting_bytes = std::mem::replace(&mut self.growth_bytes, growth_bytes).min(growth_bytes);

        let share_bytes = (self.initially_available_bytes as f64 * RESERVE_FRACTION) as u64;
        share_bytes + (RESERVE_INTERVALS * lasting_bytes).min(4 * share_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the MB that are left when a run stops, if its use of 1,000 MB grows by these amounts.
    fn left_at_stop(growth_mb: impl IntoIterator<Item = u64>) -> Option<u64> {
        let mut trend = Trend { initially_available_bytes: 1_000, resident_bytes: 0, growth_bytes: 0 };
        let mut readings = growth_mb.into_iter().scan(1_000_u64, |left, growth| {
            *left = left.checked_sub(growth).expect("the run stops in time");
            Some(*left)
        });
        readings.find(|left| *left < trend.reserve_bytes(1_000 - *left))
    }

    #[test]
    fn a_growing_run_stops_late_but_in_time() {
        for growth_mb in [1, 10, 70, 150] {
            let left = left_at_stop(std::iter::repeat(growth_mb)).expect("it stops");
            assert!((45..=250).contains(&left), "{growth_mb}: {left}");
        }
        assert!(left_at_stop((0..).map(|step| 1.3_f64.powi(step) as u64)).is_some());
    }

    #[test]
    fn a_run_that_fits_goes_on() {
        assert_eq!(left_at_stop([800, 20, 20, 20, 10, 10, 10, 10, 0, 0]), None);
    }
}
