//! Child processes that ignore the developer's shell settings and don't outlive a failing test.

use std::{
    ops::{Deref, DerefMut},
    process::{Child, Command},
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};
use sysinfo::{ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System};

/// How long an abandoned run may take to stop its own children.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// A command without the environment variables that change rumormill's output.
pub(crate) fn clean_command(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_remove("RUST_LOG").env_remove("CLICOLOR_FORCE");
    command
}

/// A child process that is stopped when dropped.
pub(crate) struct ChildGuard(Child);

impl ChildGuard {
    pub(crate) fn spawn(command: &mut Command) -> Self {
        Self(command.spawn().expect("the program runs"))
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(self), signal).expect("the process exists");
    }
}

impl Deref for ChildGuard {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for ChildGuard {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for ChildGuard {
    fn drop(&mut self) {
        // SIGKILL alone would orphan a library, which has its own process group.
        let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
        while matches!(self.try_wait(), Ok(None)) {
            let signal = if Instant::now() < deadline { Signal::TERM } else { Signal::KILL };
            let _ = kill_process(Pid::from_child(self), signal);
            thread::sleep(Duration::from_millis(50));
        }
    }
}

/// Parses the output of `echo $$`.
pub(crate) fn parse_pid(text: &str) -> Pid {
    text.trim().parse().ok().and_then(Pid::from_raw).expect("a process ID")
}

/// Whether a process exists and isn't a zombie.
pub(crate) fn is_running(pid: Pid) -> bool {
    let pid = sysinfo::Pid::from_u32(pid.as_raw_pid().unsigned_abs());
    let mut system = System::new().expect("a supported system");
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), true, ProcessRefreshKind::nothing());
    system
        .process(pid)
        .is_some_and(|process| !matches!(process.status(), ProcessStatus::Zombie | ProcessStatus::Dead))
}

#[test]
fn a_dropped_guard_stops_its_process() {
    let child = ChildGuard::spawn(Command::new("sleep").arg("600"));
    let pid = Pid::from_child(&child);
    assert!(is_running(pid));

    drop(child);
    assert!(!is_running(pid));
}
