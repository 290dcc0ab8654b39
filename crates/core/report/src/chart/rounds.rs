//! Plots how a rumor spreads, round by round, in the abstract epidemic simulation.

use rumormill_metrics::{EpidemicResult, Milestone};

use super::{
    Chart, Size, color,
    frame::{Axis, Frame, percent, plain},
    scale::Scale,
};

/// Plots the informed fraction after each round, along with the theoretical values.
pub(super) fn rounds(epidemic: &EpidemicResult, size: Size) -> Option<Chart> {
    let means = epidemic.milestones().map(|milestone| milestone.rounds.mean);
    let last = curve(epidemic).map(|(round, _)| round).chain(means).fold(0.0, f64::max);
    if last <= 0.0 {
        return None;
    }

    let x = Axis { scale: Scale::up_to(last), label: plain, name: "rounds" };
    let y = Axis { scale: Scale::Linear(0.0, 1.0), label: percent, name: "nodes that know" };
    let mut frame = Frame::new(&x, &y, size);

    frame.path(&format!("line {}", color(0)), curve(epidemic));
    for Milestone { key, fraction, rounds, theory } in epidemic.milestones() {
        if rounds.reached > 0 {
            let rounds = rounds.mean;
            let data = format!(r#"data-path="epidemic.{key}.mean" data-value="{rounds}""#);
            let title = format!("{} after {} rounds", percent(fraction), plain(rounds));
            let at = frame.to_pixels((rounds, fraction));
            frame.svg.dot(&format!("dot {}", color(0)), at, &title, &data);
        }
        if let Some(rounds) = theory {
            let at = frame.to_pixels((rounds, fraction));
            frame.svg.dot("theory-dot", at, &format!("theory: {} rounds", plain(rounds)), "");
        }
    }

    Some(Chart {
        kind: "rounds",
        title: "Dissemination of the rumor".into(),
        captions: vec![
            "Fraction of nodes informed after each round, averaged over the repetitions. \
                  Dots: mean rounds to reach 50, 90, 99 and 100%. Gray rings: theory."
                .into(),
        ],
        legend: Vec::new(),
        svg: frame.svg,
    })
}

/// Yields `(round, informed fraction)` points. Synchronous rounds give a step function, because nothing
/// spreads between them.
fn curve(epidemic: &EpidemicResult) -> impl Iterator<Item = (f64, f64)> {
    let known = &epidemic.known_by_round;
    let in_steps = epidemic.calls == "rounds";
    (0..known.len()).flat_map(move |round| {
        let before = (in_steps && round > 0).then(|| (round as f64, known[round - 1]));
        before.into_iter().chain([(round as f64, known[round])])
    })
}
