//! Random peer selection.

use rand::Rng;
use rumormill_protocol::Random;

use crate::bits::BitSet;

/// Samples a caller's targets uniformly, without replacement.
pub(crate) struct TargetSampler {
    nodes: u32,
    drawn: Vec<u32>,
    /// The selected nodes as a set, for a fanout above 1. Empty between selections.
    drawn_set: BitSet,
}

impl TargetSampler {
    pub(crate) fn new(nodes: u32, fanout: u32) -> Self {
        Self {
            nodes,
            drawn: vec![0; fanout as usize],
            drawn_set: BitSet::new(if fanout > 1 { nodes } else { 0 }),
        }
    }

    /// Draws a new set of targets for `caller`.
    #[inline(always)]
    pub(crate) fn draw(&mut self, caller: u32, random: &mut Random) {
        match &mut self.drawn[..] {
            [target] => *target = other_than(caller, random_below(self.nodes - 1, random)),
            _ => self.draw_several(caller, random),
        }
    }

    /// Floyd's algorithm. It needs only one random number per target, even if most nodes are selected.
    fn draw_several(&mut self, caller: u32, random: &mut Random) {
        let start = self.nodes - 1 - self.drawn.len() as u32;
        for (target, last) in self.drawn.iter_mut().zip(start..) {
            let drawn = random_below(last + 1, random);
            *target = if self.drawn_set.contains(drawn) { last } else { drawn };
            self.drawn_set.insert(*target);
        }

        for target in &mut self.drawn {
            self.drawn_set.remove(*target);
            *target = other_than(caller, *target);
        }
    }

    /// The targets chosen by the most recent [`draw`](Self::draw).
    #[inline(always)]
    pub(crate) fn drawn(&self) -> &[u32] {
        &self.drawn
    }
}

/// Maps an index among the other nodes to a node ID by skipping `caller`.
#[inline(always)]
fn other_than(caller: u32, number: u32) -> u32 {
    number + u32::from(number >= caller)
}

/// A random number below `limit`. For limits up to 24 bits, the probabilities differ by at most 2⁻⁴⁰.
#[inline(always)]
pub(crate) fn random_below(limit: u32, random: &mut Random) -> u32 {
    ((u128::from(random.next_u64()) * u128::from(limit)) >> 64) as u32
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rumormill_protocol::seeded_rng;

    use super::*;

    #[test]
    fn all_choices_of_targets_have_the_same_probability() {
        for (fanout, choices) in [(1, 5), (2, 10), (3, 10), (4, 5), (5, 1)] {
            let mut targets = TargetSampler::new(6, fanout);
            let mut random = seeded_rng(7);
            let mut seen = BTreeMap::<Vec<u32>, f64>::new();
            for _ in 0..10_000 * choices {
                targets.draw(2, &mut random);
                let mut choice = targets.drawn().to_vec();
                choice.sort_unstable();
                choice.dedup();
                assert_eq!(choice.len(), fanout as usize);
                assert!(!choice.contains(&2));
                assert!(choice.iter().all(|&node| node < 6));
                *seen.entry(choice).or_default() += 1.0;
            }

            assert_eq!(seen.len(), choices);
            // The counts have a binomial distribution with a mean of 10,000 and a standard deviation below
            // 100.
            assert!(seen.values().all(|count| (count - 10_000.0).abs() < 450.0), "{seen:?}");
        }
    }
}
