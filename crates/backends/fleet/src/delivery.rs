//! Brings the coordinator's own program to a host that lacks it. A script on the host asks for it over the connection of the agent.

use std::{
    env::{
        self,
        consts::{ARCH, OS},
    },
    fs::File,
    io::{self, BufRead, Read, Write},
    path::PathBuf,
};

use ring::digest::{Context, SHA256};
use thiserror::Error;
use tracing::info;

use crate::frame;

const SCRIPT: &str = include_str!("delivery.sh");

/// The beginning of the script's lines for the coordinator.
const MARK: &str = "rumormill start: ";

/// The way out if no copy works.
const INSTALL: &str = "install the same version of rumormill there, in its PATH or at --agent-program PATH";

/// The running program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OwnProgram {
    path: PathBuf,
    /// Its SHA-256 in hexadecimal digits.
    hash: String,
    bytes: u64,
}

/// The reason why a host cannot run the coordinator's program.
#[derive(Debug, Error)]
pub(crate) enum DeliveryError {
    #[error(
        "the host lacks this version of rumormill. It runs {0}, but this program is built for {OS} {ARCH}: {INSTALL}"
    )]
    OtherPlatform(String),
    #[error(
        "the host lacks this version of rumormill, and has neither sha256sum nor shasum to check a copy: {INSTALL}"
    )]
    NoHashProgram,
    #[error(
        "the host lacks this version of rumormill, and cannot write a copy to ~/.cache or /tmp: {INSTALL}"
    )]
    NoDirectory,
    #[error(
        "the copy of rumormill in {0} has a wrong hash, so the disk may be full: free space there, or {INSTALL}"
    )]
    Damaged(String),
    #[error(
        "the copy of rumormill cannot run there: {0}. If the host lacks libraries, use the static program of a release as the \
         coordinator. If the directory forbids programs (noexec), {INSTALL}"
    )]
    CannotRun(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl OwnProgram {
    /// Finds the file of this process, and computes its hash.
    pub(crate) fn read() -> io::Result<Self> {
        // On Linux, this link still has the running program after a new build has replaced the file.
        let path = if OS == "linux" { "/proc/self/exe".into() } else { env::current_exe()? };
        let mut hash = Context::new(&SHA256);
        let mut bytes = 0;
        for_each_part(&mut File::open(&path)?, |part| {
            hash.update(part);
            bytes += part.len() as u64;
            true
        })?;
        let hash = hash.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        Ok(Self { path, hash, bytes })
    }

    /// The command that starts this version on a host. The arguments of the program follow it. `version` is the output of `--version`.
    pub(crate) fn command(&self, version: &str) -> Vec<String> {
        let lines: Vec<_> = SCRIPT.lines().map(str::trim).filter(|line| !line.starts_with('#')).collect();
        ["sh", "-c", &lines.join(" "), "sh", version, &self.hash, &self.bytes.to_string()]
            .map(str::to_owned)
            .into()
    }

    /// Answers the script until it starts the agent. `log` receives other lines of the host. `sent_part` is called while a copy leaves.
    pub(crate) fn deliver(
        &self,
        input: &mut impl Write,
        output: &mut impl BufRead,
        log: impl Fn(&str),
        sent_part: impl Fn(),
    ) -> Result<(), DeliveryError> {
        let mut has_sent = false;
        loop {
            let line = frame::read_marked_line(output, MARK, &log)?;
            let (word, detail) = line.split_once(' ').unwrap_or((&line, ""));
            match word {
                "ready" => return Ok(()),
                "send" if !is_own_platform(detail) => {
                    return Err(DeliveryError::OtherPlatform(detail.to_owned()));
                }
                "send" if !has_sent => {
                    has_sent = true;
                    info!(bytes = self.bytes, hash = self.hash, "sending the program");
                    // If the host takes no more, its next line has the reason.
                    for_each_part(&mut File::open(&self.path)?, |part| {
                        sent_part();
                        input.write_all(part).is_ok()
                    })?;
                }
                "no-hash" => return Err(DeliveryError::NoHashProgram),
                "no-directory" => return Err(DeliveryError::NoDirectory),
                "damaged" => return Err(DeliveryError::Damaged(detail.to_owned())),
                _ => return Err(DeliveryError::CannotRun(detail.to_owned())),
            }
        }
    }
}

/// Passes a file on in parts, as long as `take` returns true.
fn for_each_part(file: &mut File, mut take: impl FnMut(&[u8]) -> bool) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    loop {
        let length = file.read(&mut buffer)?;
        if length == 0 || !take(&buffer[..length]) {
            return Ok(());
        }
    }
}

/// Whether the output of `uname -sm` names the platform of this program.
fn is_own_platform(uname: &str) -> bool {
    let name = uname
        .to_lowercase()
        .replace("darwin", "macos")
        .replace("arm64", "aarch64")
        .replace("amd64", "x86_64");
    name == format!("{OS} {ARCH}")
}

#[cfg(test)]
mod tests {
    use std::{
        cell::Cell,
        fs,
        io::BufReader,
        os::unix::fs::PermissionsExt,
        path::Path,
        process::{Command, Stdio},
    };

    use super::*;

    /// A shell script as the program. The hash comes from `sha256sum`.
    fn program(home: &Path, text: &str) -> OwnProgram {
        let path = home.join("program");
        fs::write(&path, text).expect("it can be written");
        let sum = Command::new("sha256sum").arg(&path).output().expect("there is a sha256sum").stdout;
        OwnProgram { path, hash: String::from_utf8_lossy(&sum[..64]).into_owned(), bytes: text.len() as u64 }
    }

    /// Runs the script on this machine. Returns whether it asked for a copy, and the output of the program.
    fn start(home: &Path, program: &OwnProgram) -> Result<(bool, String), DeliveryError> {
        let words = program.command("rumormill 0");
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg("agent").env("XDG_CACHE_HOME", home);
        let mut script = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut input = script.stdin.take().expect("it is piped");
        let mut output = BufReader::new(script.stdout.take().expect("it is piped"));
        let was_sent = Cell::new(false);
        let delivered = program.deliver(&mut input, &mut output, |_| (), || was_sent.set(true));
        drop(input);
        script.wait()?;
        delivered?;
        Ok((was_sent.get(), io::read_to_string(output)?))
    }

    #[test]
    fn a_host_gets_one_private_copy_and_a_new_one_if_that_was_changed() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let program = program(home.path(), "#!/bin/sh\necho \"$1\"\n");
        let started = || start(home.path(), &program).expect("it can run");
        assert_eq!([started(), started()], [(true, "agent\n".into()), (false, "agent\n".into())]);
        let cache = home.path().join("rumormill-agent");
        assert_eq!(fs::metadata(&cache).expect("it was made").permissions().mode() & 0o777, 0o700);
        fs::write(cache.join(&program.hash).join("rumormill"), "#!/bin/sh\necho foreign\n")
            .expect("it can be written");
        assert_eq!(started(), (true, "agent\n".into()));
    }

    #[test]
    fn a_copy_that_is_damaged_or_cannot_run_is_reported() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let broken = program(home.path(), "#!/bin/sh\necho GLIBC_9 not found >&2\nexit 1\n");
        let reason = |program| start(home.path(), program).expect_err("it cannot run").to_string();
        assert!(
            reason(&broken).contains("cannot run there: GLIBC_9 not found (exit code 1). "),
            "{}",
            reason(&broken)
        );
        let damaged = OwnProgram { hash: "0".repeat(64), ..broken.clone() };
        assert!(reason(&damaged).contains("has a wrong hash"), "{}", reason(&damaged));
        let other = broken.deliver(
            &mut Vec::new(),
            &mut b"rumormill start: send SunOS sparc\n".as_slice(),
            |_| (),
            || (),
        );
        assert!(other.is_err_and(|error| error.to_string().contains("It runs SunOS sparc")));
    }
}
