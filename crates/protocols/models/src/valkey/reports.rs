use super::member::Millis;

/// The lifetime of a report in ticks. It must be below [`CODES`].
const VALID_TICKS: u32 = 100;
/// A report stores its tick modulo this number, so it fits into one byte.
const CODES: u32 = 255;

/// The primaries that think that a member fails. Each report becomes invalid after some time.
#[derive(Debug)]
pub(super) struct Reports {
    /// By shard, a code for the tick of the report. 0 without a report.
    codes: Box<[u8]>,
    count: usize,
    /// A tick before which no report becomes invalid.
    next_check_tick: u32,
}

impl Reports {
    pub(super) fn new(shards: usize, now: Millis, valid_for: Millis) -> Self {
        Self { codes: vec![0; shards].into(), count: 0, next_check_tick: tick(now, valid_for) + VALID_TICKS }
    }

    /// The primary of a shard thinks that the member fails.
    pub(super) fn add(&mut self, shard: u32, now: Millis, valid_for: Millis) {
        let code = &mut self.codes[shard as usize];
        if *code == 0 {
            self.count += 1;
        }
        *code = (tick(now, valid_for) % CODES) as u8 + 1;
    }

    /// Removes the report of this shard's primary.
    pub(super) fn remove(&mut self, shard: u32) {
        let code = &mut self.codes[shard as usize];
        if *code != 0 {
            self.count -= 1;
        }
        *code = 0;
    }

    /// Removes expired reports, and returns the number of the others.
    pub(super) fn expire_and_count(&mut self, now: Millis, valid_for: Millis) -> usize {
        let tick = tick(now, valid_for);
        if tick > self.next_check_tick {
            let mut oldest = 0;
            for code in self.codes.iter_mut().filter(|code| **code != 0) {
                let age = (tick % CODES + CODES - (u32::from(*code) - 1)) % CODES;
                if age > VALID_TICKS {
                    *code = 0;
                    self.count -= 1;
                } else {
                    oldest = oldest.max(age);
                }
            }
            self.next_check_tick = tick + VALID_TICKS - oldest;
        }
        self.count
    }
}

const fn tick(now: Millis, valid_for: Millis) -> u32 {
    now / (valid_for / VALID_TICKS + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_valid_for_twice_the_node_timeout() {
        const VALID: Millis = 30_000;
        let mut reports = Reports::new(3, 5_000, VALID);
        reports.add(0, 5_000, VALID);
        reports.add(1, 20_000, VALID);
        reports.add(1, 21_000, VALID);
        assert_eq!([5_000, 34_000].map(|now| reports.expire_and_count(now, VALID)), [2, 2]);
        assert_eq!([36_000, 50_000, 53_000].map(|now| reports.expire_and_count(now, VALID)), [1, 1, 0]);
        reports.add(2, 60_000, VALID);
        reports.remove(2);
        reports.remove(2);
        assert_eq!(reports.expire_and_count(60_000, VALID), 0);
    }
}
