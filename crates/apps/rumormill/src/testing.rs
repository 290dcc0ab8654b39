//! Help for unit tests.

use rumormill_scenario::Draft;
use rumormill_session::Registry;

/// A draft with the keys of a preset.
pub(crate) fn draft(preset: &str) -> Draft {
    let mut draft = Registry::standard().draft();
    draft.lay_preset(preset).expect("a preset");
    draft
}
