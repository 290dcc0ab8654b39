//! Carries the content of `--values` and `--trace` to the agents, which need it to build the initial state.

use rumormill_protocol::{Error, Value};
use rumormill_scenario::{Case, ScenarioBuilder, Trace, ValueFile};

/// The most that valid files can amount to, including the encoding's overhead.
pub(crate) const MAX_BYTES: usize = 2 * ValueFile::MAX_BYTES;

/// Returns nothing if the scenario uses no file.
pub(crate) fn encode(case: &Case) -> Vec<u8> {
    match (case.workload.values.file().and_then(ValueFile::content), &case.workload.trace) {
        (None, None) => Vec::new(),
        inputs => postcard::to_vec(&inputs).expect("all lengths are known"),
    }
}

/// Supplies the files that the builder's scenario refers to.
pub(crate) fn apply(encoded: &[u8], builder: &mut ScenarioBuilder) -> Result<(), Error> {
    let (values, trace): (Option<Vec<Value>>, Option<Trace>) = if encoded.is_empty() {
        (None, None)
    } else {
        postcard::from_bytes(encoded).map_err(|error| Error::system("invalid input files", error))?
    };

    if let Some(named) = builder.values().file() {
        let file = ValueFile::new(named.sha256().to_owned(), values.unwrap_or_default());
        builder.register_value_file(
            file.ok_or_else(|| Error::failed("the coordinator did not send the scenario's values"))?,
        );
    }
    if let Some(trace) = trace {
        builder.set_trace(trace)?;
    }
    Ok(())
}
