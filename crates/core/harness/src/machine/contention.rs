use std::time::Duration;

/// The time between two decisions. With a shorter time, a single preemption could decide.
const JUDGED_AFTER: Duration = Duration::from_millis(250);

/// Threads are worth their cost if together they work at least this much longer than one thread could.
const GAIN_MIN: f64 = 1.25;

/// Finds out whether the threads of a run spend their time waiting for each other. That happens if other programs need the
/// cores: the operating system then stops one thread after the other, and the others wait for it.
#[derive(Debug, Default)]
pub struct Contention {
    elapsed: Duration,
    /// The sum over all threads.
    waited: Duration,
}

impl Contention {
    /// Adds a time in which the threads together waited this long. Returns whether one thread would be faster.
    pub fn add(&mut self, threads: usize, elapsed: Duration, waited: Duration) -> bool {
        self.elapsed += elapsed;
        self.waited += waited;
        if self.elapsed < JUDGED_AFTER {
            return false;
        }
        let Self { elapsed, waited } = std::mem::take(self);
        threads as f64 - waited.as_secs_f64() / elapsed.as_secs_f64() < GAIN_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_thread_continues_if_two_wait_for_most_of_the_time() {
        let part = JUDGED_AFTER / 2;
        // Each thread waits for 20 % of the time, and then for 45 %.
        for (waited, is_contended) in [(part.mul_f64(0.4), false), (part.mul_f64(0.9), true)] {
            let mut contention = Contention::default();
            assert!(!contention.add(2, part, waited), "it is too early to judge");
            assert_eq!(contention.add(2, part, waited), is_contended);
        }
    }
}
