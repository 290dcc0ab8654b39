//! Finds the settings that a library accepted, but never read.

use rumormill_protocol::Error;
use rumormill_results::{Problem, Severity::Warning, problem_if, text::list};

use crate::Variant;

/// A key may differ from the intended one in one of this many letters.
const LETTERS_PER_TYPO: usize = 4;
const MAX_TYPOS: usize = 2;

/// Notes the keys that each library must read.
pub(super) fn list_undeclared(variants: &mut [Variant]) {
    for index in 0..variants.len() {
        let variant = &variants[index];
        let is_declared = |name: &&String| variant.peers(variants).any(|peer| peer.case.node.declares(name));
        let names = variant.case.node.explicit_names().filter(|name| !is_declared(name));
        variants[index].undeclared_settings = names.cloned().collect();
    }
}

/// Compares the `given` keys with those that a library has `read`. Another scenario may need one that this run
/// didn't, so that is only a warning.
///
/// # Errors
/// If the library looked in vain for a key that one of the unread ones resembles.
pub(super) fn check(given: &[String], read: &[String]) -> Result<Option<Problem>, Error> {
    let mut unread = Vec::new();
    for name in given.iter().filter(|name| !read.contains(name)) {
        if let Some(meant) = read.iter().find(|meant| !given.contains(meant) && resembles(name, meant)) {
            return Err(Error::input(format!("the library never read `node.{name}`"))
                .hint(format!("did you mean `node.{meant}`?")));
        }
        unread.push(format!("node.{name}"));
    }

    Ok(problem_if!(
        !unread.is_empty(),
        Warning,
        "settings-without-effect",
        "The library never read {}. Check the spelling, or remove {}.",
        list(&unread),
        if unread.len() == 1 { "it" } else { "them" }
    ))
}

fn resembles(name: &str, meant: &str) -> bool {
    let typos = strsim::osa_distance(&name.to_lowercase(), &meant.to_lowercase());
    typos <= MAX_TYPOS.min(meant.len() / LETTERS_PER_TYPO)
}
