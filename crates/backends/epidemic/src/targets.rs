use rand::Rng;
use rumormill_protocol::Random;

use crate::bits::BitSet;

/// Selects the nodes that a node calls. They are different, and all choices have the same probability.
pub(crate) struct Targets {
    nodes: u32,
    drawn: Vec<u32>,
    /// The selected nodes as a set, for a fanout above 1. Empty between selections.
    drawn_set: BitSet,
}

impl Targets {
    pub(crate) fn new(nodes: u32, fanout: u32) -> Self {
        Self {
            nodes,
            drawn: vec![0; fanout as usize],
            drawn_set: BitSet::new(if fanout > 1 { nodes } else { 0 }),
        }
    }

    /// Makes a new selection.
    #[inline(always)]
    pub(crate) fn draw(&mut self, caller: u32, random: &mut Random) {
        match &mut self.drawn[..] {
            [target] => *target = other_than(caller, random_below(self.nodes - 1, random)),
            _ => self.draw_several(caller, random),
        }
    }

    /// Floyd's algorithm. It needs only one random number per target, even if most nodes are selected.
    fn draw_several(&mut self, caller: u32, random: &mut Random) {
        let first_last = self.nodes - 1 - self.drawn.len() as u32;
        for (target, last) in self.drawn.iter_mut().zip(first_last..) {
            let drawn = random_below(last + 1, random);
            *target = if self.drawn_set.contains(drawn) { last } else { drawn };
            self.drawn_set.insert(*target);
        }
        for target in &mut self.drawn {
            self.drawn_set.remove(*target);
            *target = other_than(caller, *target);
        }
    }

    /// The last selection.
    #[inline(always)]
    pub(crate) fn drawn(&self) -> &[u32] {
        &self.drawn
    }
}

/// The node with this number, if the caller is left out of the numbering.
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

    use rumormill_protocol::generator;

    use super::*;

    #[test]
    fn all_choices_of_targets_have_the_same_probability() {
        for (fanout, choices) in [(1, 5), (2, 10), (3, 10), (4, 5), (5, 1)] {
            let mut targets = Targets::new(6, fanout);
            let mut random = generator(7);
            let mut seen = BTreeMap::<Vec<u32>, f64>::new();
            for _ in 0..10_000 * choices {
                targets.draw(2, &mut random);
                let mut choice = targets.drawn().to_vec();
                choice.sort_unstable();
                choice.dedup();
                assert!(
                    choice.len() == fanout as usize
                        && !choice.contains(&2)
                        && choice.iter().all(|&node| node < 6)
                );
                *seen.entry(choice).or_default() += 1.0;
            }
            assert_eq!(seen.len(), choices);
            // The counts have a binomial distribution with a mean of 10,000 and a standard deviation below
            // 100.
            assert!(seen.values().all(|count| (count - 10_000.0).abs() < 450.0), "{seen:?}");
        }
    }
}
