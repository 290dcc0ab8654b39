//! Live nodes that were declared dead.

use rumormill_metrics::{DeathsInReach, FaultReport, VariantResult};
use rumormill_protocol::{Unreported, units};
use rumormill_scenario::FaultKind;

use super::{Answer, Shown, bar, bars_if_informative, range};

/// Live nodes that were declared dead. `None` if a run without faults has none.
pub(super) fn false_deaths(variants: &[VariantResult]) -> Option<Answer> {
    let detecting: Vec<&VariantResult> =
        variants.iter().filter(|variant| !variant.lacks(Unreported::Deaths)).collect();
    let mut bars = Vec::new();
    for variant in &detecting {
        bars.push(bar(
            &variant.name,
            variant.detection.false_deaths as f64,
            units::count(variant.detection.false_deaths),
        ));
    }
    let has_no_false_deaths = detecting.iter().all(|variant| variant.detection.false_deaths == 0);
    let faults: &[FaultReport] = detecting.first().map_or(&[], |variant| &variant.faults);
    if has_no_false_deaths && faults.is_empty() {
        return None;
    }
    let value = match &detecting[..] {
        [only] => units::count(headline_node_count(only)),
        _ => range(&bars)?,
    };
    let (meaning, shown) = match &detecting[..] {
        _ if has_no_false_deaths => ("live nodes were declared dead by mistake".to_owned(), Shown::Nothing),
        [only] => (describe_deaths(only), Shown::Nothing),
        _ => ("live nodes were declared dead".to_owned(), bars_if_informative(bars)),
    };
    // The answer about the recovery tells of nodes that are only considered dead at the end.
    let is_lasting = |variant: &&VariantResult| {
        variant.detection.deaths_in_reach.is_some_and(|deaths| deaths.nodes == deaths.lasting)
    };
    let is_in_recovery_answer = variants.len() == 1 && detecting.iter().all(is_lasting);
    let sentence = (!has_no_false_deaths && !is_in_recovery_answer).then(|| format!("{value} {meaning}"));
    Some(Answer { question: "False deaths", value, meaning, sentence, shown })
}

/// The number of nodes that the sentence begins with: the healthy ones, if there are any.
fn headline_node_count(variant: &VariantResult) -> u64 {
    match variant.detection.deaths_in_reach {
        Some(deaths) if deaths.healthy > 0 => deaths.healthy,
        Some(deaths) if deaths.nodes > deaths.lasting => deaths.nodes - deaths.lasting,
        _ => variant.detection.false_deaths,
    }
}

/// Continues the number of false deaths: which nodes were declared dead, when, and for how long.
fn describe_deaths(variant: &VariantResult) -> String {
    let Some(deaths) = variant.detection.deaths_in_reach else {
        return "times, a live node was declared dead".to_owned();
    };
    let DeathsInReach { nodes, healthy, lasting, fault, from_us, to_us, shortest_us, longest_us } = deaths;
    if nodes == lasting {
        return "live nodes were still considered dead at the end".to_owned();
    }
    let own_fault = fault.and_then(|position| variant.faults.get(position));
    let hit = match own_fault {
        Some(fault) if fault.kind == FaultKind::Partition => " of the cut",
        Some(_) => " that a fault had hit",
        None => "",
    };
    let blamed = if healthy == 0 { own_fault } else { only_fault(variant) };
    let is_cut = blamed.is_some_and(|fault| fault.kind == FaultKind::Partition);
    let (noun, were, each) = match headline_node_count(variant) {
        1 => ("node", "was", ""),
        _ => ("nodes", "were", "each "),
    };
    let who = match healthy {
        0 => format!("live {noun}{hit} {were} declared dead"),
        _ if is_cut => format!("healthy {noun} outside the cut {were} declared dead"),
        _ => format!("healthy {noun} {were} declared dead"),
    };
    let ended = blamed.and_then(|fault| Some((fault.until_us?, fault.kind)));
    let ended = ended.filter(|(end, _)| *end <= from_us as i64);
    let when = match ended {
        Some((end, kind)) => {
            let since = |us: u64| us.saturating_add_signed(-end);
            let fault = match kind {
                FaultKind::Partition => "it".to_owned(),
                _ => format!("the {}", kind.name().replace('_', " ")),
            };
            format!("{} after {fault} ended", time_range(since(from_us), since(to_us)))
        }
        None => format!("{} into the measurement", time_range(from_us, to_us)),
    };
    let other = if hit.is_empty() { " other" } else { "" };
    let others = match nodes - lasting - healthy {
        others if others == 0 || healthy == 0 => String::new(),
        1 => format!(". 1{other} node{hit} was also declared dead"),
        others => format!(". {}{other} nodes{hit} were also declared dead", units::count(others)),
    };
    let at_end = match lasting {
        0 => String::new(),
        1 => ". 1 more node was still considered dead at the end".to_owned(),
        _ => format!(". {} more nodes were still considered dead at the end", units::count(lasting)),
    };
    format!("{who}, {when}, {each}for {}{others}{at_end}", time_range(shortest_us, longest_us))
}

/// The only fault that can explain a false death of a healthy node. `None` if there are several.
/// Crashes do not count, because they only serve to measure the detection.
fn only_fault(variant: &VariantResult) -> Option<&FaultReport> {
    let mut faults = variant.faults.iter().filter(|fault| fault.kind != FaultKind::Crash);
    let first = faults.next()?;
    if faults.next().is_some() {
        return None;
    }
    Some(first)
}

/// Two times as a range, such as `56.1 to 60.3 s`.
fn time_range(from_us: u64, to_us: u64) -> String {
    let from = units::duration_us(from_us);
    let to = units::duration_us(to_us);
    if from_us == 0 && to_us > 0 {
        return format!("up to {to}");
    }
    match (from.split_once(' '), to.split_once(' ')) {
        _ if from == to => from,
        (Some((number, unit)), Some((_, same))) if unit == same => format!("{number} to {to}"),
        _ => format!("{from} to {to}"),
    }
}
