//! Duplicate detection for flights.
//!
//! A flight is a group of packets to one peer that is simulated as a single event.

/// A sliding window over the numbers of the received flights. Numbers start at 1.
///
/// Numbers more than 64 behind the highest count as duplicates, because QUIC remembers only the last packets.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Dedup {
    /// The highest received number, or 0.
    highest: u32,
    /// Bit `i` is set if the number `highest - 1 - i` has arrived.
    window: u64,
}

impl Dedup {
    /// Records a number. Returns whether it is new.
    pub(super) fn insert(&mut self, number: u32) -> bool {
        if number > self.highest {
            let ahead = number - self.highest;
            self.window = self.window.unbounded_shl(ahead) | 1_u64.unbounded_shl(ahead - 1);
            self.highest = number;
            return true;
        }

        let behind = self.highest - number;
        if behind == 0 || behind > u64::BITS {
            return false;
        }

        let bit = 1 << (behind - 1);
        let is_new = self.window & bit == 0;
        self.window |= bit;
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duplicate_is_detected_after_a_jump_of_any_size() {
        for jump in 2..100 {
            let mut dedup = Dedup::default();
            assert!(dedup.insert(1));
            assert!(dedup.insert(1 + jump));
            assert!(!dedup.insert(1), "{jump}");
            assert!(!dedup.insert(1 + jump), "{jump}");
            assert_eq!(dedup.insert(2), jump <= 65, "a late flight counts only inside the window");
        }
    }
}
