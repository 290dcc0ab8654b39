//! Validates the files that `--junit` and `--plot` write.

use std::path::Path;

use rumormill_protocol::Error;

/// Returns the lowercase extension of `file`, which must be one of `extensions`.
///
/// None of a result's own files has such an extension, so an export can never overwrite one. For the same
/// reason, a symlink's target must have it too.
pub(crate) fn check(option: &str, file: &Path, extensions: &[&str]) -> Result<String, Error> {
    let found = extension(file);
    let is_redirected =
        file.is_symlink() && !file.canonicalize().is_ok_and(|target| extension(&target) == found);
    let is_below_file = file.ancestors().skip(1).any(Path::is_file);

    if !extensions.contains(&found.as_str()) || is_redirected || is_below_file || file.is_dir() {
        return Err(Error::input(format!("invalid value `{}` for `{option}`", file.display()))
            .hint(format!("expected the path of a file ending in .{}", extensions.join(" or ."))));
    }
    Ok(found)
}

fn extension(file: &Path) -> String {
    file.extension().unwrap_or_default().to_string_lossy().to_lowercase()
}
