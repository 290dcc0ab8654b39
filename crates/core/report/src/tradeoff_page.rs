//! The page of the command `tune`: the recommended settings, and what other settings cost.

use maud::{Markup, html};
use rumormill_protocol::units;

use crate::{
    Candidate, Per, Tradeoff, chart,
    html::{figure, headline, page, preformatted, section},
    outcome::deaths,
};

/// The page with the settings first, then a chart and a table of the best alternatives.
pub fn tradeoff_page(tradeoff: &Tradeoff) -> String {
    let body = html! {
        header { (headline(&tradeoff.title, &tradeoff.headline)) }
        (preformatted(&tradeoff.lines))
        (section("Other settings", "alternatives", figure(&chart::tradeoff(tradeoff))))
        (section("The same as a table", "settings", table(tradeoff)))
        p { (tradeoff.applied) }
        @if let Some(sentence) = &tradeoff.leaves_out { p class="note" { (sentence) } }
    };
    page(&tradeoff.title, body, None)
}

fn table(tradeoff: &Tradeoff) -> Markup {
    let per = match tradeoff.per {
        Per::Hour => "hour",
        Per::Incident | Per::Failover => "incident",
    };
    let (column, meaning) = match tradeoff.per {
        Per::Failover => {
            ("Without a primary", "longest time until a shard without a primary was served again")
        }
        Per::Hour | Per::Incident => ("Detected", "time until all nodes know of a dead node"),
    };
    html! {
        div class="scroll" {
            table class="cells" {
                thead {
                    tr {
                        th scope="col" class="text" { "Settings" }
                        th scope="col" { (column) }
                        th scope="col" { "Sent" }
                        th scope="col" { "Deaths" }
                    }
                }
                @for candidate in &tradeoff.tried { (row(candidate)) }
            }
        }
        p class="note" {
            (column) ": " (meaning) ". Sent: bytes of a node. Deaths: live nodes that are declared dead per " (per) "."
        }
        @if tradeoff.tried.iter().any(|candidate| candidate.is_estimate) {
            p class="note" { "~ marks an estimate." }
        }
    }
}

fn row(candidate: &Candidate) -> Markup {
    let about = if candidate.is_estimate { "~" } else { "" };
    html! {
        tr {
            th scope="row" {
                @if let Some(role) = candidate.role { strong { (role.name()) } ": " }
                (candidate.settings)
            }
            td { (about) (units::seconds(candidate.detection_seconds)) }
            td { (about) (units::bytes_per_second(candidate.wire_bytes_per_second)) }
            td { (about) (deaths(candidate.false_deaths)) }
        }
    }
}
