//! Finds the settings that a library accepted, but never read.

use rumormill_protocol::Error;
use rumormill_results::{Problem, Severity::Warning, problem_if, text::list};

use crate::Variant;

/// Shorter keys resemble each other by chance.
const MIN_MISSPELLED_LETTERS: usize = 4;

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

/// Allows a single typo, because `min_delay` and `max_delay` differ in only two letters. Numbered keys don't count.
fn resembles(name: &str, meant: &str) -> bool {
    let [name, meant] = [name, meant].map(str::to_lowercase);
    name.len() >= MIN_MISSPELLED_LETTERS
        && !name.contains(char::is_numeric)
        && strsim::osa_distance(&name, &meant) <= 1
}
