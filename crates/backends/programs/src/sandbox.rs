//! Confines a run to a PID namespace, so that however the coordinator exits, the kernel kills all programs
//! and removes their namespaces and devices.
//!
//! ```text
//! supervisor        outside: forwards signals, returns the exit code
//! ├── init          PID 1 of the sandbox: exits with the supervisor, which kills everything else
//! └── coordinator   this program again, with the same arguments
//!     └── programs
//! ```
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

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
use rumormill_protocol::Error;
use tracing::debug;

use crate::{
    host::{VirtualHost, permission_error},
    process::ROLE_ENV_VAR,
    spec::{RENO, never_interrupted},
};

const INIT: &str = "init";
const COORDINATOR: &str = "coordinator";

/// How long init sleeps when it has no children to reap.
const REAP_INTERVAL: Duration = Duration::from_secs(1);

/// Acts as the sandbox's init process if this process was spawned for that role, and returns whether it did.
/// Call it first in `main`.
pub fn serve_as_init() -> bool {
    if env::var_os(ROLE_ENV_VAR).is_none_or(|role| role != INIT) {
        return false;
    }

    // PID 1 inherits all orphans and has to reap them.
    thread::spawn(|| {
        loop {
            if wait() == Err(Errno::ECHILD) {
                thread::sleep(REAP_INTERVAL);
            }
        }
    });

    // Block until the supervisor exits and this pipe closes.
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    true
}

/// Re-executes this program in a sandbox and returns its exit code, or returns `None` if already inside. The
/// process must be single-threaded.
///
/// # Errors
/// Fails if the system doesn't allow namespaces.
pub fn enter_sandbox() -> Result<Option<u8>, Error> {
    if env::var_os(ROLE_ENV_VAR).is_some_and(|role| role == COORDINATOR) && parent_id() == 0 {
        let nothing = None::<&str>;
        mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing)
            .and_then(|()| mount(Some("proc"), "/proc", Some("proc"), MsFlags::empty(), nothing))
            .map_err(|errno| permission_error("mount /proc in the sandbox", errno))?;

        // Create one host now to detect missing permissions before the run starts.
        return VirtualHost::all(1, RENO, &never_interrupted()).map(|_| None);
    }

    let program =
        env::current_exe().map_err(|source| Error::system("cannot locate this executable", source))?;
    unshare_namespaces()?;

    debug!("re-executing in a sandbox");
    let status = supervise(&program);
    let status = status.map_err(|source| Error::system("cannot start the sandbox", source))?;
    match status.code() {
        Some(code) => Ok(Some(u8::try_from(code).unwrap_or(u8::MAX))),
        None => Err(Error::failed(format!(
            "the run was killed by signal {}, and all of its programs have been stopped",
            status.signal().unwrap_or_default()
        ))),
    }
}

/// Spawns init and the coordinator, waits for both, and returns the coordinator's status.
fn supervise(program: &Path) -> io::Result<ExitStatus> {
    let mut init = Command::new(program);
    let mut init = init.env(ROLE_ENV_VAR, INIT).stdin(Stdio::piped()).process_group(0).spawn()?;

    // The coordinator has its own process group. Otherwise Ctrl-C in a terminal would reach it twice.
    let mut coordinator = Command::new(program);
    coordinator.args(env::args_os().skip(1)).env(ROLE_ENV_VAR, COORDINATOR).process_group(0);
    let status = wait_and_forward_signals(coordinator.spawn()?)?;

    drop(init.stdin.take());
    init.wait()?;
    Ok(status)
}

/// Creates new PID and mount namespaces for the children of this process. Without root, this needs a user
/// namespace.
fn unshare_namespaces() -> Result<(), Error> {
    let own = CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNS;
    let user = geteuid();
    let group = getegid();

    let mut result = unshare(own);
    let needs_user = result == Err(Errno::EPERM);
    if needs_user {
        result = unshare(own | CloneFlags::CLONE_NEWUSER);
    }
    result.map_err(|errno| permission_error("create namespaces", errno))?;

    if needs_user {
        fs::write("/proc/self/setgroups", "deny")
            .and_then(|()| fs::write("/proc/self/uid_map", format!("0 {user} 1")))
            .and_then(|()| fs::write("/proc/self/gid_map", format!("0 {group} 1")))
            .map_err(|source| permission_error("become root in a user namespace", source))?;
    }
    Ok(())
}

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
