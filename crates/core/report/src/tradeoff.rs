//! The page of the command `tune`: the recommended settings, and what other settings cost.

use rumormill_protocol::units;

use crate::{
    chart::{escape, tradeoff},
    html::{escape_lines, figure, section_of, simple_page},
    outcome::deaths,
};

/// The answer of `tune` as a page.
#[derive(Clone, Debug)]
pub struct Tradeoff {
    /// The title of the page.
    pub title: String,
    /// The answer in one or more sentences.
    pub headline: String,
    /// The lines of the configuration file. Empty without changes.
    pub lines: String,
    /// How to apply the lines, as a sentence. It can be empty.
    pub applied: String,
    /// The time for which false deaths are counted.
    pub per: Per,
    /// The settings with the best figures, fastest detection first.
    pub tried: Vec<Tried>,
}

/// The time for which false deaths are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Per {
    /// For conditions that do not change. Settings then differ most in their bytes.
    Hour,
    /// For a fault that happens once. Settings then differ most in their false deaths.
    Incident,
    /// For the time in which shards have no primary. Settings then differ most in their bytes.
    Failover,
}

/// One combination of settings.
#[derive(Clone, Debug)]
pub struct Tried {
    /// The settings as text.
    pub settings: String,
    /// Time until all nodes know of a dead node, in seconds.
    pub detection_seconds: f64,
    /// Bytes sent per node and second.
    pub wire_bytes_per_second: f64,
    /// Live nodes that are declared dead, in the whole cluster.
    pub false_deaths: f64,
    /// Whether the figures are estimates.
    pub is_estimate: bool,
    /// The role of the settings, which the chart shows beside their point.
    pub role: Option<Role>,
}

/// The settings that the page is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The current settings.
    Now,
    /// The recommended settings.
    Proposed,
}

impl Role {
    /// The role in texts.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Now => "now",
            Self::Proposed => "proposed",
        }
    }
}

impl Tried {
    /// The row of the table. `~` marks an estimate.
    fn row(&self) -> String {
        let about = if self.is_estimate { "~" } else { "" };
        let role = self.role.map_or_else(String::new, |role| format!("<strong>{}</strong>: ", role.name()));
        format!(
            "<tr><th scope=\"row\">{role}{}</th><td>{about}{}</td><td>{about}{}</td><td>{about}{}</td></tr>\n",
            escape(&self.settings),
            units::seconds(self.detection_seconds),
            units::bytes_per_second(self.wire_bytes_per_second),
            deaths(self.false_deaths),
        )
    }
}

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
    let rows: String = page.tried.iter().map(Tried::row).collect();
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
        section_of("Other settings", "alternatives", &figure(&tradeoff(page))),
        section_of("The same as a table", "settings", &table),
        escape(&page.applied),
    );
    simple_page(&page.title, &body)
}
