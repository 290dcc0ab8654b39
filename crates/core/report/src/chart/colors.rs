//! Assigns colors, which are the indexes of the classes `s0`, `s1` and so on.

use rumormill_results::format::distinct;

use super::MAX_VARIANTS;

/// The owners of the first colors, which nothing else uses.
const STRATEGIES: [&str; 8] =
    ["delta", "full", "digest", "delta-tree", "delta-push", "rumor", "merkle", "iblt"];

/// The entries of the league, which have first choice of the next colors so that its charts agree.
const PROTOCOLS: [&str; 7] =
    ["rumormill", "memberlist", "foca", "serf", "chitchat", "iroh-gossip", "js-libp2p"];

/// The color of each name. Up to [`MAX_VARIANTS`] different names get different colors.
pub(crate) fn colors<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<usize> {
    let names: Vec<_> = names.into_iter().collect();
    let own_color = |name: &&str| STRATEGIES.iter().chain(&PROTOCOLS).position(|owner| owner == name);
    let others = distinct(names.iter().filter(|name| own_color(name).is_none()));

    let mut free: Vec<_> = (STRATEGIES.len()..).take(MAX_VARIANTS).collect();
    free.retain(|&color| names.iter().all(|name| own_color(name) != Some(color)));
    let free_color = |name| free[others.iter().position(|other| *other == name).unwrap_or(0) % free.len()];
    names.iter().map(|name| own_color(name).unwrap_or_else(|| free_color(name))).collect()
}

/// The CSS class of a color.
pub(crate) fn color(number: usize) -> String {
    format!("s{number}")
}
