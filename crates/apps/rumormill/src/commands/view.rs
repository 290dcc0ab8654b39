//! The command `view`: a page that shows a cluster, and simulates it after each click.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        mpsc::{self, Receiver, SyncSender},
    },
    thread,
    time::Duration,
};

use axum::{
    Json, Router, extract,
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::{MethodRouter, get, post},
};
use clap::Args;
use humantime::format_duration;
use rumormill_harness::{Error, Interrupted, Progress, Registry};
use rumormill_metrics::RunResult;
use rumormill_protocol::LIBRARY;
use rumormill_report::PAGE;
use rumormill_scenario::ScenarioBuilder;
use rumormill_sweep::files::{
    logs, read_text,
    result::{self, RESULT, SCENARIO},
};
use rumormill_web::{Page, Part, outline, simulate, story};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    exit_code::DONE,
    options::apply_file,
    replay,
    server::{Lines, Server},
    terminal::{interruption, output},
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill view
  rumormill view crash.toml
  rumormill view runs/20260101T120000Z-crash
  rumormill view runs/20260101T120000Z-crash --at 25s --node 10

The page simulates the scenario, and again after each change. It shows real nodes if the run was measured with --watch.
Only this machine reaches the page. Ctrl-C ends it.";

#[derive(Debug, Args)]
pub(crate) struct ViewArgs {
    /// Directory of a run, or a scenario file [default: an example]
    #[arg(value_name = "DIR|SCENARIO.toml")]
    pub(crate) path: Option<PathBuf>,
    /// Built-in scenario, such as writes, crash or join
    #[arg(long, value_name = "NAME", conflicts_with = "path")]
    pub(crate) preset: Option<String>,
    /// Command that starts your library as all nodes, such as "python3 gossip.py"
    #[arg(long, value_name = "COMMAND")]
    pub(crate) library: Option<String>,
    /// Stops the page at this time of the measured phase, such as 25s
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) at: Option<Duration>,
    /// Selects this node
    #[arg(long, value_name = "NUMBER")]
    pub(crate) node: Option<u32>,
    /// Port of the page [default: any free port]
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    pub(crate) port: u16,
}

/// Simulations at the same time. A page that compares two protocols has two.
const SIMULATIONS_MAX: usize = 4;

/// Requests that wait for other simulations to end.
const WAITING_MAX: usize = 16;

/// Serves the page until the process ends.
pub(crate) fn run(args: &ViewArgs, registry: &Registry) -> Result<u8, Error> {
    interruption::end_on_signal()?;
    let (ask, asked_for) = mpsc::sync_channel(WAITING_MAX);
    let routes = routes(args, registry, ask)?;
    let server = Server::open(args.port, routes)?;
    output::print(&format!("The page is {} until you press Ctrl-C.\n", server.url))?;
    server.show();
    let asked_for = Mutex::new(asked_for);
    thread::scope(|scope| {
        for _ in 0..SIMULATIONS_MAX {
            scope.spawn(|| answer_all(&asked_for, registry));
        }
    });
    Ok(DONE)
}

/// A request of a page.
struct Asked {
    wish: Wish,
    scenario: String,
    lines: Lines,
}

#[derive(Clone, Copy)]
enum Wish {
    /// The values for the controls. Nothing is simulated.
    Outline,
    Simulate,
    /// The story of the node with this number.
    Story(u32),
}

/// The node of a story, as the page names it.
#[derive(Deserialize)]
struct Chosen {
    scenario: String,
    node: u32,
}

/// Answers one request after the other. The server has the sender, so this does not end.
fn answer_all(asked_for: &Mutex<Receiver<Asked>>, registry: &Registry) {
    loop {
        let next = asked_for.lock().expect("no thread panics while it waits").recv();
        let Ok(Asked { wish, scenario, mut lines }) = next else { return };
        let answer = match wish {
            Wish::Outline => outline(&scenario, registry).map(|outline| json!({"outline": outline})),
            Wish::Simulate => simulate(&scenario, registry, &mut lines).map(|finished| json!(finished)),
            Wish::Story(node) => {
                // The page shows the story before its causes are tested.
                let mut told = story(&scenario, node, false, registry, &mut lines);
                if let Ok(first) = &told
                    && !first.is_tested
                    && lines.send(&json!({"story": first})).is_ok()
                {
                    told = story(&scenario, node, true, registry, &mut lines);
                }
                told.map(|told| json!({"story": told}))
            }
        };
        // The page can have closed.
        let _ = lines.send(&answer.unwrap_or_else(|problem| json!({"problem": problem})));
    }
}

impl Page for Lines {
    fn show(&mut self, part: Part) {
        // The simulation ends if the page has closed.
        let _ = self.send(&part);
    }

    fn is_gone(&self) -> bool {
        self.is_closed()
    }
}

/// A story needs no progress. Its simulation ends if the page has closed.
impl Progress for Lines {
    fn interrupted(&self) -> bool {
        self.is_closed()
    }

    fn interruption(&self) -> Interrupted {
        let lines = self.clone();
        Arc::new(move || lines.is_closed())
    }
}

/// Passes the scenarios of a page on.
fn asks(wish: Wish, ask: SyncSender<Asked>) -> MethodRouter {
    post(async move |scenario: String| pass_on(&ask, wish, scenario))
}

/// Passes a request on, unless too many wait.
fn pass_on(ask: &SyncSender<Asked>, wish: Wish, scenario: String) -> Response {
    let (lines, answer) = Lines::answer();
    match ask.try_send(Asked { wish, scenario, lines }) {
        Ok(()) => answer,
        Err(_) => {
            (StatusCode::SERVICE_UNAVAILABLE, "too many simulations wait: close other pages").into_response()
        }
    }
}

fn routes(args: &ViewArgs, registry: &Registry, ask: SyncSender<Asked>) -> Result<Router, Error> {
    let (mut start, kept) = match (&args.path, &args.preset) {
        (None, None) if args.library.is_some() => {
            let mut builder = registry.builder();
            builder.set(&format!("protocol={LIBRARY}"))?;
            (json!({"scenario": simulated(builder, registry)?}), None)
        }
        (None, None) => (json!({}), None),
        (None, Some(preset)) => {
            let mut builder = registry.builder();
            builder.lay_preset(preset)?;
            if args.library.is_some() {
                builder.set(&format!("protocol={LIBRARY}"))?;
            }
            (json!({"scenario": simulated(builder, registry)?}), None)
        }
        (Some(path), _) if path.is_dir() => open_result(path, registry)?,
        (Some(path), _) => {
            let mut builder = registry.builder();
            apply_file(&mut builder, path)?;
            (json!({"scenario": simulated(builder, registry)?}), None)
        }
    };
    if args.at.is_some() || args.node.is_some() {
        let shown = match &kept {
            Some(kept) => read_text(&kept.directory.join(SCENARIO)).map_err(Error::BadInput)?,
            None => start["scenario"].as_str().unwrap_or_default().to_owned(),
        };
        check_view(args, &shown, registry)?;
    }
    if let Some(at) = args.at {
        start["at_ms"] = json!(at.as_secs_f64() * 1e3);
    }
    if let Some(node) = args.node {
        start["node"] = json!(node);
    }
    let tell = ask.clone();
    let routes = Router::new()
        .route("/start.json", get(async move || Json(start)))
        .route("/outline", asks(Wish::Outline, ask.clone()))
        .route("/simulate", asks(Wish::Simulate, ask))
        .route(
            "/story",
            post(async move |Json(Chosen { scenario, node })| pass_on(&tell, Wish::Story(node), scenario)),
        );
    Ok(match kept {
        Some(kept) => routes.route(
            "/runs/{name}",
            get(async move |extract::Path(name): extract::Path<String>| kept.send(name)),
        ),
        None => routes,
    })
}

/// Checks that a run with this scenario has the time and the node of `--at` and `--node`.
fn check_view(args: &ViewArgs, scenario: &str, registry: &Registry) -> Result<(), Error> {
    if args.path.is_none() && args.preset.is_none() {
        let problem = "--at and --node need the directory of a run, a scenario file or a preset";
        return Err(Error::BadInput(problem.to_owned()));
    }
    let mut builder = registry.builder();
    builder.overlay(scenario)?;
    let scenario = builder.finish()?;
    let end = scenario.phases.measure + scenario.phases.cool_down;
    if let Some(at) = args.at.filter(|at| *at > end) {
        let [at, end] = [at, end].map(format_duration);
        return Err(Error::BadInput(format!("--at {at}: the run ends after {end} at the latest")));
    }
    let last = scenario.nodes_ever() - 1;
    match args.node.filter(|node| *node as usize > last) {
        Some(node) => Err(Error::BadInput(format!("--node {node}: the nodes have the numbers 0 to {last}"))),
        None => Ok(()),
    }
}

/// The text of a scenario that runs in virtual time.
fn simulated(mut builder: ScenarioBuilder, registry: &Registry) -> Result<String, Error> {
    builder.set("on=sim")?;
    let text = builder.series()?.to_toml();
    outline(&text, registry).map_err(Error::BadInput)?;
    Ok(text)
}

/// The first view of a result, and the result if it has the changes of its nodes.
fn open_result(directory: &Path, registry: &Registry) -> Result<(Value, Option<KeptResult>), Error> {
    let path = directory.join(RESULT);
    let result = result::read(&path).map_err(|problem| {
        Error::BadInput(format!("{}: {problem}; give the directory of one run", path.display()))
    })?;
    let mut runs = Vec::new();
    for variant in &result.variants {
        if logs::changes(directory, &variant.name).is_some() {
            runs.push(variant.name.clone());
        }
    }
    if !runs.is_empty() {
        return Ok((json!({"runs": runs}), Some(KeptResult { directory: directory.to_owned(), result })));
    }
    let again = |problem: Error| {
        Error::BadInput(format!(
            "{} has no changes of its nodes, and cannot be simulated: {problem}. Measure it again with --watch",
            directory.display()
        ))
    };
    let (scenario, against) = compared(&directory.join(SCENARIO), &result, registry).map_err(again)?;
    if !result.backend.has_virtual_time() {
        output::complain(
            "the page simulates this scenario; to see the real nodes, measure them again with --watch",
        );
    }
    Ok((json!({"scenario": scenario, "against": against}), None))
}

/// The scenario of the first variant, and how the second one differs.
fn compared(path: &Path, result: &RunResult, registry: &Registry) -> Result<(String, String), Error> {
    let mut builder = registry.builder();
    builder.overlay(&read_text(path).map_err(Error::BadInput)?)?;
    let mut other = String::new();
    if let [first, second, ..] = &result.variants[..] {
        if let Some(own) = replay::own_setting(result, first) {
            builder.set(&own)?;
        }
        other = match replay::own_setting(result, second) {
            Some(setting) if setting == format!("protocol={}", second.protocol) => second.protocol.clone(),
            setting => setting.unwrap_or_default(),
        };
    }
    Ok((simulated(builder, registry)?, other))
}

/// A result with the changes of its nodes.
#[derive(Clone)]
struct KeptResult {
    directory: PathBuf,
    result: RunResult,
}

impl KeptResult {
    /// Answers with the changes of a variant, and then with its result.
    fn send(mut self, name: String) -> Response {
        let (lines, answer) = Lines::answer();
        thread::spawn(move || {
            let changes = logs::changes(&self.directory, &name).and_then(|path| fs::read(path).ok());
            lines.send_bytes(&changes.unwrap_or_default())?;
            self.result.variants.retain(|variant| variant.name == name);
            let report = fs::read_to_string(self.directory.join(PAGE)).unwrap_or_default();
            lines.send(&json!({"result": self.result, "report": report}))
        });
        answer
    }
}
