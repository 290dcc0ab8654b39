//! The simulator in a browser. The page calls [`outline`] for its controls, and [`run`] and [`story`] in a worker.

use js_sys::{Function, Uint32Array};
use rumormill_harness::Silent;
use wasm_bindgen::prelude::*;

use crate::{Page, Part, simulate};

/// The files of a run.
#[wasm_bindgen(getter_with_clone)]
#[derive(Debug)]
pub struct Files {
    /// The text of `result.json`.
    pub result: String,
    /// The text of `report.html`.
    pub report: String,
}

/// Returns the values for the controls of the page, as JSON.
///
/// # Errors
/// If the scenario is not valid.
#[wasm_bindgen]
pub fn outline(scenario: &str) -> Result<String, JsError> {
    let outline = crate::outline(scenario, &crate::registry())?;
    Ok(serde_json::to_string(&outline)?)
}

/// Runs a scenario. About once per second of virtual time, it calls `watch` with this time in milliseconds and the
/// changes since the last call. These are four numbers for each [`PageUpdate`](crate::PageUpdate), as a `Uint32Array`.
///
/// # Errors
/// If the scenario is not valid, or cannot run in a page.
#[wasm_bindgen]
pub fn run(scenario: &str, watch: &Function) -> Result<Files, JsError> {
    throw_panics();
    let finished = simulate(scenario, &crate::registry(), &mut Watcher(watch))?;
    Ok(Files { result: serde_json::to_string(&finished.result)?, report: finished.report })
}

/// Simulates a scenario again, and returns the story of a node, as JSON. With `tests`, it also tests the causes.
///
/// # Errors
/// If the scenario is not valid or cannot run in a page, or if it has no such node.
#[wasm_bindgen]
pub fn story(scenario: &str, node: u32, tests: bool) -> Result<String, JsError> {
    throw_panics();
    let story = crate::story(scenario, node, tests, &crate::registry(), &mut Silent)?;
    Ok(serde_json::to_string(&story)?)
}

/// The page gets the message of a panic as an error.
fn throw_panics() {
    std::panic::set_hook(Box::new(|panic| wasm_bindgen::throw_str(&panic.to_string())));
}

/// The function that gets the changes. The page ends a run by ending its worker.
struct Watcher<'a>(&'a Function);

impl Page for Watcher<'_> {
    fn show(&mut self, part: Part) {
        let numbers: Vec<u32> = part.changes.iter().flat_map(|change| change.numbers()).collect();
        // An error in the page does not end the run.
        let _ = self.0.call2(&JsValue::NULL, &part.until.into(), &Uint32Array::from(numbers.as_slice()));
    }
}
