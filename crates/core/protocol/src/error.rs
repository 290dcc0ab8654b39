//! The error that users see, and the errors that lead to it.

use std::{fmt, io};

use serde::{Deserialize, Serialize};

use crate::Time;

/// What went wrong, and how to fix it. `Display` prints the message, followed by a line for each hint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Error {
    /// Decides the exit code. An error from another process is always [`ErrorKind::Failed`].
    #[serde(skip)]
    pub kind: ErrorKind,
    /// What is wrong, in lowercase and without a trailing period.
    pub message: String,
    /// How to fix it.
    pub hints: Vec<String>,
    /// The scenario key at fault, such as `node.fanout`, which locates the error in a file.
    pub key: Option<String>,
}

/// The kinds of [`Error`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The input is invalid. Nothing was started or written.
    Input,
    /// The run started but could not finish.
    #[default]
    Failed,
    /// The run could not finish because an out-of-process library failed.
    Library(RuntimeFailure),
    /// The user interrupted the run before there was a result.
    Interrupted,
}

impl Error {
    /// Rejects the input.
    pub fn input(message: impl Into<String>) -> Self {
        Self::failed(message).with_kind(ErrorKind::Input)
    }

    /// Rejects a scenario key. `problem` follows its name, as in `is 0, but must be positive`.
    pub fn conflict(key: &str, problem: impl fmt::Display, hint: impl Into<String>) -> Self {
        Self::input(format!("`{key}` {problem}")).hint(hint).with_key(key)
    }

    /// Reports a failure at run time.
    pub fn failed(message: impl Into<String>) -> Self {
        Self { message: message.into(), ..Self::default() }
    }

    /// Reports the failure of an operation such as `cannot open the socket`.
    pub fn system(what: impl fmt::Display, cause: impl fmt::Display) -> Self {
        Self::failed(format!("{what}: {cause}"))
    }

    /// Reports that the operating system refused to spawn a thread.
    pub fn no_thread(cause: impl fmt::Display) -> Self {
        Self::system("failed to spawn a thread", cause)
            .hint("raise the process limit with `ulimit -u`, or the container's PID limit")
    }

    /// Reports that the user interrupted the command.
    pub fn interrupted() -> Self {
        Self::failed("interrupted before a result was available").with_kind(ErrorKind::Interrupted)
    }

    /// Whether the user interrupted the command.
    pub fn is_interrupted(&self) -> bool {
        self.kind == ErrorKind::Interrupted
    }

    /// Adds a hint.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        self.with_hints([hint])
    }

    /// Adds any number of hints.
    #[must_use]
    pub fn with_hints(mut self, hints: impl IntoIterator<Item: Into<String>>) -> Self {
        self.hints.extend(hints.into_iter().map(Into::into));
        self
    }

    /// Prefixes the message with where it happened, such as a file or an option.
    #[must_use]
    pub fn context(self, context: impl fmt::Display) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    /// Changes the kind.
    #[must_use]
    pub fn with_kind(self, kind: ErrorKind) -> Self {
        Self { kind, ..self }
    }

    /// Names the scenario key at fault.
    #[must_use]
    pub fn with_key(self, key: &str) -> Self {
        Self { key: Some(key.to_owned()), ..self }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.hints.iter().try_for_each(|hint| write!(f, "\nhint: {hint}"))
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::failed(error.to_string())
    }
}

/// Why the nodes of an [`ExternalRuntime`](crate::ExternalRuntime) cannot continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuntimeFailure {
    /// What went wrong.
    pub kind: RuntimeFailureKind,
    /// The virtual time that the nodes had reached.
    pub at: Time,
}

/// The kinds of [`RuntimeFailure`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuntimeFailureKind {
    /// The process exited. Holds the exit code or signal, such as `SIGFPE`, or `None` after a clean exit.
    Crash(Option<String>),
    /// The process stopped responding or stopped advancing time.
    Hang,
    /// The process failed to start or sent an invalid response.
    Unusable,
}

/// Why a message could not be decoded. Malformed messages are counted and dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input ended in the middle of the message.
    #[error("unexpected end of message")]
    Truncated,
    /// There is data after the end of the message.
    #[error("trailing bytes after message")]
    Trailing,
    /// The wire format version is not supported.
    #[error("unknown wire version {0}")]
    Version(u8),
    /// A kind, state or flag that this version does not know.
    #[error("unknown tag {0}")]
    Tag(u8),
    /// A length or a count above its limit.
    #[error("length exceeds the limit")]
    TooLong,
    /// A number that does not fit its field.
    #[error("number out of range")]
    Range,
    /// A string is not valid UTF-8.
    #[error("invalid UTF-8")]
    Text,
    /// An identity does not correspond to any node ID.
    #[error("invalid node identity")]
    UnknownIdentity,
    /// A compressed body that cannot be decompressed.
    #[error("corrupt compressed body")]
    Compression,
}
