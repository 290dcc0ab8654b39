//! Recipes describe how to start a program and parse its log.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io,
    path::{Component, Path},
};

use regex_lite::Regex;
use rumormill_coordinator::stem;
use rumormill_protocol::{Error, secret::redact_value};
use rumormill_scenario::Case;
use rumormill_text::MAX_CONFIG_BYTES;
use serde::{Deserialize, Deserializer};
use tracing::debug;

use crate::{
    leave::LeaveMethod,
    line_kind::LineKind,
    pattern::Pattern,
    process::shell,
    steady_after::SteadyAfter,
    template::{Template, is_plain_word},
};

/// The file extension of a recipe.
pub(crate) const RECIPE_SUFFIX: &str = ".toml";

/// The recipes that come with rumormill.
const BUILT_IN: [(&str, &str); 7] = [
    ("rumormill-node", include_str!("../recipes/rumormill-node.toml")),
    ("serf", include_str!("../recipes/serf.toml")),
    ("nomad", include_str!("../recipes/nomad.toml")),
    ("alertmanager", include_str!("../recipes/alertmanager.toml")),
    ("redis-cluster", include_str!("../recipes/redis-cluster.toml")),
    ("cassandra", include_str!("../recipes/cassandra.toml")),
    ("chitchat", include_str!("../recipes/chitchat.toml")),
];

/// Describes how a program runs as a node. `docs/reference/recipes.md` explains the format.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recipe {
    /// A command that prints the program's version. The first dotted number in its output is reported.
    pub version: Option<String>,
    /// An install command to suggest if `version` fails.
    pub install: Option<String>,
    /// The command that starts a node in the foreground.
    pub start: Template,
    /// Arguments appended to `start` for nodes that have a seed.
    #[serde(default)]
    pub join: Template,
    /// Environment variables.
    #[serde(default)]
    pub env: BTreeMap<String, Template>,
    /// Files to create in each node's directory, by name.
    #[serde(default)]
    pub files: BTreeMap<String, Template>,
    /// The line that a node logs when it accepts connections.
    pub ready: Pattern,
    /// Captures the ID that a node has chosen for itself.
    pub identity: Option<Pattern>,
    /// Commands to run once the node is ready.
    #[serde(default)]
    pub then: Vec<Template>,
    /// The settings that templates use as `{node.NAME}`, with their defaults.
    #[serde(default, deserialize_with = "settings")]
    pub(crate) node: BTreeMap<String, String>,
    /// Whether the program is a key-value store.
    #[serde(default)]
    pub keeps_state: bool,
    /// The command that writes a value.
    pub write: Option<Template>,
    /// Maximum size of a write in bytes, including the write ID.
    pub write_bytes_max: Option<usize>,
    /// How a node leaves the cluster.
    pub leave: Option<LeaveMethod>,
    /// Time until all of a node's periodic traffic has started. The warm-up lasts at least this long.
    pub steady_after: Option<SteadyAfter>,
    /// Whether the failure detector has fixed timeouts. If not, a fault soon after boot triggers a warning,
    /// because adaptive detectors such as phi accrual speed up over time.
    pub fixed_detector: Option<bool>,
    /// Settings that differ from the program's defaults, each with its reason. The result lists them.
    #[serde(default)]
    pub changes: Vec<String>,
    /// Patterns for the lines in which a node logs events.
    #[serde(default)]
    pub events: EventPatterns,
    /// How to query the member list if the program doesn't log joins.
    pub view: Option<MemberQuery>,
    /// The directory containing the recipe, available as `{here}`.
    #[serde(skip)]
    pub(crate) here: String,
}

/// Patterns for logged events. The first capture group identifies the member or value.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventPatterns {
    /// The line that a node logs when it considers a member alive.
    pub alive: Option<Pattern>,
    /// The line that a node logs when it suspects a member.
    pub suspect: Option<Pattern>,
    /// The line that a node logs when it refutes a suspicion, after which all suspecting nodes consider it
    /// alive. If this is set, a suspicion of a running node counts only if the node then refutes it or is
    /// declared dead.
    pub refute: Option<Pattern>,
    /// The line that a node logs when it declares a member dead.
    pub dead: Option<Pattern>,
    /// The line that a node logs when it learns that a member left.
    pub left: Option<Pattern>,
    /// The line that a node logs when it writes or receives a value.
    pub value: Option<Pattern>,
}

/// How to ask a program for its members.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MemberQuery {
    /// The command that lists the members.
    pub ask: Template,
    /// Matches each live member in the output. The first capture group identifies it.
    pub alive: Pattern,
}

impl Recipe {
    /// The names of the built-in recipes.
    pub fn built_in() -> impl Iterator<Item = &'static str> {
        BUILT_IN.iter().map(|(name, _)| *name)
    }

    /// Loads a built-in recipe or a `.toml` file, and returns it with the program's name.
    ///
    /// # Errors
    /// Fails if the recipe doesn't exist or is invalid.
    pub fn load(given: &str) -> Result<(String, Self), Error> {
        let path = Path::new(given);
        for (name, text) in BUILT_IN {
            if given.strip_suffix(RECIPE_SUFFIX).unwrap_or(given) == name {
                return Self::parse(text).map(|recipe| (name.to_owned(), recipe));
            }
        }

        if !given.ends_with(RECIPE_SUFFIX) {
            let names: Vec<_> = Self::built_in().collect();
            return Err(Error::input(format!("unknown recipe `{}`", given.escape_debug()))
                .hint(format!("expected a .toml file or one of {}", names.join(", "))));
        }

        // The stem names both the program and its log directory, so it must be a safe path component.
        let Some(name) = stem(path) else {
            return Err(Error::input(format!("invalid recipe file name `{}`", given.escape_debug()))
                .hint("the name must not begin with a dot or contain control characters"));
        };

        let (file, here) = open(path).map_err(|error| {
            let names: Vec<_> = Self::built_in().collect();
            Error::input(format!("cannot read recipe `{given}`: {error}"))
                .hint(format!("expected a .toml file or one of {}", names.join(", ")))
        })?;

        let recipe = rumormill_text::read(file, MAX_CONFIG_BYTES).and_then(|text| Self::parse(&text));
        let recipe = recipe.map_err(|error| error.context(given))?;
        Ok((name.to_owned(), Self { here, ..recipe }))
    }

    /// Parses and validates a recipe.
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        let recipe: Self = toml::from_str(text).map_err(|error| {
            let line = error.span().map(|span| 1 + text[..span.start].matches('\n').count());
            let position = line.map(|line| format!("line {line}: ")).unwrap_or_default();
            Error::input(position + &error.message().replace('\n', " "))
        })?;

        recipe.check().map(|()| recipe)
    }

    /// Replaces the default settings with the scenario's.
    pub(crate) fn configure(&mut self, case: &Case) -> Result<(), Error> {
        for (name, value) in &mut self.node {
            let explicit = case.node.explicit_text(name);
            if case.groups.iter().any(|group| group.node.explicit_text(name) != explicit) {
                return Err(Error::input(format!("`group.node.{name}` is not supported by programs"))
                    .hint(format!("set `node.{name}` instead")));
            }
            if let Some(explicit) = explicit {
                *value = explicit;
            }
        }
        self.check_settings()
    }

    /// Whether the program chooses the counters in its write IDs, because it isn't given any.
    pub(crate) fn numbers_writes(&self) -> bool {
        self.write.as_ref().is_some_and(|write| !write.mentions("value"))
    }

    /// Returns every log pattern with the kind of line that it matches.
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
        ];
        all.into_iter().filter_map(|(line_kind, pattern)| Some((line_kind, pattern?.clone()))).collect()
    }

    /// Returns the recipe key that matches this kind of line.
    pub(crate) const fn key(&self, line_kind: LineKind) -> &'static str {
        match line_kind {
            // In `rumormill check`, joins come from the member query if there is one.
            LineKind::Alive if self.view.is_some() => "view.alive",
            line_kind => line_kind.key(),
        }
    }

    /// Returns warnings about recommended keys that are missing.
    pub fn warnings(&self) -> Vec<&'static str> {
        let mut warnings = Vec::new();
        if self.steady_after.is_none() {
            warnings.push(
                "`steady_after` is missing: set it to the time by which all periodic traffic has \
                 started, so that measurement begins afterward",
            );
        }
        if self.fixed_detector.is_none() && self.events.dead.is_some() {
            warnings.push(
                "`fixed_detector` is missing: set it to true if the failure detector has fixed \
                 timeouts, or to false if it adapts to heartbeats",
            );
        }
        warnings
    }

    /// Whether a node reports its members.
    pub(crate) const fn reports_members(&self) -> bool {
        self.events.alive.is_some() || self.view.is_some()
    }

    /// Runs the recipe's `version` command. Returns `None` if there is none or it prints no version.
    ///
    /// # Errors
    /// Fails if the command does, usually because the program isn't installed.
    pub fn query_version(&self) -> Result<Option<String>, Error> {
        let Some(command) = &self.version else { return Ok(None) };
        let output = shell(command, Path::new("."), &[]).output();
        let output = output.map_err(|error| Error::input(format!("cannot run `{command}`: {error}")))?;
        debug!(command, %output.status, "queried the program's version");

        if output.status.success() {
            let printed = String::from_utf8_lossy(&output.stdout);
            let number = Regex::new(r"\d+\.\d+\S*").expect("regex should be valid");
            return Ok(number.find(&printed).map(|number| number.as_str().to_owned()));
        }

        let errors = String::from_utf8_lossy(&output.stderr);
        let fix = self.install.as_ref().map(|install| format!("install the program with `{install}`"));
        // Quoting a whole script would bury its message.
        let quoted = if command.trim().contains('\n') { "version" } else { command };
        Err(Error::input(format!("`{quoted}` failed: {}", errors.trim())).with_hints(fix))
    }

    fn check(&self) -> Result<(), Error> {
        let EventPatterns { alive, suspect, refute: _, dead, left, value } = &self.events;
        let capturing = [
            ("identity", &self.identity),
            ("events.alive", alive),
            ("events.suspect", suspect),
            ("events.dead", dead),
            ("events.left", left),
            ("events.value", value),
        ];
        let view = self.view.as_ref().map(|view| ("view.alive", &view.alive));
        let capturing = capturing.into_iter().filter_map(|(key, pattern)| Some((key, pattern.as_ref()?)));
        if let Some((key, _)) = capturing.chain(view).find(|(_, pattern)| !pattern.has_capture_group()) {
            return Err(Error::input(format!("`{key}` has no capture group"))
                .hint("capture the name with a group such as `(\\S+)`"));
        }

        if let Some(name) = self.files.keys().find(|name| !is_plain_file_name(name)) {
            return Err(Error::input(format!("invalid name `{}` in `files`", name.escape_debug()))
                .hint("expected a plain file name without a directory"));
        }

        let placeholders = ["name", "ip", "seed_name", "seed_ip", "ips", "index", "nodes", "dir", "here"];
        for (key, command) in self.commands() {
            command.check(&placeholders).map_err(|error| error.context(key))?;
        }
        self.check_settings()?;

        if let Some(write) = &self.write {
            write
                .check(&[&placeholders[..], &["key", "value", "payload"]].concat())
                .map_err(|error| error.context("write"))?;
        }
        if self.keeps_state
            && (value.is_none() || self.write.as_ref().is_none_or(|write| !write.mentions("key")))
        {
            return Err(Error::input(
                "`keeps_state` requires `events.value`, and a `write` that uses `{key}`",
            ));
        }
        if self.numbers_writes() && !self.keeps_state {
            return Err(Error::input("`write` does not use `{value}`")
                .hint("pass `{value}` to the program so that nodes can log the write by name"));
        }
        Ok(())
    }

    /// Every command but `write`, with its key.
    fn commands(&self) -> Vec<(&'static str, &Template)> {
        let mut commands = vec![("start", &self.start), ("join", &self.join)];
        if let Some(LeaveMethod::Command(command)) = &self.leave {
            commands.push(("leave", command));
        }
        commands.extend(self.then.iter().map(|command| ("then", command)));
        commands.extend(self.view.iter().map(|view| ("view.ask", &view.ask)));
        commands
    }

    /// Scenarios are untrusted, and their values end up in shell commands.
    fn check_settings(&self) -> Result<(), Error> {
        let commands = self.commands().into_iter().map(|(_, command)| command);
        let templates = commands.chain(&self.write).chain(self.env.values()).chain(self.files.values());
        let mut used: BTreeSet<_> =
            templates.flat_map(Template::names).filter_map(|name| name.strip_prefix("node.")).collect();

        for (name, value) in &self.node {
            if !used.remove(name.as_str()) {
                return Err(Error::input(format!("`node.{name}` is never used"))
                    .hint(format!("pass `{{node.{name}}}` to the program")));
            }
            if !is_plain_word(value) {
                let value = redact_value(name, value);
                return Err(Error::input(format!(
                    "`node.{name}` is {value:?}, which is not safe to pass to a program"
                ))
                .hint("a value must match [A-Za-z0-9][A-Za-z0-9._-]*"));
            }
        }
        if let Some(name) = used.first() {
            return Err(Error::input(format!("`{{node.{name}}}` has no default"))
                .hint(format!("add `{name}` to the recipe's `[node]` table")));
        }
        Ok(())
    }
}

/// Reads a table of any values as text.
fn settings<'de, D: Deserializer<'de>>(input: D) -> Result<BTreeMap<String, String>, D::Error> {
    let text = |value: toml::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Ok(toml::Table::deserialize(input)?.into_iter().map(|(name, value)| (name, text(value))).collect())
}

/// Returns a recipe's file and directory.
fn open(path: &Path) -> io::Result<(File, String)> {
    let file = File::open(path)?;
    let path = std::path::absolute(path)?;
    Ok((file, path.parent().unwrap_or(&path).display().to_string()))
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
    fn errors_name_the_line_or_key() {
        let problem =
            |text: &str| format!("{:#}", Recipe::parse(text).expect_err("input should be rejected"));
        let valid = "start = 'a {name}'\nready = 'up'\n";
        assert!(Recipe::parse(valid).is_ok());

        let unknown = problem(&format!("{valid}redy = 'up'\n"));
        assert!(unknown.starts_with("line 3:"), "{unknown}");
        assert!(unknown.contains("`redy`"), "{unknown}");

        let pattern = problem("start = 'a'\nready = '(up'\n");
        assert!(pattern.starts_with("line 2:"), "{pattern}");
        assert!(pattern.contains("`(up`"), "{pattern}");

        let group = problem(&format!("{valid}[events]\ndead = 'gone'\n"));
        assert!(group.starts_with("`events.dead`"), "{group}");

        let placeholder = problem("start = 'a {nmae}'\nready = 'up'\n");
        assert!(placeholder.starts_with("start:"), "{placeholder}");
        assert!(placeholder.contains("{nmae}"), "{placeholder}");

        assert!(problem(&format!("{valid}write = 'put'\n")).contains("{value}"));
        assert!(problem(&format!("{valid}keeps_state = true\nwrite = 'put {{value}}'")).contains("{key}"));
        assert!(problem(&format!("{valid}node.speed = 3")).contains("never used"));
        assert!(problem(&format!("{valid}files.conf = '{{node.speed}}'")).contains("no default"));
        assert!(problem("ready = 'up'").contains("`start`"));
    }

    #[test]
    fn files_are_in_the_directory_of_the_node() {
        let recipe =
            |name: &str| Recipe::parse(&format!("start = 'a'\nready = 'up'\n[files]\n'{name}' = ''\n"));
        assert!([".conf", "my conf", "a..b"].into_iter().all(|name| recipe(name).is_ok()));
        for name in ["", ".", "..", "../a", "/tmp/a", "a/b", "a/", "./a"] {
            assert!(recipe(name).is_err_and(|problem| problem.to_string().contains("`files`")), "{name}");
        }
    }

    #[test]
    fn recipe_names_cannot_traverse_paths() {
        let work_dir = tempfile::tempdir().expect("a temporary directory");
        let valid = "start = 'a'\nready = 'up'\n";
        let path = work_dir.path().join("a.toml");
        std::fs::write(&path, valid).expect("writable");
        Recipe::load(path.to_str().expect("path should be UTF-8")).expect("only the name differs below");

        for name in [".toml", "..toml", "...toml", ".a.toml", "a\u{1b}.toml", "a\nb.toml"] {
            let path = work_dir.path().join(name);
            std::fs::write(&path, valid).expect("writable");
            let problem = Recipe::load(path.to_str().expect("path should be UTF-8"))
                .expect_err("the name is rejected")
                .to_string();
            assert!(problem.contains(&name.escape_debug().to_string()), "{problem}");
        }
    }

    /// A short node timeout inflates Redis's traffic, so anything but the default of 15 s would mislead.
    #[test]
    fn redis_runs_with_its_default_node_timeout() {
        let (_, redis) = Recipe::load("redis-cluster").expect("built in");
        let start = format!("{:?}", redis.start);
        assert!(start.contains("redis-server"), "{start}");
        assert!(!start.contains("timeout"), "{start}");
    }

    /// Log lines from Serf 0.9.4, Redis 7.0.15 and Cassandra 5.0.9.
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
        let line = "12:M 20 Dec 2026 12:00:00.000 * Node configuration loaded, I'm \
            0123456789abcdef0123456789abcdef01234567";
        assert_eq!(found(&redis.identity, line), Some(id));
        let view = redis.view.expect("recipe should have a member query");
        let nodes = "0123456789abcdef0123456789abcdef01234567 10.77.0.1:6379@16379 \
                     myself,master - 0 0 1 connected 0\n\
                     ffff456789abcdef0123456789abcdef01234567 10.77.0.2:6379@16379 \
                     master - 0 1 2 disconnected 1\n\
                     eeee456789abcdef0123456789abcdef01234567 10.77.0.3:6379@16379 \
                     master,fail - 1 1 3 connected 2\n";
        assert_eq!(view.alive.find_all(nodes).collect::<Vec<_>>(), ["10.77.0.1"]);

        let (_, cassandra) = Recipe::load("cassandra").expect("built in");
        let line = "INFO InetAddress /10.77.0.12:7000 is now DOWN";
        assert_eq!(
            [&cassandra.events.dead, &cassandra.events.alive].map(|event| found(event, line)),
            [Some("10.77.0.12"), None]
        );
    }
}
