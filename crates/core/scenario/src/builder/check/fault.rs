//! Checks that a `[[fault]]` has the keys of its kind.

use rumormill_protocol::Error;
use toml::Table;

use crate::{
    FaultKind, catalog,
    settings::fault::{RECURRENCE, Requirement, keys_of},
};

/// Checks for missing and incompatible keys. Each value must already have been validated.
pub(super) fn check(fault: &Table) -> Result<(), Error> {
    let kind: FaultKind = fault["kind"].clone().try_into().expect("the key was checked");
    let keys = keys_of(kind);
    let has_sides = fault.contains_key("between") && kind.affects_links();
    if !has_sides && !fault.contains_key("nodes") {
        return Err(missing_key_error("nodes"));
    }
    if has_sides && fault.contains_key("nodes") {
        let problem = "cannot be used with `fault.nodes`".to_owned();
        return Err(Error::conflict("fault.between", problem, "remove one of them"));
    }

    for name in fault.keys() {
        if !["at", "kind", "nodes"].contains(&name.as_str()) && keys.iter().all(|(key, _)| key != name) {
            let problem = format!("does not apply to \"{kind}\" faults");
            return Err(Error::conflict(&format!("fault.{name}"), problem, "remove it"));
        }
    }

    if RECURRENCE.into_iter().any(|name| fault.contains_key(name)) {
        if let Some(name) = ["every", "repeat_for"].into_iter().find(|name| !fault.contains_key(*name)) {
            return Err(missing_key_error(name));
        }
        if fault.contains_key("over") {
            let problem = "has no effect on a recurring fault".to_owned();
            let hint = "remove it, or remove `fault.every` and `fault.repeat_for`";
            return Err(Error::conflict("fault.over", problem, hint));
        }
    }

    match keys
        .into_iter()
        .find(|(name, requirement)| *requirement == Requirement::Required && !fault.contains_key(*name))
    {
        Some((name, _)) => Err(missing_key_error(name)),
        None => Ok(()),
    }
}

fn missing_key_error(name: &str) -> Error {
    catalog::fixed(&format!("fault.{name}")).expect("it is a field of `Fault`").missing_error()
}
