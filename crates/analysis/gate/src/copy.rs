//! Copies both versions before the first run, so that a build during the runs changes nothing.

use std::{
    collections::BTreeSet,
    env, fs, io,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Component, Path, PathBuf},
    process::Command,
};

use rumormill_harness::Error;
use rumormill_sweep::files::{self, unusable};
use tempfile::TempDir;

/// The copies. They are removed at the end.
pub(crate) struct Copies {
    directory: TempDir,
    /// The directory of the results.
    results: PathBuf,
}

/// Whether a program is a recipe, and not an executable.
pub(crate) fn is_recipe(program: &Path) -> bool {
    program.extension().is_some_and(|extension| extension == "toml")
}

impl Copies {
    /// Creates an empty directory for copies below that of the results.
    pub(crate) fn new(results: &Path) -> Result<Self, Error> {
        let results = results.canonicalize().map_err(|error| io_error(results, &error))?;
        let directory =
            TempDir::with_prefix_in("programs-", &results).map_err(|error| io_error(&results, &error))?;
        Ok(Self { directory, results })
    }

    /// Writes a program of this name, and returns its path. It has the command line of rumormill, and its nodes are the library in this
    /// directory.
    pub(crate) fn starter(&self, name: &str, library: &str, directory: &Path) -> Result<PathBuf, Error> {
        let current_exe = env::current_exe().map_err(|error| io_error(Path::new("rumormill"), &error))?;
        let current_exe = quoted(&current_exe.to_string_lossy());
        let directory = directory.canonicalize().map_err(|error| io_error(directory, &error))?;
        let inside = format!("cd {} && exec {library}", quoted(&directory.to_string_lossy()));
        let command = quoted(&format!("sh -c {}", quoted(&inside)));
        let script = format!(
            "#!/bin/sh\n[ \"$1\" != run ] || set -- \"$@\" --library {command}\nexec {current_exe} \"$@\"\n"
        );
        let starter = self.directory.path().join(name);
        fs::write(&starter, script).map_err(|error| io_error(&starter, &error))?;
        fs::set_permissions(&starter, fs::Permissions::from_mode(0o755))
            .map_err(|error| io_error(&starter, &error))?;
        Ok(starter)
    }

    /// Copies an executable, or a recipe with the files beside it. Returns the path of the copy.
    pub(crate) fn add(&self, version: &str, program: &Path) -> Result<PathBuf, Error> {
        let bad = |error| unusable(&program.display().to_string(), &error);
        let program = program.canonicalize().map_err(bad)?;
        let Some((here, name)) = program.parent().zip(program.file_name()) else {
            return Err(Error::BadInput(format!("{} is no file", program.display())));
        };
        let to = self.directory.path().join(version);
        fs::create_dir(&to).map_err(|error| io_error(&to, &error))?;
        let copied = if is_recipe(&program) {
            RecipeDirectory::new(here, &program, &self.results).and_then(|tree| tree.copy(Path::new(""), &to))
        } else {
            fs::copy(&program, to.join(name)).map(drop)
        };
        copied.map_err(bad)?;
        Ok(to.join(name))
    }
}

/// The directory of a recipe.
struct RecipeDirectory<'a> {
    here: &'a Path,
    /// Paths that the copy shares with the original, because they can be large: those that git ignores, and the results.
    shared: BTreeSet<PathBuf>,
    /// Whether everything is shared, because there is no git repository.
    shares_all: bool,
    /// The recipe, and files that it names with `{here}`, such as the executable.
    named: Vec<PathBuf>,
}

impl<'a> RecipeDirectory<'a> {
    fn new(here: &'a Path, recipe: &Path, results: &Path) -> io::Result<Self> {
        let mut named: Vec<PathBuf> = recipe.file_name().map(PathBuf::from).into_iter().collect();
        let text = fs::read_to_string(recipe)?;
        for after in text.split("{here}/").skip(1) {
            let end = after.find(|end: char| end.is_whitespace() || "\"';|&)".contains(end));
            named.push(PathBuf::from(&after[..end.unwrap_or(after.len())]));
        }
        // The directory itself, as in `cd {here}/`, names no file.
        named.retain(|path| !path.as_os_str().is_empty());
        let list = ["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"];
        let ignored = Command::new("git").arg("-C").arg(here).args(list).output();
        let ignored = ignored.ok().filter(|output| output.status.success());
        let shares_all = ignored.is_none();
        let ignored =
            ignored.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
        let mut shared: BTreeSet<PathBuf> = ignored.split_terminator('\0').map(PathBuf::from).collect();
        if let Some(Component::Normal(first)) =
            results.strip_prefix(here).ok().and_then(|path| path.components().next())
        {
            shared.insert(first.into());
        }
        Ok(Self { here, shared, shares_all, named })
    }

    /// Copies a path below `here`.
    fn copy(&self, path: &Path, to: &Path) -> io::Result<()> {
        let from = self.here.join(path);
        let to = to.to_owned();
        let is_named = self.named.iter().any(|named| path.starts_with(named));
        let is_ignored = path.ancestors().any(|above| self.shared.contains(above));
        let is_shared = self.shares_all || is_ignored || from.is_symlink();
        let holds_named = self.named.iter().any(|named| named.starts_with(path));
        if from.is_dir() && (is_named || holds_named || !is_shared) {
            fs::create_dir_all(&to)?;
            for entry in fs::read_dir(&from)? {
                let name = entry?.file_name();
                if name != ".git" {
                    self.copy(&path.join(&name), &to.join(&name))?;
                }
            }
            Ok(())
        } else if is_shared && !is_named {
            symlink(from, to)
        } else if from.is_file() {
            fs::copy(from, to).map(drop)
        } else {
            // A socket or a pipe belongs to a running program.
            Ok(())
        }
    }
}

/// A word for a shell.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

fn io_error(path: &Path, error: &io::Error) -> Error {
    files::failed(&path.display().to_string(), error)
}
