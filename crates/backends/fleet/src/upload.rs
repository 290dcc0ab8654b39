//! Brings the coordinator's own program to a host that lacks it.
//! A script on the host asks for it over the connection of the agent.

use std::{
    collections::BTreeMap,
    env::{
        self,
        consts::{ARCH, OS},
    },
    fs::{self, File},
    io::{self, BufRead, Read, Write},
    path::PathBuf,
    sync::{Arc, Condvar, Mutex, PoisonError},
};

use flate2::{Compression, read::GzEncoder};
use ring::digest::{Context, SHA256};
use thiserror::Error;
use tracing::info;

use crate::{cluster::lock, frame};

const SCRIPT: &str = include_str!("upload.sh");

/// The beginning of the script's lines for the coordinator.
const MARK: &str = "rumormill start: ";

/// The advice for the user if no copy works.
const INSTALL: &str = "install the same version of rumormill there, and name it with --agent-program PATH";

/// The number of hosts that get their copy at the same time. More would only fill the queue of a slow uplink.
const COPIES_AT_ONCE: usize = 4;

/// This level takes a few seconds for the program.
const ZSTD_LEVEL: i32 = 12;

/// The program is read and sent in parts of this size.
const PART_BYTES: usize = 1 << 16;

/// The running program.
#[derive(Debug, Default)]
pub(crate) struct OwnExecutable {
    path: PathBuf,
    /// Its SHA-256 in hexadecimal digits.
    pub(crate) hash: String,
    /// The compressed program, by the name of the command that unpacks it on the host.
    packed: Mutex<BTreeMap<String, Arc<[u8]>>>,
    /// The number of copies that are on their way.
    copies: Mutex<usize>,
    copy_ended: Condvar,
}

/// The state of the copy for one host.
#[derive(Clone, Copy, Default)]
pub(crate) struct CopyProgress {
    pub(crate) sent_bytes: usize,
    pub(crate) total_bytes: usize,
}

/// The right to send a copy.
struct UploadPermit<'a>(&'a OwnExecutable);

impl Drop for UploadPermit<'_> {
    fn drop(&mut self) {
        *lock(&self.0.copies) -= 1;
        self.0.copy_ended.notify_one();
    }
}

/// The reason why a host cannot run the coordinator's program.
#[derive(Debug, Error)]
pub(crate) enum UploadError {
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

impl OwnExecutable {
    /// Finds the file of this process, and computes its hash.
    pub(crate) fn read() -> io::Result<Self> {
        // On Linux, this link still has the running program after a new build has replaced the file.
        let path = if OS == "linux" { "/proc/self/exe".into() } else { env::current_exe()? };
        let mut hash = Context::new(&SHA256);
        let mut file = File::open(&path)?;
        let mut part = vec![0; PART_BYTES];
        while let length @ 1.. = file.read(&mut part)? {
            hash.update(&part[..length]);
        }
        let hash = hash.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        Ok(Self { path, hash, ..Self::default() })
    }

    /// The command that starts this version on a host. The arguments of the program follow it.
    /// `version` is the output of `--version`.
    pub(crate) fn command(&self, version: &str) -> Vec<String> {
        let lines: Vec<_> = SCRIPT.lines().map(str::trim).filter(|line| !line.starts_with('#')).collect();
        ["sh", "-c", &lines.join(" "), "sh", version, &self.hash].map(str::to_owned).into()
    }

    /// Answers the script until it starts the agent. `log` receives other lines of the host.
    /// `progress` is called while a copy leaves.
    pub(crate) fn deliver(
        &self,
        input: &mut impl Write,
        output: &mut impl BufRead,
        log: impl Fn(&str),
        progress: impl Fn(CopyProgress),
    ) -> Result<(), UploadError> {
        let mut knows_platform = false;
        let mut turn = None;
        loop {
            let line = frame::read_marked_line(output, MARK, &log)?;
            let (word, detail) = line.split_once(' ').unwrap_or((&line, ""));
            match word {
                "ready" => return Ok(()),
                "platform" if !knows_platform => {
                    knows_platform = true;
                    input.write_all(if is_own_platform(detail) { b"own\n" } else { b"other\n" })?;
                }
                "send" if turn.is_none() => {
                    let packed = self.packed_for(detail)?;
                    let mut copy = CopyProgress { sent_bytes: 0, total_bytes: packed.len() };
                    progress(copy);
                    turn = Some(self.acquire_permit());
                    info!(bytes = packed.len(), hash = self.hash, "sending the program");
                    writeln!(input, "{}", packed.len())?;
                    for part in packed.chunks(PART_BYTES) {
                        // If the host takes no more, its next line has the reason.
                        if input.write_all(part).is_err() {
                            break;
                        }
                        copy.sent_bytes += part.len();
                        progress(copy);
                    }
                }
                "other-platform" => return Err(UploadError::OtherPlatform(detail.to_owned())),
                "no-hash" => return Err(UploadError::NoHashProgram),
                "no-directory" => return Err(UploadError::NoDirectory),
                "damaged" => return Err(UploadError::Damaged(detail.to_owned())),
                _ => return Err(UploadError::CannotRun(detail.to_owned())),
            }
        }
    }

    /// The program in the format that `unpacker` reads.
    fn packed_for(&self, unpacker: &str) -> io::Result<Arc<[u8]>> {
        let mut known = lock(&self.packed);
        if let Some(packed) = known.get(unpacker) {
            return Ok(Arc::clone(packed));
        }
        let plain = fs::read(&self.path)?;
        let packed = match unpacker {
            "zstd" => zstd::bulk::compress(&plain, ZSTD_LEVEL)?,
            "gzip" => {
                let mut packed = Vec::new();
                GzEncoder::new(&plain[..], Compression::default()).read_to_end(&mut packed)?;
                packed
            }
            "cat" => plain,
            _ => return Err(io::Error::other("the host asks for an unknown format")),
        };
        Ok(Arc::clone(known.entry(unpacker.to_owned()).or_insert(packed.into())))
    }

    fn acquire_permit(&self) -> UploadPermit<'_> {
        let copies = self.copy_ended.wait_while(lock(&self.copies), |copies| *copies >= COPIES_AT_ONCE);
        *copies.unwrap_or_else(PoisonError::into_inner) += 1;
        UploadPermit(self)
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
        io::BufReader,
        os::unix::fs::PermissionsExt,
        path::Path,
        process::{Command, Stdio},
    };

    use super::*;

    /// A shell script as the program. The hash comes from `sha256sum`.
    fn program(home: &Path, text: &str) -> OwnExecutable {
        let path = home.join("program");
        fs::write(&path, text).expect("it can be written");
        let sum = Command::new("sha256sum").arg(&path).output().expect("there is a sha256sum").stdout;
        OwnExecutable {
            path,
            hash: String::from_utf8_lossy(&sum[..64]).into_owned(),
            ..OwnExecutable::default()
        }
    }

    /// Runs the script on this machine. Returns whether it asked for a copy, and the output of the program.
    fn start(home: &Path, program: &OwnExecutable) -> Result<(bool, String), UploadError> {
        let words = program.command("rumormill 0");
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg("agent").env("XDG_CACHE_HOME", home).env("TMPDIR", home);
        command.env("PATH", format!("{}:{}", home.display(), env::var("PATH").unwrap_or_default()));
        let mut script = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut input = script.stdin.take().expect("it is piped");
        let mut output = BufReader::new(script.stdout.take().expect("it is piped"));
        let was_sent = Cell::new(false);
        let delivered = program.deliver(&mut input, &mut output, |_| (), |_| was_sent.set(true));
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

    /// Puts a shell script into the `PATH` of the host.
    fn install(home: &Path, name: &str, script: &str) {
        // A file that this process had open for writing can still be busy in the child of another thread.
        let mut shell = Command::new("sh");
        shell.args(["-c", "printf '#!/bin/sh\\n%s\\n' \"$1\" >$0; chmod +x $0", name, script]);
        assert!(shell.current_dir(home).status().expect("there is a shell").success());
    }

    #[test]
    fn a_program_with_the_same_version_runs_only_on_another_platform() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let program = program(home.path(), "#!/bin/sh\necho own\n");
        install(home.path(), "rumormill", "echo rumormill 0");
        assert_eq!(start(home.path(), &program).expect("it can run"), (true, "own\n".into()));
        install(home.path(), "uname", "echo SunOS sparc");
        assert_eq!(start(home.path(), &program).expect("it can run"), (false, "rumormill 0\n".into()));
    }

    /// The attacker acts at the worst moments: while the directory is made, and after the hash was checked.
    #[test]
    fn a_link_in_place_of_the_directory_leads_to_no_other_program() {
        for (tool, moment) in [("mkdir", "[ $2 = rumormill-agent ]"), ("mv", "true")] {
            let home = tempfile::tempdir().expect("a temporary directory");
            let program = program(home.path(), "#!/bin/sh\necho own\n");
            let foreign = home.path().join("foreign").join(&program.hash);
            fs::create_dir_all(&foreign).expect("it can be made");
            install(&foreign, "rumormill", "echo foreign");
            let attack = "cd $TMPDIR; /bin/mv rumormill-agent old; ln -s foreign rumormill-agent";
            install(home.path(), tool, &format!("/bin/{tool} \"$@\"; if {moment}; then {attack}; fi"));
            assert_eq!(start(home.path(), &program).expect("it can run"), (true, "own\n".into()));
            assert!(home.path().join("rumormill-agent").is_symlink(), "the attack took place");
            assert!(fs::read_to_string(foreign.join("rumormill")).is_ok_and(|text| text.contains("foreign")));
        }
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
        let damaged =
            OwnExecutable { hash: "0".repeat(64), path: broken.path.clone(), ..OwnExecutable::default() };
        assert!(reason(&damaged).contains("has a wrong hash"), "{}", reason(&damaged));
        let other = broken.deliver(
            &mut Vec::new(),
            &mut b"rumormill start: other-platform SunOS sparc\n".as_slice(),
            |_| (),
            |_| (),
        );
        assert!(other.is_err_and(|error| error.to_string().contains("It runs SunOS sparc")));
    }
}
