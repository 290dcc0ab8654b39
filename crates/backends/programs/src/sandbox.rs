//! One sandbox holds a whole run. If the coordinator ends for any reason, the kernel ends all programs and removes their
//! namespaces and devices.
//!
//! ```text
//! supervisor        outside: passes signals on, returns the exit code
//! ├── init          process 1 of the sandbox: ends with the supervisor, and the kernel then ends all others
//! └── coordinator   this program again, with the same arguments
//!     └── programs
//! ```

use std::{
    env, fs, io,
    os::unix::process::{CommandExt, ExitStatusExt, parent_id},
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::Duration,
};

use nix::{
    errno::Errno,
    mount::{MsFlags, mount},
    sched::{CloneFlags, unshare},
    sys::{
        signal::{SigSet, Signal, kill},
        wait::wait,
    },
    unistd::{Pid, getegid, geteuid},
};
use tracing::debug;

use crate::{
    ProgramError,
    host::VirtualHost,
    spec::{RENO, never},
};

/// The environment variable that tells a process of the sandbox its role.
pub(crate) const ROLE: &str = "RUMORMILL_SANDBOX_ROLE";
const INIT: &str = "init";
const COORDINATOR: &str = "coordinator";

/// Time between two checks for ended orphan processes, while there are none.
const REAP_INTERVAL: Duration = Duration::from_secs(1);

/// Runs as the first process of a sandbox, if this process was started for that. Call it first in `main`.
pub fn serve_as_init() -> bool {
    if env::var_os(ROLE).is_none_or(|role| role != INIT) {
        return false;
    }
    // The first process becomes the parent of all orphan processes.
    thread::spawn(|| {
        loop {
            if wait() == Err(Errno::ECHILD) {
                thread::sleep(REAP_INTERVAL);
            }
        }
    });
    // The supervisor never writes to this pipe. The pipe closes when the supervisor ends.
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    true
}

/// Runs this program again in a sandbox, with the same arguments, and returns its exit code. Returns `None`
/// inside the sandbox. The process must have only one thread.
///
/// # Errors
/// If the system does not allow namespaces.
pub fn enter() -> Result<Option<u8>, ProgramError> {
    if env::var_os(ROLE).is_some_and(|role| role == COORDINATOR) && parent_id() == 0 {
        let nothing = None::<&str>;
        mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing)
            .and_then(|()| mount(Some("proc"), "/proc", Some("proc"), MsFlags::empty(), nothing))
            .map_err(|errno| ProgramError::Rejected {
                what: "mount /proc in the sandbox",
                source: errno.into(),
            })?;
        // This test with one node finds missing permissions before the run begins.
        return VirtualHost::all(1, RENO, &never()).map(|_| None);
    }
    let program =
        env::current_exe().map_err(|source| ProgramError::System { what: "find this program", source })?;
    unshare_namespaces()?;
    debug!("starting this program again in a sandbox");
    let status = supervise(&program);
    let status = status.map_err(|source| ProgramError::System { what: "start the sandbox", source })?;
    match status.code() {
        Some(code) => Ok(Some(u8::try_from(code).unwrap_or(u8::MAX))),
        None => Err(ProgramError::Killed(status.signal().unwrap_or_default())),
    }
}

/// Starts the first process of the sandbox and the coordinator, and waits for both. Returns the status of the
/// coordinator.
fn supervise(program: &Path) -> io::Result<ExitStatus> {
    let mut init = Command::new(program);
    let mut init = init.env(ROLE, INIT).stdin(Stdio::piped()).process_group(0).spawn()?;
    // The coordinator has its own process group. Otherwise Ctrl-C in a terminal would reach it twice.
    let mut coordinator = Command::new(program);
    coordinator.args(env::args_os().skip(1)).env(ROLE, COORDINATOR).process_group(0);
    let status = wait_and_forward_signals(coordinator.spawn()?)?;
    drop(init.stdin.take());
    init.wait()?;
    Ok(status)
}

/// Creates new PID and mount namespaces for the children of this process. Without root, this needs a user
/// namespace.
fn unshare_namespaces() -> Result<(), ProgramError> {
    let own = CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNS;
    let user = geteuid();
    let group = getegid();
    let mut result = unshare(own);
    let needs_user = result == Err(Errno::EPERM);
    if needs_user {
        result = unshare(own | CloneFlags::CLONE_NEWUSER);
    }
    result.map_err(|errno| ProgramError::Rejected { what: "make namespaces", source: errno.into() })?;
    if needs_user {
        fs::write("/proc/self/setgroups", "deny")
            .and_then(|()| fs::write("/proc/self/uid_map", format!("0 {user} 1")))
            .and_then(|()| fs::write("/proc/self/gid_map", format!("0 {group} 1")))
            .map_err(|source| ProgramError::Rejected { what: "become root of a user namespace", source })?;
    }
    Ok(())
}

/// Waits for the coordinator, and passes signals on to it.
fn wait_and_forward_signals(mut coordinator: Child) -> io::Result<ExitStatus> {
    let awaited = SigSet::from_iter([Signal::SIGCHLD, Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP]);
    awaited.thread_block()?;
    loop {
        if let Some(status) = coordinator.try_wait()? {
            return Ok(status);
        }
        match awaited.wait()? {
            Signal::SIGCHLD => {}
            signal => kill(Pid::from_raw(coordinator.id().cast_signed()), signal)?,
        }
    }
}
