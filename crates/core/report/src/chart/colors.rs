//! Color assignment. Protocols and the two sides of a diff have fixed colors, and other names take the free
//! ones in order.

use super::VARIANTS_MAX;

/// The variant names that own each color. Names that share a color never appear in the same chart.
const OWNERS: [&[&str]; VARIANTS_MAX] = [
    &["rumormill", "new"],
    &["memberlist"],
    &["foca"],
    &["js-libp2p"],
    &["chitchat"],
    &["cassandra"],
    &["all-to-all"],
    &["central", "old"],
    &[],
    &[],
    &["nomad"],
    &[],
    &[],
    &["iroh", "iroh-gossip"],
    &[],
    &["serf"],
];

/// The color index reserved for `name`, if any.
fn own_color(name: &str) -> Option<usize> {
    OWNERS.iter().position(|owners| owners.contains(&name))
}

/// Assigns a color index to each name. Up to [`VARIANTS_MAX`] names get distinct colors.
pub(crate) fn colors<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<usize> {
    let names: Vec<_> = names.into_iter().collect();
    let mut order: Vec<_> = (0..names.len()).collect();
    order.sort_by_key(|&at| own_color(names[at]).is_none());

    let mut colors = vec![None; names.len()];
    for at in order {
        let name = names[at];
        let wanted = own_color(name).unwrap_or(0);
        colors[at] = (wanted..wanted + VARIANTS_MAX)
            .map(|color| color % VARIANTS_MAX)
            .find(|color| !colors.contains(&Some(*color)));
    }
    colors.into_iter().map(Option::unwrap_or_default).collect()
}

/// The CSS class of a color.
pub(crate) fn color(number: usize) -> String {
    format!("s{number}")
}
