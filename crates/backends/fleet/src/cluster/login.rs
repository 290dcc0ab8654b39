//! Reads from ssh's messages why a login failed, and whether to try again.

use rumormill_protocol::Error;

/// Messages after which another try is pointless and might lock the account, with their remedies.
const REJECTIONS: [(&str, Option<&str>); 4] = [
    (
        "Too many authentication failures",
        Some("ssh offered too many keys, so set `IdentityFile` and `IdentitiesOnly yes` for this host"),
    ),
    ("Permission denied", None),
    ("Host key verification failed", None),
    ("Bad ", None),
];

/// How ssh reports that a jump host or `ProxyCommand` has given up.
const PROXY_CLOSED: &str = "UNKNOWN port 65535";
/// Accompanies that message, and adds nothing to it.
const NO_GREETING: &str = "kex_exchange_identification";

/// The cause of a failed login.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct LoginFailure<'a> {
    reason: Option<&'a str>,
    hint: Option<&'static str>,
    /// Whether a server may have counted the login against the account.
    pub(super) is_rejection: bool,
    /// Whether a jump host or proxy gave up, which other hosts may share.
    pub(super) is_proxy: bool,
}

impl<'a> LoginFailure<'a> {
    /// Takes the last lines of ssh's standard error.
    pub(super) fn read(lines: &'a [String]) -> Self {
        let mut lines = lines.iter().rev().map(String::as_str);
        let is_proxy = lines.clone().next().is_some_and(|last| last.contains(PROXY_CLOSED));
        for line in lines.clone() {
            if let Some(&(_, hint)) = REJECTIONS.iter().find(|(message, _)| line.contains(message)) {
                return Self { reason: Some(line), hint, is_rejection: true, is_proxy };
            }
        }

        let last = lines.next();
        if !is_proxy {
            return Self { reason: last, ..Self::default() };
        }
        // Our options don't reach the ssh that connects to a jump host, so that one may be silent.
        match lines.find(|line| !line.contains(NO_GREETING) || line.contains("read:")) {
            Some(reason) => Self { reason: Some(reason), is_proxy, ..Self::default() },
            None => Self {
                reason: Some("the jump host or proxy closed the connection, and gave no reason"),
                hint: Some("remove `LogLevel QUIET` from the ssh configuration to see it"),
                is_rejection: true,
                is_proxy,
            },
        }
    }

    /// Adds the cause to the error of the connection.
    pub(super) fn explain(&self, error: Error) -> Error {
        with_reason(error, self.reason).with_hints(self.hint)
    }
}

/// Appends what a launcher said last.
pub(super) fn with_reason(mut error: Error, reason: Option<&str>) -> Error {
    error.message.extend(reason.map(|reason| format!(" ({reason})")));
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The messages are those of OpenSSH 9.2.
    #[test]
    fn only_a_login_that_no_server_rejected_is_retried() {
        let proxy = "kex_exchange_identification: Connection closed by remote host\n\
                     Connection closed by UNKNOWN port 65535";
        for (stderr, cause, is_rejection) in [
            ("a@b: Permission denied (publickey).".to_owned(), "Permission denied", true),
            (
                "Received disconnect from b port 22:2: Too many authentication failures\nDisconnected from b port 22"
                    .to_owned(),
                "Too many",
                true,
            ),
            (format!("Host key verification failed.\n{proxy}"), "Host key", true),
            (proxy.to_owned(), "no reason", true),
            (format!("channel 0: open failed: connect failed: No route to host\n{proxy}"), "No route", false),
            (format!("Connection closed by b port 22\n{proxy}"), "by b", false),
            ("ssh: connect to host b port 22: Connection refused".to_owned(), "refused", false),
        ] {
            let lines: Vec<_> = stderr.lines().map(str::to_owned).collect();
            let failure = LoginFailure::read(&lines);
            assert!(failure.reason.is_some_and(|reason| reason.contains(cause)), "{failure:?}");
            assert_eq!(failure.is_rejection, is_rejection, "{stderr}");
        }
        assert_eq!(LoginFailure::read(&[]), LoginFailure::default());
    }
}
