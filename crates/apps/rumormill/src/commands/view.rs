//! The command `view`: a page that shows a cluster, and simulates it after each click.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{BufRead, BufReader, Read},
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
use rumormill_report::{Index, PAGE, exports};
use rumormill_scenario::ScenarioBuilder;
use rumormill_sweep::files::{
    logs, read_text_inside,
    result::{RESULT, SCENARIO},
};
use rumormill_web::{Page, Part, outline, simulate, story};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};

use crate::{
    exit_code::DONE,
    options::{ScenarioOptions, apply_file, new_builder, set_if_given, values},
    replay, results,
    server::{Lines, Server},
    terminal::{interruption, output},
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill view
  rumormill view --protocol consul --nodes 50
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
    /// Protocol of the nodes, or a product that uses it [default: rumormill]
    #[arg(long, value_name = "NAME", conflicts_with = "library")]
    pub(crate) protocol: Option<String>,
    /// Command that starts your library as all nodes, such as "python3 gossip.py"
    #[arg(long, value_name = "COMMAND")]
    pub(crate) library: Option<String>,
    #[command(flatten)]
    pub(crate) scenario: ScenarioOptions,
    /// Stops the page at this time of the measured phase, such as 25s
    #[arg(long, value_name = "TIME", value_parser = values::time)]
    pub(crate) at: Option<Duration>,
    /// Selects this node
    #[arg(long, value_name = "NUMBER", value_parser = values::node)]
    pub(crate) node: Option<u32>,
    /// Port of the page [default: any free port]
    #[arg(long, value_name = "PORT", default_value_t = 0, value_parser = values::port, hide_default_value = true)]
    pub(crate) port: u16,
}

/// Simulations at the same time. A page that compares two protocols has two.
const SIMULATIONS_MAX: usize = 4;

/// Requests that wait for other simulations to end.
const WAITING_MAX: usize = 16;

/// Serves the page until the process ends.
pub(crate) fn run(args: &ViewArgs, registry: &Registry) -> Result<u8, Error> {
    interruption::end_on_signal()?;
    let registry = &registry.with_values(args.scenario.read_values()?);
    let (queue, requests) = mpsc::sync_channel(WAITING_MAX);
    let routes = routes(args, registry, queue)?;
    let server = Server::open(args.port, routes)?;
    output::print(&format!("The page is {} until you press Ctrl-C.\n", server.url))?;
    server.show();
    let requests = Mutex::new(requests);
    thread::scope(|scope| {
        for _ in 0..SIMULATIONS_MAX {
            scope.spawn(|| answer_all(&requests, registry));
        }
    });
    Ok(DONE)
}

/// A request of a page.
struct PageRequest {
    question: Question,
    scenario: String,
    lines: Lines,
}

#[derive(Clone, Copy)]
enum Question {
    /// The values for the controls. Nothing is simulated.
    Outline,
    Simulate,
    /// The story of the node with this number.
    Story(u32),
}

/// The node of a story, as the page names it.
#[derive(Deserialize)]
struct StoryRequest {
    scenario: String,
    node: u32,
}

/// Answers one request after the other. The server has the sender, so this does not end.
fn answer_all(requests: &Mutex<Receiver<PageRequest>>, registry: &Registry) {
    loop {
        let next = requests.lock().expect("no thread panics while it waits").recv();
        let Ok(PageRequest { question, scenario, mut lines }) = next else { return };
        let answer = match question {
            Question::Outline => outline(&scenario, registry).map(|outline| json!({"outline": outline})),
            Question::Simulate => simulate(&scenario, registry, &mut lines).map(|finished| json!(finished)),
            Question::Story(node) => {
                // The page shows the story before its causes are tested.
                let mut outcome = story(&scenario, node, false, registry, &mut lines);
                if let Ok(first) = &outcome
                    && !first.is_tested
                    && lines.send(&json!({"story": first})).is_ok()
                {
                    outcome = story(&scenario, node, true, registry, &mut lines);
                }
                outcome.map(|story| json!({"story": story}))
            }
        };
        // Ignore the error, because the user may have closed the page.
        let _ = lines.send(&answer.unwrap_or_else(|error| json!({"problem": error.to_string()})));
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
fn enqueuing_route(question: Question, queue: SyncSender<PageRequest>) -> MethodRouter {
    post(async move |scenario: String| enqueue(&queue, question, scenario))
}

/// Passes a request on, unless too many wait.
fn enqueue(queue: &SyncSender<PageRequest>, question: Question, scenario: String) -> Response {
    let (lines, answer) = Lines::answer();
    match queue.try_send(PageRequest { question, scenario, lines }) {
        Ok(()) => answer,
        Err(_) => {
            (StatusCode::SERVICE_UNAVAILABLE, "too many simulations wait: close other pages").into_response()
        }
    }
}

fn routes(args: &ViewArgs, registry: &Registry, queue: SyncSender<PageRequest>) -> Result<Router, Error> {
    let (mut start, kept) = first_view(args, registry)?;
    if args.at.is_some() || args.node.is_some() {
        let shown = match &kept {
            Some(kept) => read_text_inside(&kept.directory, SCENARIO)
                .map_err(|error| Error::BadInput(error.to_string()))?,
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
    let story_queue = queue.clone();
    let routes = Router::new()
        .route("/start.json", get(async move || Json(start)))
        .route("/outline", enqueuing_route(Question::Outline, queue.clone()))
        .route("/simulate", enqueuing_route(Question::Simulate, queue))
        .route(
            "/story",
            post(async move |Json(StoryRequest { scenario, node })| {
                enqueue(&story_queue, Question::Story(node), scenario)
            }),
        );
    Ok(match kept {
        Some(kept) => routes.route(
            "/runs/{name}",
            get(async move |extract::Path(name): extract::Path<String>| kept.send(name)),
        ),
        None => routes,
    })
}

/// The content of `start.json`, and the result if it has the changes of its nodes.
fn first_view(args: &ViewArgs, registry: &Registry) -> Result<(Value, Option<KeptResult>), Error> {
    let has_changes = args.protocol.is_some() || !args.scenario.is_empty();
    let mut builder = new_builder(registry);
    match (&args.path, &args.preset) {
        (Some(path), _) if is_result(path) => {
            let directory = results::directory(path, "view")?;
            // A file of values does not change the result, and its simulation needs it.
            let kind =
                if args.scenario.values_path().is_none() { args.scenario.values.clone() } else { None };
            if args.protocol.is_some()
                || !(ScenarioOptions { values: kind, ..args.scenario.clone() }).is_empty()
            {
                let scenario = directory.join(SCENARIO);
                let problem = format!(
                    "options cannot change a result: give {} to simulate it again",
                    scenario.display()
                );
                return Err(Error::BadInput(problem));
            }
            return open_result(directory, registry);
        }
        (Some(path), _) => apply_file(&mut builder, path)?,
        (None, Some(preset)) => builder.apply_preset(preset)?,
        (None, None) if has_changes || args.library.is_some() => {}
        // The page has its own example.
        (None, None) => return Ok((json!({}), None)),
    }
    if args.library.is_some() && args.path.is_none() {
        builder.set(&format!("protocol={LIBRARY}"))?;
    }
    set_if_given(&mut builder, "--protocol", "protocol", args.protocol.as_deref())?;
    args.scenario.apply(&mut builder)?;
    Ok((json!({"scenario": simulated_scenario_text(builder, registry)?}), None))
}

/// Whether a path names a result or one of its files, and no scenario.
fn is_result(path: &Path) -> bool {
    let is_toml = path.extension().is_some_and(|extension| extension == "toml");
    let is_beside_result = [RESULT, Index::NAME].iter().any(|name| path.with_file_name(name).exists());
    let is_page = path.extension().is_some_and(|extension| extension == "html");
    path.is_dir() || is_page || (path.extension().is_some() && is_beside_result && !is_toml)
}

/// Checks that a run with this scenario has the time and the node of `--at` and `--node`.
fn check_view(args: &ViewArgs, scenario: &str, registry: &Registry) -> Result<(), Error> {
    if scenario.is_empty() {
        let problem = "--at and --node need the directory of a run, a scenario file or a preset";
        return Err(Error::BadInput(problem.to_owned()));
    }
    let mut builder = registry.builder();
    builder.overlay(scenario)?;
    let scenario = builder.finish()?;
    let end = scenario.phases.measure + scenario.phases.cool_down;
    if let Some(at) = args.at.filter(|at| *at > end) {
        let at = format_duration(at);
        let end = format_duration(end);
        return Err(Error::BadInput(format!("--at {at}: the run ends after {end} at the latest")));
    }
    let last = scenario.nodes_ever() - 1;
    match args.node.filter(|node| *node as usize > last) {
        Some(node) => Err(Error::BadInput(format!("--node {node}: the nodes have the numbers 0 to {last}"))),
        None => Ok(()),
    }
}

/// The text of a scenario that runs in virtual time.
fn simulated_scenario_text(mut builder: ScenarioBuilder, registry: &Registry) -> Result<String, Error> {
    builder.set("on=sim")?;
    let text = builder.into_matrix()?.to_toml();
    outline(&text, registry)?;
    Ok(text)
}

/// The first view of a result, and the result if it has the changes of its nodes.
fn open_result(directory: &Path, registry: &Registry) -> Result<(Value, Option<KeptResult>), Error> {
    let result = results::read_run(directory)?;
    let mut runs = Vec::new();
    for variant in &result.variants {
        if logs::changes(directory, &variant.name).is_some() {
            runs.push(variant.name.clone());
        }
    }
    if !runs.is_empty() {
        // The page in the directory can come from anybody.
        let stored = results::StoredRun::read(directory)?;
        let page =
            exports(&result, &stored.json, &stored.kept.records).into_iter().find(|file| file.name == PAGE);
        let report = page.map(|file| String::from_utf8_lossy(&file.content).into_owned()).unwrap_or_default();
        return Ok((
            json!({"runs": runs}),
            Some(KeptResult { directory: directory.to_owned(), result, report }),
        ));
    }
    let cannot_show = |problem: Error| {
        Error::BadInput(format!(
            "{} has no changes of its nodes, and cannot be simulated: {problem}. Measure it again with --watch",
            directory.display()
        ))
    };
    let (scenario, against) = scenario_and_difference(directory, &result, registry).map_err(cannot_show)?;
    if !result.backend.has_virtual_time() {
        output::print_error(
            "the page simulates this scenario; to see the real nodes, measure them again with --watch",
        );
    }
    Ok((json!({"scenario": scenario, "against": against}), None))
}

/// The scenario of the first variant, and how the second one differs.
fn scenario_and_difference(
    directory: &Path,
    result: &RunResult,
    registry: &Registry,
) -> Result<(String, String), Error> {
    let mut builder = registry.builder();
    builder.overlay(
        &read_text_inside(directory, SCENARIO).map_err(|error| Error::BadInput(error.to_string()))?,
    )?;
    let mut other = String::new();
    if let Some(second) = result.variants.get(1) {
        if let Some(own) = replay::own_setting(result, &result.variants[0]) {
            builder.set(&own)?;
        }
        other = match replay::own_setting(result, second) {
            Some(setting) if setting == format!("protocol={}", second.protocol) => second.protocol.clone(),
            setting => setting.unwrap_or_default(),
        };
    }
    Ok((simulated_scenario_text(builder, registry)?, other))
}

/// The page gets at most this much of a file with changes.
const CHANGES_BYTES_MAX: u64 = 1 << 30;

/// A result with the changes of its nodes.
#[derive(Clone)]
struct KeptResult {
    directory: PathBuf,
    result: RunResult,
    report: String,
}

impl KeptResult {
    /// Answers with the changes of a variant, and then with its result.
    fn send(mut self, name: String) -> Response {
        let (lines, answer) = Lines::answer();
        thread::spawn(move || {
            let changes = logs::changes(&self.directory, &name).and_then(|path| File::open(path).ok());
            let parts = changes
                .into_iter()
                .flat_map(|file| BufReader::new(file.take(CHANGES_BYTES_MAX)).lines().map_while(Result::ok));
            for line in parts.filter(|line| is_part_of_run(line)) {
                lines.send_bytes((line + "\n").as_bytes())?;
            }
            self.result.variants.retain(|variant| variant.name == name);
            lines.send(&json!({"result": self.result, "report": self.report}))
        });
        answer
    }
}

/// Whether a line has only the keys that `--watch` writes. Others could give the page a foreign report.
fn is_part_of_run(line: &str) -> bool {
    let message = serde_json::from_str::<BTreeMap<String, IgnoredAny>>(line);
    message.is_ok_and(|message| {
        message.keys().all(|key| ["outline", "until", "changes", "ended"].contains(&key.as_str()))
    })
}
