use std::{cmp::Reverse, collections::BTreeSet};

use rumormill_metrics::{
    LastTimes, MembershipResult, NotChecked, Remark, RunResult, Shortcut, VariantResult, VerdictStatus,
};
use rumormill_protocol::{
    text::{list, paragraph},
    units,
};

use crate::{clock, metrics::is_comparison};

/// The meaning of a status for the metrics, as a sentence.
pub(crate) const fn consequence(status: VerdictStatus) -> &'static str {
    match status {
        VerdictStatus::Valid => "The metrics describe the protocol.",
        VerdictStatus::Saturated => "The machine was overloaded, so metrics marked ! are not valid.",
        VerdictStatus::Invalid => "The run is incomplete, so metrics marked ! are not valid.",
    }
}

/// The verdict with its reasons and warnings, and errors in the member lists at the end. The full text also
/// compares the bytes with the kernel's counters.
pub(crate) fn notes(result: &RunResult, detail: Detail) -> String {
    let verdict = &result.verdict;
    let mut notes = match verdict.status {
        VerdictStatus::Valid => "Verdict: valid\n".to_owned(),
        status if verdict.machine_delay_us.is_some() => {
            format!("Verdict: {status}. The times marked ! are not valid. All other metrics are.\n")
        }
        status if verdict.only_times => {
            format!(
                "Verdict: {status}. The bytes are valid. Metrics marked ! depend on times, and are not.\n"
            )
        }
        status => format!("Verdict: {status}. {}\n", consequence(status)),
    };
    let variants = &result.variants;
    let explains_writes = detail == Detail::Full || !is_comparison(variants);
    for (label, sentences) in [
        ("  reason   ", merged_sentences(&verdict.reasons, variants)),
        ("  warning  ", merged_sentences(&verdict.warnings, variants)),
        (
            "  writes   ",
            if explains_writes { sentences_by_variant(variants, last_delivery) } else { Vec::new() },
        ),
        ("  members  ", sentences_by_variant(variants, |variant| wrong_beliefs(&variant.membership))),
        ("  content  ", sentences_by_variant(variants, |variant| unchecked_content(variant, detail))),
        (
            "  check    ",
            if detail == Detail::Full { sentences_by_variant(variants, kernel) } else { Vec::new() },
        ),
        ("  nodes    ", sentences_by_variant(variants, |variant| Shortcut::sentence(&variant.shortcuts))),
        ("  agents   ", sentences_by_variant(variants, agents)),
    ] {
        for sentence in sentences {
            notes += &paragraph(label, &sentence);
        }
    }
    for sentence in omissions(result) {
        notes += &paragraph("", sentence);
    }
    notes
}

/// The sentences that say what a result leaves out: one for the clock, and one for each model.
pub(crate) fn omissions(result: &RunResult) -> BTreeSet<&str> {
    let of_models = result.variants.iter().filter_map(|variant| variant.leaves_out.as_deref());
    of_models.chain(clock::of(result).map(clock::meaning)).collect()
}

/// Sentences about each variant. Equal ones appear once.
fn sentences_by_variant(
    variants: &[VariantResult],
    describe: impl Fn(&VariantResult) -> Option<String>,
) -> Vec<String> {
    merge_equal(variants.iter().filter_map(|variant| Some((Some(variant.name.as_str()), describe(variant)?))))
}

/// The latency breakdown of the last delivery of a write. `None` if the backend does not measure it.
fn last_delivery(variant: &VariantResult) -> Option<String> {
    let LastTimes { distance_us, links_us, losses_us, nodes_us } = variant.convergence.last_times?;
    let mut parts = [
        (distance_us, "latency"),
        (links_us, "limited uplinks and downlinks"),
        (losses_us, "lost packets"),
        (nodes_us, "work and waiting in nodes"),
    ];
    parts.sort_by_key(|(time_us, _)| Reverse(*time_us));
    let total_us: u64 = parts.iter().map(|(time_us, _)| time_us).sum();
    let mut named = Vec::new();
    for (time_us, cause) in parts {
        // Name only parts that take at least 1 % of the total time.
        if time_us * 100 >= total_us {
            named.push(format!("{} for {cause}", units::duration_us(time_us)));
        }
    }
    Some(format!(
        "The last node gets a write after {} on average: {}.",
        units::duration_us(total_us),
        list(&named)
    ))
}

/// The reason why the keys and values were not compared. Only the full text mentions protocols that never show them.
fn unchecked_content(variant: &VariantResult, detail: Detail) -> Option<String> {
    let reason = variant.content.not_checked?;
    let is_shown = detail == Detail::Full || reason != NotChecked::NotShown;
    is_shown.then(|| format!("The content was not checked, because {reason}."))
}

/// Errors in the member lists of live nodes at the end. `None` if there were none.
fn wrong_beliefs(membership: &MembershipResult) -> Option<String> {
    let wrong = [
        (membership.phantom_pairs, "consider a dead or gone member alive"),
        (membership.wrongly_gone_pairs, "consider a live member dead or gone"),
        (membership.suspect_pairs, "suspect a live member"),
        (membership.unknown_pairs, "do not know a live member"),
        (membership.old_life_pairs, "do not know that a member has restarted"),
    ];
    let wrong = wrong.into_iter().filter(|&(pairs, _)| pairs > 0);
    let wrong: Vec<_> = wrong.map(|(pairs, what)| format!("{} {what}", units::count(pairs))).collect();
    let checked_pairs = units::count(membership.observers * membership.members);
    let sentence =
        format!("Of {checked_pairs} pairs of a live node and a member at the end, {}.", wrong.join(", "));
    (!wrong.is_empty()).then_some(sentence)
}

/// Compares the kernel's byte count with the nodes' count, or explains why there is none.
fn kernel(variant: &VariantResult) -> Option<String> {
    let bandwidth = &variant.bandwidth;
    let Some(kernel) = bandwidth.kernel_wire_bytes else {
        let reason = bandwidth.kernel_wire_bytes_reason.as_ref()?;
        return Some(format!("There is no byte count of the kernel, because {reason}."));
    };
    let ours = bandwidth.handed_over_wire_bytes;
    if (kernel, ours) == (0, 0) {
        return None;
    }
    let ratio =
        if ours > 0 { format!(", {:.4} times as many", kernel as f64 / ours as f64) } else { String::new() };
    let kernel = units::count(kernel);
    let ours = units::count(ours);
    Some(format!("Nodes handed {ours} B to the kernel, which counted {kernel} B{ratio}."))
}

/// The sentences of a run's verdict. A problem of several variants appears once, with their names.
/// Numbers that differ are in the order of the names, as in `a, b: Nodes woke up 120 ms / 1.50 s late.`
pub(crate) fn merged_sentences(remarks: &[Remark], variants: &[VariantResult]) -> Vec<String> {
    let mut problems: Vec<Vec<Note<'_>>> = Vec::new();
    for remark in remarks {
        let (name, text) = split_name(&remark.text, variants);
        let note = Note { name, words: split_words(&text) };
        match problems.iter_mut().find(|problem| problem.iter().all(|other| other.is_like(&note))) {
            Some(problem) => problem.push(note),
            None => problems.push(vec![note]),
        }
    }
    merge_equal(problems.iter().flat_map(|problem| {
        let text = join_similar(problem);
        problem.iter().map(move |note| (note.name, text.clone()))
    }))
}

/// A sentence about one variant, or about the whole run.
struct Note<'a> {
    name: Option<&'a str>,
    words: Vec<String>,
}

impl Note<'_> {
    /// Whether the sentence about another variant differs at most in its numbers.
    fn is_like(&self, other: &Self) -> bool {
        let mut pairs = self.words.iter().zip(&other.words);
        let is_about_another = self.name.is_some() && other.name.is_some() && self.name != other.name;
        is_about_another
            && self.words.len() == other.words.len()
            && pairs.all(|(a, b)| a == b || is_number(a) && is_number(b))
    }
}

fn is_number(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_ascii_digit())
}

/// The words of a text. A number and its unit are one word.
fn split_words(text: &str) -> Vec<String> {
    const UNITS: [&str; 8] = ["%", "µs", "ms", "s", "B", "kB", "MB", "GB"];
    let mut words: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match words.last_mut().filter(|last| is_number(last) && UNITS.contains(&without_punctuation(word))) {
            Some(number) => *number += &format!(" {word}"),
            None => words.push(word.to_owned()),
        }
    }
    words
}

fn without_punctuation(word: &str) -> &str {
    word.trim_end_matches(['.', ',', ')'])
}

/// One text for sentences that differ only in their numbers.
fn join_similar(problem: &[Note<'_>]) -> String {
    let Some((last, others)) = problem.split_last() else { return String::new() };
    let mut words = Vec::new();
    for (position, word) in last.words.iter().enumerate() {
        if others.iter().any(|other| other.words[position] != *word) {
            words.extend(
                others.iter().map(|other| format!("{} /", without_punctuation(&other.words[position]))),
            );
        }
        words.push(word.clone());
    }
    words.join(" ")
}

/// The number of agents, and the accuracy of times between them. `None` if the backend is not `fleet`.
fn agents(variant: &VariantResult) -> Option<String> {
    let fleet = variant.fleet.as_ref()?;
    let agents = match fleet.agents.len() {
        1 => "1 agent".to_owned(),
        number => format!("{number} agents"),
    };
    let accuracy = units::duration_us(fleet.time_uncertainty_us);
    let mut text = format!("{agents} ran the nodes. Times between agents are accurate to {accuracy}");
    let lost: Vec<_> = fleet
        .agents
        .iter()
        .filter(|agent| agent.lost)
        .map(|agent| if agent.name.is_empty() { &*agent.address } else { &*agent.name })
        .collect();
    if !lost.is_empty() {
        text += &format!(". These agents were lost before the end: {}", lost.join(", "));
    }
    if fleet.negative_latencies > 0 {
        let negative = units::count(fleet.negative_latencies);
        text += &format!(". {negative} latencies were negative because of clock differences, and count as 0");
    }
    Some(text + ".")
}

/// Splits a sentence of the run's verdict into the name of the variant and the text.
fn split_name<'a>(sentence: &'a str, variants: &[VariantResult]) -> (Option<&'a str>, String) {
    let (name, text) = sentence
        .split_once(": ")
        .filter(|(name, _)| variants.iter().any(|variant| variant.name == *name))
        .map_or((None, sentence), |(name, text)| (Some(name), text));
    (name, text.to_owned())
}

/// Merges equal sentences of several variants.
fn merge_equal<'a>(sentences: impl Iterator<Item = (Option<&'a str>, String)>) -> Vec<String> {
    let mut gathered = Vec::<(Vec<&str>, String)>::new();
    for (name, text) in sentences {
        match gathered.iter_mut().find(|(_, known)| *known == text) {
            Some((names, _)) => names.extend(name),
            None => gathered.push((Vec::from_iter(name), text)),
        }
    }
    for (names, text) in &mut gathered {
        if !names.is_empty() {
            *text = format!("{}: {text}", names.join(", "));
        }
    }
    gathered.into_iter().map(|(_, text)| text).collect()
}

/// The metrics of a result that the terminal shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// The main metrics.
    Main,
    /// All metrics, the machine and the kernel's counters.
    Full,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_of_several_variants_appears_once_with_all_its_numbers() {
        let variants =
            ["a", "b"].map(|name| VariantResult { name: name.to_owned(), ..VariantResult::default() });
        let reasons = [
            "a: Nodes woke up 120 ms late (p99). Other programs used 97.0 %.",
            "a: The kernel dropped 5 packets.",
            "b: Nodes woke up 1.50 s late (p99). Other programs used 95.0 %.",
        ];
        let expected = [
            "a, b: Nodes woke up 120 ms / 1.50 s late (p99). Other programs used 97.0 % / 95.0 %.",
            "a: The kernel dropped 5 packets.",
        ];
        assert_eq!(
            merged_sentences(
                &reasons.map(|text| Remark { code: String::new(), text: text.to_owned() }),
                &variants
            ),
            expected
        );
    }
}
