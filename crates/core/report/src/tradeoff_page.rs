//! The page of the command `tune`: the recommended settings, and what other settings cost.

use crate::{
    Candidate, Per, Tradeoff,
    chart::{escape, tradeoff},
    html::{escape_lines, metric, section_of, simple_page},
};

/// The page with the settings first, then a chart and a table of the best alternatives.
pub fn tradeoff_page(page: &Tradeoff) -> String {
    let lines = match page.lines.as_str() {
        "" => String::new(),
        lines => format!("<pre class=\"scroll\">{}</pre>\n", escape_lines(lines)),
    };
    let per = match page.per {
        Per::Hour => "hour",
        Per::Incident | Per::Failover => "incident",
    };
    let (column, time) = match page.per {
        Per::Failover => {
            ("Without a primary", "longest time until a shard without a primary was served again")
        }
        Per::Hour | Per::Incident => ("Detected", "time until all nodes know of a dead node"),
    };
    let explained = format!(
        "<p class=\"note\">{column}: {time}. Sent: bytes of a node. Deaths: live nodes that are declared dead \
         per {per}.</p>\n"
    );
    let rows: String = page.tried.iter().map(Candidate::row).collect();
    let note = if page.tried.iter().any(|one| one.is_estimate) {
        "<p class=\"note\">~ marks an estimate.</p>\n"
    } else {
        ""
    };
    let table = format!(
        "<div class=\"scroll\"><table class=\"cells\">\n<thead><tr><th scope=\"col\" class=\"text\">Settings</th><th scope=\"col\">{column}</th>\
         <th scope=\"col\">Sent</th><th scope=\"col\">Deaths</th></tr></thead>\n{rows}</table></div>\n{explained}{note}"
    );
    let body = format!(
        "<header>\n<h1>{}</h1>\n<p class=\"headline\">{}</p>\n</header>\n{lines}{}{}<p>{}</p>\n",
        escape(&page.title),
        escape(&page.headline),
        section_of("Other settings", "alternatives", &metric(&tradeoff(page))),
        section_of("The same as a table", "settings", &table),
        escape(&page.applied),
    );
    simple_page(&page.title, &body)
}
