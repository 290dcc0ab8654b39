use crate::FaultKind;

/// The words for a kind of fault, after the name or the number of its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultWords {
    /// After the run, as in "3 nodes were paused".
    pub past: &'static str,
    /// When it begins, for one node and for several, as in "n1 stands still".
    pub begins: [&'static str; 2],
    /// When it ends, for one node and for several. Empty if the nodes are up again, or never return.
    pub ends: [&'static str; 2],
}

impl FaultKind {
    /// The words for this kind of fault.
    #[rustfmt::skip]
    pub const fn words(self) -> FaultWords {
        let never = ["", ""];
        let is_back = ["reaches the others again", "reach the others again"];
        let has_good_network = ["has a good network again", "have a good network again"];
        let (past, begins, ends) = match self {
            Self::Crash => ("crashed", ["crashes", "crash"], never),
            Self::Leave => ("left", ["leaves", "leave"], never),
            Self::Restart => ("were down", ["crashes", "crash"], never),
            Self::JoinStorm => ("joined together", ["joins", "join"], never),
            Self::Pause => ("were paused", ["stands still", "stand still"], ["continues", "continue"]),
            Self::Block => (
                "were blocked",
                ["is blocked: its packets wait", "are blocked: their packets wait"],
                ["is released: its packets leave", "are released: their packets leave"],
            ),
            Self::Partition => (
                "were cut off from the others",
                ["is cut off from the others", "are cut off from the others"],
                is_back,
            ),
            Self::Rekey => (
                "had a different key",
                ["has a new key, and the others drop its packets", "have a new key, and the others drop their packets"],
                is_back,
            ),
            Self::Loss => ("lost packets", ["begins to lose packets", "begin to lose packets"], has_good_network),
            Self::Slow => (
                "had a slow network",
                ["has a slow network from now on", "have a slow network from now on"],
                has_good_network,
            ),
            Self::Filter => (
                "had a broken network path",
                ["cannot exchange long packets", "cannot exchange long packets with others"],
                has_good_network,
            ),
            Self::Skew => (
                "had a wrong clock",
                ["has a wrong clock from now on", "have a wrong clock from now on"],
                ["has a normal clock again", "have normal clocks again"],
            ),
        };
        FaultWords { past, begins, ends }
    }
}
