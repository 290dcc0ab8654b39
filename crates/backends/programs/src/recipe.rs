//! Describes how to start a program, and what its log lines mean.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read},
    path::{Component, Path},
};

use anyhow::{Context, anyhow, bail};
use regex_lite::Regex;
use rumormill_harness::Error;
use rumormill_metrics::stem;
use rumormill_protocol::{NodeKind, RECIPE_SUFFIX};
use serde::Deserialize;
use tracing::debug;

use crate::{
    leave::Leave, line_kind::LineKind, pattern::Pattern, process::shell, steady_after::SteadyAfter,
    template::Template,
};

/// The longest recipe file, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The recipes that come with rumormill.
const BUILT_IN: [(&str, &str); 7] = [
    ("serf", include_str!("../recipes/serf.toml")),
    ("nomad", include_str!("../recipes/nomad.toml")),
    ("alertmanager", include_str!("../recipes/alertmanager.toml")),
    ("redis-cluster", include_str!("../recipes/redis-cluster.toml")),
    ("cassandra", include_str!("../recipes/cassandra.toml")),
    ("chitchat", include_str!("../recipes/chitchat.toml")),
    ("libp2p-gossipsub", include_str!("../recipes/libp2p-gossipsub.toml")),
];

/// Describes how a program runs as a node. `docs/guide/programs.md` explains the format.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recipe {
    /// The command that prints the version of the program. The result shows the first number with a dot.
    pub version: Option<String>,
    /// The command that installs the program. The user sees it if `version` fails.
    pub install: Option<String>,
    /// The command that starts a node in the foreground.
    pub start: Template,
    /// Text after `start` if there is a seed node.
    #[serde(default)]
    pub join: Template,
    /// Environment variables.
    #[serde(default)]
    pub env: BTreeMap<String, Template>,
    /// Files that each node finds in its directory.
    #[serde(default)]
    pub files: BTreeMap<String, Template>,
    /// The line that a node logs when it accepts connections.
    pub ready: Pattern,
    /// The line with which a node names an id that it has chosen.
    pub identity: Option<Pattern>,
    /// Commands after the start.
    #[serde(default)]
    pub then: Vec<Template>,
    /// The command that writes a value.
    pub write: Option<Template>,
    /// The largest write, in bytes, its name included.
    pub write_bytes_max: Option<usize>,
    /// How a node leaves the cluster.
    pub leave: Option<Leave>,
    /// The time until all periodic traffic of a node has begun. Runs measure after it.
    pub steady_after: Option<SteadyAfter>,
    /// Whether the failure detector has fixed timeouts. Otherwise a fault soon after the boot gives a warning,
    /// because a detector such as phi accrual becomes faster while the cluster runs.
    pub fixed_detector: Option<bool>,
    /// Settings that differ from the program's defaults, each with its reason. The result lists them.
    #[serde(default)]
    pub changes: Vec<String>,
    /// Patterns for the lines in which a node logs events.
    #[serde(default)]
    pub events: EventPatterns,
    /// How to ask the program for its members, if it does not log who joins.
    pub view: Option<MemberQuery>,
    /// The directory of the recipe's file. The program can be there too.
    #[serde(skip)]
    pub(crate) here: String,
}

/// Patterns for the lines in which the program logs events. The first group names the member or the value.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventPatterns {
    /// The line that a node logs when it considers a member alive.
    pub alive: Option<Pattern>,
    /// The line that a node logs when it suspects a member.
    pub suspect: Option<Pattern>,
    /// The line that a node logs when it refutes a suspicion of itself. Nodes that suspected it then count it
    /// as alive. With this pattern, suspicions of running nodes count only if such a line or a death follows.
    pub refute: Option<Pattern>,
    /// The line that a node logs when it declares a member dead.
    pub dead: Option<Pattern>,
    /// The line that a node logs when it learns that a member left.
    pub left: Option<Pattern>,
    /// The line that a node logs when it writes or receives a value.
    pub value: Option<Pattern>,
    /// The line that a node logs for each copy of a value that it receives.
    pub copy: Option<Pattern>,
}

/// How to ask a program for its members.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MemberQuery {
    /// The command that lists the members.
    pub ask: Template,
    /// The pattern of a live member. The first group names the member.
    pub alive: Pattern,
}

impl Recipe {
    /// The names of the built-in recipes.
    pub fn built_in() -> impl Iterator<Item = &'static str> {
        BUILT_IN.iter().map(|(name, _)| *name)
    }

    /// Reads a recipe file, or a built-in recipe. The name of a file must end with `.toml`. Also returns the
    /// name of the program.
    ///
    /// # Errors
    /// If there is no such recipe, or if it is not valid.
    pub fn load(given: &str) -> Result<(String, Self), Error> {
        Self::find(given).map_err(Error::bad_input)
    }

    fn find(given: &str) -> anyhow::Result<(String, Self)> {
        let path = Path::new(given);
        for (name, text) in BUILT_IN {
            if given.strip_suffix(RECIPE_SUFFIX).unwrap_or(given) == name {
                return Self::parse(text).map(|recipe| (name.to_owned(), recipe));
            }
        }
        if NodeKind::from_name(given) != NodeKind::Program {
            let names: Vec<_> = Self::built_in().collect();
            bail!(
                "there is no recipe \"{}\"; built in are {}, and a file of your own ends with .toml",
                given.escape_debug(),
                names.join(" and ")
            );
        }
        // The name becomes the name of the program, and of the directory with its logs.
        let Some(name) = stem(path) else {
            bail!(
                "{}: the file name of a recipe must not begin with a dot or contain control characters",
                given.escape_debug()
            );
        };
        let (text, here) = read(path).map_err(|error| {
            let names: Vec<_> = Self::built_in().collect();
            anyhow::anyhow!(
                "{given}: cannot read the recipe: {error}; give a file, or one of {}",
                names.join(", ")
            )
        })?;
        if text.len() as u64 > FILE_BYTES_MAX {
            bail!("{given}: the recipe is longer than {FILE_BYTES_MAX} bytes");
        }
        let recipe = Self::parse(&text).with_context(|| given.to_owned())?;
        Ok((name.to_owned(), Self { here, ..recipe }))
    }

    /// Reads a recipe from TOML. An error names the line and the problem.
    pub(crate) fn parse(text: &str) -> anyhow::Result<Self> {
        let recipe: Self = toml::from_str(text).map_err(|error| {
            let line = error.span().map(|span| 1 + text[..span.start].matches('\n').count());
            let position = line.map(|line| format!("line {line}: ")).unwrap_or_default();
            anyhow!("{position}{}", error.message().replace('\n', " "))
        })?;
        recipe.check().map(|()| recipe)
    }

    /// All patterns of log lines, with what they say.
    pub(crate) fn patterns(&self) -> Vec<(LineKind, Pattern)> {
        let events = &self.events;
        let all = [
            (LineKind::Ready, Some(&self.ready)),
            (LineKind::Identity, self.identity.as_ref()),
            (LineKind::Alive, events.alive.as_ref()),
            (LineKind::Suspect, events.suspect.as_ref()),
            (LineKind::Refute, events.refute.as_ref()),
            (LineKind::Dead, events.dead.as_ref()),
            (LineKind::Left, events.left.as_ref()),
            (LineKind::Value, events.value.as_ref()),
            (LineKind::Copy, events.copy.as_ref()),
        ];
        all.into_iter().filter_map(|(line_kind, pattern)| Some((line_kind, pattern?.clone()))).collect()
    }

    /// The key of the pattern for this meaning.
    pub(crate) const fn key(&self, line_kind: LineKind) -> &'static str {
        match line_kind {
            // Outside of runs, only the view reports joins if there is one.
            LineKind::Alive if self.view.is_some() => "view.alive",
            line_kind => line_kind.key(),
        }
    }

    /// Questions about the program that the recipe leaves open, and that no log answers.
    pub fn open_questions(&self) -> Vec<&'static str> {
        let mut questions = Vec::new();
        if self.steady_after.is_none() {
            questions.push(
                "steady_after is missing: after which time has all periodic traffic of a node begun? Runs measure after it",
            );
        }
        if self.fixed_detector.is_none() && self.events.dead.is_some() {
            questions.push(
                "fixed_detector is missing: set it to true if the failure detector has fixed timeouts, and to false if it learns \
                 from heartbeats",
            );
        }
        questions
    }

    /// Whether a node reports its members.
    pub(crate) const fn names_members(&self) -> bool {
        self.events.alive.is_some() || self.view.is_some()
    }

    /// Whether a node connects to random members that the scenario gives it. Otherwise it finds its peers through a seed node.
    pub fn dials_random_members(&self) -> bool {
        self.join.mentions("peer_ips")
    }

    /// Asks the program for its version. Returns `None` if the recipe has no command for that.
    ///
    /// # Errors
    /// If the program is not installed.
    pub fn query_version(&self) -> Result<Option<String>, Error> {
        let Some(command) = &self.version else { return Ok(None) };
        let output = shell(command, Path::new("."), &[]).output();
        let output = output.with_context(|| format!("cannot run \"{command}\"")).map_err(Error::bad_input)?;
        debug!(command, %output.status, "asked the program for its version");
        if output.status.success() {
            let printed = String::from_utf8_lossy(&output.stdout);
            let number = Regex::new(r"\d+\.\d+\S*").expect("it is valid");
            return Ok(number.find(&printed).map(|number| number.as_str().to_owned()));
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        let fix = self.install.as_ref().map(|install| format!("; install the program with: {install}"));
        Err(Error::BadInput(format!("\"{command}\" fails: {}{}", errors.trim(), fix.unwrap_or_default())))
    }

    fn check(&self) -> anyhow::Result<()> {
        let EventPatterns { alive, suspect, refute: _, dead, left, value, copy } = &self.events;
        let naming = [
            ("identity", &self.identity),
            ("events.alive", alive),
            ("events.suspect", suspect),
            ("events.dead", dead),
            ("events.left", left),
            ("events.value", value),
            ("events.copy", copy),
        ];
        let view = self.view.as_ref().map(|view| ("view.alive", &view.alive));
        let naming = naming.into_iter().filter_map(|(key, pattern)| Some((key, pattern.as_ref()?)));
        if let Some((key, _)) = naming.chain(view).find(|(_, pattern)| !pattern.names_something()) {
            bail!("{key} needs a group, such as (\\S+), that matches the name");
        }
        if let Some(name) = self.files.keys().find(|name| !is_plain_file_name(name)) {
            bail!(
                "files: \"{}\" is not a plain file name, but all files are in the directory of the node",
                name.escape_debug()
            );
        }
        let everywhere =
            ["name", "ip", "seed_name", "seed_ip", "peer_ips", "ips", "index", "nodes", "dir", "here"];
        let leave = match &self.leave {
            Some(Leave::Command(command)) => Some(command),
            _ => None,
        };
        let commands = [("start", Some(&self.start)), ("join", Some(&self.join)), ("leave", leave)];
        let then = self.then.iter().map(|command| ("then", Some(command)));
        let ask = self.view.as_ref().map(|view| ("view.ask", Some(&view.ask)));
        for (key, command) in commands.into_iter().chain(then).chain(ask) {
            if let Some(command) = command {
                command.check(&everywhere).context(key)?;
            }
        }
        let Some(write) = &self.write else { return Ok(()) };
        let names: Vec<_> = everywhere.into_iter().chain(["value", "payload"]).collect();
        write.check(&names).context("write")?;
        if !write.mentions("value") {
            bail!("write needs {{value}}, the name by which nodes log the write");
        }
        Ok(())
    }
}

/// The text of a recipe file, and its directory. Reads at most one byte more than allowed.
fn read(path: &Path) -> io::Result<(String, String)> {
    let mut text = String::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_string(&mut text)?;
    let path = std::path::absolute(path)?;
    Ok((text, path.parent().unwrap_or(&path).display().to_string()))
}

fn is_plain_file_name(name: &str) -> bool {
    let mut parts = Path::new(name).components();
    matches!((parts.next(), parts.next()), (Some(Component::Normal(part)), None) if part == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_recipes_are_valid() {
        for name in Recipe::built_in() {
            assert!(Recipe::load(name).is_ok_and(|(found, _)| found == name), "{name}");
        }
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        let problem = |text: &str| format!("{:#}", Recipe::parse(text).expect_err("a mistake"));
        let valid = "start = 'a {name}'\nready = 'up'\n";
        assert!(Recipe::parse(valid).is_ok());
        let unknown = problem(&format!("{valid}redy = 'up'\n"));
        assert!(unknown.starts_with("line 3: unknown field `redy`"), "{unknown}");
        let pattern = problem("start = 'a'\nready = '(up'\n");
        assert!(pattern.contains("line 2") && pattern.contains("without closing"), "{pattern}");
        let group = problem(&format!("{valid}[events]\ndead = 'gone'\n"));
        assert_eq!(group, "events.dead needs a group, such as (\\S+), that matches the name");
        let placeholder = problem("start = 'a {nmae}'\nready = 'up'\n");
        assert!(placeholder.starts_with("start: there is no {nmae}"), "{placeholder}");
        assert!(problem(&format!("{valid}write = 'put'\n")).contains("{value}"));
        assert!(problem("ready = 'up'").contains("missing field `start`"));
    }

    #[test]
    fn files_are_in_the_directory_of_the_node() {
        let recipe =
            |name: &str| Recipe::parse(&format!("start = 'a'\nready = 'up'\n[files]\n'{name}' = ''\n"));
        assert!([".conf", "my conf", "a..b"].into_iter().all(|name| recipe(name).is_ok()));
        for name in ["", ".", "..", "../a", "/tmp/a", "a/b", "a/", "./a"] {
            assert!(
                recipe(name).is_err_and(|problem| problem.to_string().contains("plain file name")),
                "{name}"
            );
        }
    }

    #[test]
    fn a_recipe_is_never_named_like_a_parent_directory() {
        let home = tempfile::tempdir().expect("a temporary directory");
        for name in [".toml", "..toml", "...toml", ".a.toml", "a\u{1b}.toml", "a\nb.toml"] {
            let path = home.path().join(name);
            std::fs::write(&path, "start = 'a'\nready = 'up'\n").expect("writable");
            let problem =
                Recipe::load(path.to_str().expect("text")).expect_err("the name is refused").to_string();
            assert!(problem.contains("must not begin with a dot"), "{problem}");
        }
    }

    /// Redis sends most bytes at short node timeouts, so another one than its default of 15 s would mislead.
    #[test]
    fn redis_runs_with_its_default_node_timeout() {
        let (_, redis) = Recipe::load("redis-cluster").expect("built in");
        let start = format!("{:?}", redis.start);
        assert!(start.contains("redis-server") && !start.contains("timeout"), "{start}");
    }

    /// Lines of Serf 0.9.4, Redis 7.0.15 and Cassandra 5.0.9.
    #[test]
    fn patterns_match_lines_of_the_real_programs() {
        let (_, serf) = Recipe::load("serf").expect("built in");
        let found = |pattern: &Option<Pattern>, line: &'static str| {
            pattern.as_ref().and_then(|pattern| pattern.find(line))
        };
        let line = "2026/12/20 12:00:00 [INFO] serf: EventMemberFailed: n7 10.77.0.8";
        assert_eq!(found(&serf.events.dead, line), Some("n7"));
        assert_eq!(found(&serf.events.alive, line), None);
        let (_, redis) = Recipe::load("redis-cluster").expect("built in");
        let id = "0123456789abcdef0123456789abcdef01234567";
        let line = "12:M 20 Dec 2026 12:00:00.000 * Node configuration loaded, I'm 0123456789abcdef0123456789abcdef01234567";
        assert_eq!(found(&redis.identity, line), Some(id));
        let view = redis.view.expect("it does not log who joins");
        let nodes = "0123456789abcdef0123456789abcdef01234567 10.77.0.1:6379@16379 myself,master - 0 0 1 connected 0\n\
                     ffff456789abcdef0123456789abcdef01234567 10.77.0.2:6379@16379 master - 0 1 2 disconnected 1\n\
                     eeee456789abcdef0123456789abcdef01234567 10.77.0.3:6379@16379 master,fail - 1 1 3 connected 2\n";
        assert_eq!(view.alive.find_all(nodes).collect::<Vec<_>>(), ["10.77.0.1"]);
        let (_, cassandra) = Recipe::load("cassandra").expect("built in");
        let line = "INFO InetAddress /10.77.0.12:7000 is now DOWN";
        assert_eq!(
            [&cassandra.events.dead, &cassandra.events.alive].map(|event| found(event, line)),
            [Some("10.77.0.12"), None]
        );
    }
}
