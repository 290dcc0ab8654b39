//! Uploads the coordinator's executable to hosts that don't have it.
//!
//! A bootstrap script (`upload.sh`) runs on the host and requests the upload over the control connection.

use std::{
    collections::BTreeMap,
    env::{
        self,
        consts::{ARCH, OS},
    },
    fs::{self, File},
    io::{self, BufRead, Read, Write},
    path::PathBuf,
    sync::Arc,
};

use flate2::{Compression, read::GzEncoder};
use parking_lot::{Condvar, Mutex};
use ring::digest::{Context, SHA256};
use rumormill_protocol::Error;
use tracing::info;

use crate::frame;

const SCRIPT: &str = include_str!("upload.sh");

/// Prefix of the script's messages to the coordinator.
const MARK: &str = "rumormill start: ";

/// The hint for hosts where uploading doesn't work.
const INSTALL: &str = "install the same rumormill version on the host and pass `--agent-program PATH`";

/// More concurrent uploads would only queue up on a slow uplink.
const MAX_CONCURRENT_UPLOADS: usize = 4;

/// Compresses the executable in a few seconds.
const ZSTD_LEVEL: i32 = 12;

const CHUNK_BYTES: usize = 1 << 16;

/// The running executable.
#[derive(Debug, Default)]
pub(crate) struct OwnExecutable {
    path: PathBuf,
    /// Hex-encoded SHA-256.
    pub(crate) hash: String,
    /// Cache of compressed copies, keyed by the host's decompression command.
    packed: Mutex<BTreeMap<String, Arc<[u8]>>>,
    /// Number of uploads in progress.
    copies: Mutex<usize>,
    copy_ended: Condvar,
}

/// Progress of the upload to one host.
#[derive(Clone, Copy, Default)]
pub(crate) struct UploadProgress {
    pub(crate) sent_bytes: usize,
    pub(crate) total_bytes: usize,
}

/// A slot for one concurrent upload, released on drop.
struct UploadPermit<'a>(&'a OwnExecutable);

impl Drop for UploadPermit<'_> {
    fn drop(&mut self) {
        *self.0.copies.lock() -= 1;
        self.0.copy_ended.notify_one();
    }
}

impl OwnExecutable {
    /// Locates and hashes the running executable.
    pub(crate) fn read() -> io::Result<Self> {
        // On Linux, this link stays valid even if a rebuild replaces the file.
        let path = if OS == "linux" { "/proc/self/exe".into() } else { env::current_exe()? };

        let mut hash = Context::new(&SHA256);
        let mut file = File::open(&path)?;
        let mut chunk = vec![0; CHUNK_BYTES];
        while let length @ 1.. = file.read(&mut chunk)? {
            hash.update(&chunk[..length]);
        }

        let hash = hash.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        Ok(Self { path, hash, ..Self::default() })
    }

    /// Returns the bootstrap command, to which the caller appends rumormill's arguments. `version` is the
    /// output of `--version`.
    pub(crate) fn command(&self, version: &str) -> Vec<String> {
        let lines: Vec<_> = SCRIPT.lines().map(str::trim).filter(|line| !line.starts_with('#')).collect();
        ["sh", "-c", &lines.join(" "), "sh", version, &self.hash].map(str::to_owned).into()
    }

    /// Serves the script's requests until it starts the agent. `log` receives the host's other output, and
    /// `progress` is called during an upload.
    pub(crate) fn deliver(
        &self,
        input: &mut impl Write,
        output: &mut impl BufRead,
        log: impl Fn(&str),
        progress: impl Fn(UploadProgress),
    ) -> Result<(), Error> {
        let mut knows_platform = false;
        let mut permit = None;
        loop {
            let line = frame::read_marked_line(output, MARK, &log)?;
            let (word, detail) = line.split_once(' ').unwrap_or((&line, ""));
            match word {
                "ready" => return Ok(()),
                "platform" if !knows_platform => {
                    knows_platform = true;
                    input.write_all(if is_own_platform(detail) { b"own\n" } else { b"other\n" })?;
                }
                "send" if permit.is_none() => {
                    let packed = self.packed_for(detail)?;
                    let mut copy = UploadProgress { sent_bytes: 0, total_bytes: packed.len() };
                    progress(copy);

                    permit = Some(self.acquire_permit());
                    info!(bytes = packed.len(), hash = self.hash, "uploading the executable");
                    writeln!(input, "{}", packed.len())?;
                    for chunk in packed.chunks(CHUNK_BYTES) {
                        // If the host stops reading, its next line says why.
                        if input.write_all(chunk).is_err() {
                            break;
                        }
                        copy.sent_bytes += chunk.len();
                        progress(copy);
                    }
                }
                "other-platform" => {
                    return Err(Error::failed(format!(
                        "cannot upload rumormill: the host runs {detail}, but this build is for {OS} \
                         {ARCH}"
                    ))
                    .hint(INSTALL));
                }
                "no-hash" => {
                    return Err(Error::failed(
                        "cannot upload rumormill: the host has neither `sha256sum` nor `shasum` to verify \
                         it",
                    )
                    .hint(INSTALL));
                }
                "no-directory" => {
                    return Err(Error::failed(
                        "cannot upload rumormill: neither ~/.cache nor /tmp is writable",
                    )
                    .hint(INSTALL));
                }
                "damaged" => {
                    return Err(Error::failed(format!(
                        "the executable uploaded to {detail} has the wrong hash"
                    ))
                    .hint(format!("check that the disk isn't full, or {INSTALL}")));
                }
                _ => {
                    return Err(Error::failed(format!("cannot run the uploaded executable: {detail}"))
                        .hint("if libraries are missing, use a static release binary as the coordinator")
                        .hint(format!("if the directory is mounted `noexec`, {INSTALL}")));
                }
            }
        }
    }

    /// Returns the executable compressed for `unpacker`.
    fn packed_for(&self, unpacker: &str) -> io::Result<Arc<[u8]>> {
        let mut known = self.packed.lock();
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
            _ => return Err(io::Error::other("the host requested an unknown compression format")),
        };

        Ok(Arc::clone(known.entry(unpacker.to_owned()).or_insert(packed.into())))
    }

    fn acquire_permit(&self) -> UploadPermit<'_> {
        let mut copies = self.copies.lock();
        self.copy_ended.wait_while(&mut copies, |copies| *copies >= MAX_CONCURRENT_UPLOADS);
        *copies += 1;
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

    /// Creates a shell script that stands in for the executable.
    fn program(home: &Path, text: &str) -> OwnExecutable {
        let path = home.join("program");
        fs::write(&path, text).expect("file should be writable");
        let sum = ring::digest::digest(&SHA256, text.as_bytes());
        OwnExecutable {
            path,
            hash: sum.as_ref().iter().map(|byte| format!("{byte:02x}")).collect(),
            ..OwnExecutable::default()
        }
    }

    /// Runs the script on this machine. Returns whether it asked for a copy, and the output of the program.
    fn start(home: &Path, program: &OwnExecutable) -> Result<(bool, String), Error> {
        let words = program.command("rumormill 0");
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg("agent").env("XDG_CACHE_HOME", home).env("TMPDIR", home);
        command.env("PATH", format!("{}:{}", home.display(), env::var("PATH").unwrap_or_default()));

        let mut script = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut input = script.stdin.take().expect("stdio was configured as piped");
        let mut output = BufReader::new(script.stdout.take().expect("stdio was configured as piped"));

        let was_sent = Cell::new(false);
        let delivered = program.deliver(&mut input, &mut output, |_| (), |_| was_sent.set(true));
        drop(input);
        script.wait()?;
        delivered?;
        Ok((was_sent.get(), io::read_to_string(output)?))
    }

    #[test]
    fn the_upload_is_cached_privately_and_replaced_if_modified() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let program = program(home.path(), "#!/bin/sh\necho \"$1\"\n");
        let started = || start(home.path(), &program).expect("executable should run");
        assert_eq!([started(), started()], [(true, "agent\n".into()), (false, "agent\n".into())]);

        let cache = home.path().join("rumormill-agent");
        assert_eq!(fs::metadata(&cache).expect("path should exist").permissions().mode() & 0o777, 0o700);

        fs::write(cache.join(&program.hash).join("rumormill"), "#!/bin/sh\necho foreign\n")
            .expect("file should be writable");
        assert_eq!(started(), (true, "agent\n".into()));
    }

    /// Puts a shell script into the `PATH` of the host.
    fn install(home: &Path, name: &str, script: &str) {
        // A file that this process had open for writing can still be busy in the child of another thread.
        let mut shell = Command::new("sh");
        shell.args(["-c", "printf '#!/bin/sh\\n%s\\n' \"$1\" >$0; chmod +x $0", name, script]);
        assert!(shell.current_dir(home).status().expect("shell should start").success());
    }

    #[test]
    fn an_installed_binary_is_used_only_if_platforms_differ() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let program = program(home.path(), "#!/bin/sh\necho own\n");
        install(home.path(), "rumormill", "echo rumormill 0");
        assert_eq!(start(home.path(), &program).expect("executable should run"), (true, "own\n".into()));
        install(home.path(), "uname", "echo SunOS sparc");
        assert_eq!(
            start(home.path(), &program).expect("executable should run"),
            (false, "rumormill 0\n".into())
        );
    }

    /// The attacker strikes at the worst moments: when the directory is created, and after the hash check.
    #[test]
    fn a_symlinked_upload_directory_cannot_substitute_the_binary() {
        for (tool, moment) in [("mkdir", "[ $2 = rumormill-agent ]"), ("mv", "true")] {
            let home = tempfile::tempdir().expect("a temporary directory");
            let program = program(home.path(), "#!/bin/sh\necho own\n");
            let foreign = home.path().join("foreign").join(&program.hash);
            fs::create_dir_all(&foreign).expect("path should be creatable");
            install(&foreign, "rumormill", "echo foreign");
            let attack = "cd $TMPDIR; /bin/mv rumormill-agent old; ln -s foreign rumormill-agent";
            install(home.path(), tool, &format!("/bin/{tool} \"$@\"; if {moment}; then {attack}; fi"));

            assert_eq!(start(home.path(), &program).expect("executable should run"), (true, "own\n".into()));
            assert!(home.path().join("rumormill-agent").is_symlink(), "the attack took place");
            assert!(fs::read_to_string(foreign.join("rumormill")).is_ok_and(|text| text.contains("foreign")));
        }
    }

    #[test]
    fn a_copy_that_is_damaged_or_cannot_run_is_reported() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let broken = program(home.path(), "#!/bin/sh\necho GLIBC_9 not found >&2\nexit 1\n");
        let error = start(home.path(), &broken).expect_err("execution should fail");
        let output =
            error.message.strip_prefix("cannot run the uploaded executable: ").expect("it was uploaded");
        assert_eq!(output, "GLIBC_9 not found (exit code 1)");

        let damaged =
            OwnExecutable { hash: "0".repeat(64), path: broken.path.clone(), ..OwnExecutable::default() };
        let result = start(home.path(), &damaged);
        assert!(result.as_ref().is_err_and(|error| error.to_string().contains("wrong hash")), "{result:?}");

        let other = broken.deliver(
            &mut Vec::new(),
            &mut b"rumormill start: other-platform SunOS sparc\n".as_slice(),
            |_| (),
            |_| (),
        );
        assert!(other.is_err_and(|error| error.message.contains("runs SunOS sparc,")));
    }
}
