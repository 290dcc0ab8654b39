use crate::VerdictStatus;

/// A problem of a measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The status that it causes. After a warning, the metrics are still valid.
    pub status: VerdictStatus,
    /// Two sentences: the problem, and the remedy.
    pub text: String,
    /// Whether the run ended before everything was measured.
    pub is_unfinished: bool,
    /// Whether the problem changes times, but leaves bytes as they would be on a quiet machine.
    pub only_times: bool,
}

impl Problem {
    const fn new(status: VerdictStatus, text: String) -> Self {
        Self { status, text, is_unfinished: false, only_times: false }
    }

    /// A problem that the reader of the metrics should know.
    pub const fn warning(text: String) -> Self {
        Self::new(VerdictStatus::Valid, text)
    }

    /// The machine was overloaded. That changed times and bytes.
    pub const fn saturated(text: String) -> Self {
        Self::new(VerdictStatus::Saturated, text)
    }

    /// The machine was overloaded. That changed only times.
    pub fn delayed(text: String) -> Self {
        Self { only_times: true, ..Self::saturated(text) }
    }

    /// Data is missing.
    pub const fn invalid(text: String) -> Self {
        Self::new(VerdictStatus::Invalid, text)
    }

    /// The run was interrupted.
    pub fn interrupted() -> Self {
        let text = "The run was interrupted, so the metrics cover only a part of it. Repeat the run, and let it finish.";
        Self { is_unfinished: true, ..Self::invalid(text.to_owned()) }
    }

    /// The run ended before this variant was measured.
    pub fn missing(variant: &str) -> Self {
        let text = "The run ended before this variant was measured. Repeat the run, and let it finish.";
        Self { is_unfinished: true, ..Self::invalid(format!("{variant}: {text}")) }
    }

    /// The measured phase took no time, or nodes sent no packet in it.
    pub(crate) fn nothing_measured() -> Self {
        let text = "The measured phase has no data: it took no time, or no node sent a packet. Make phases.measure longer than \
                    node.protocol_period.";
        Self::invalid(text.to_owned())
    }

    /// The scenario uses features that the program does not support or does not log.
    pub fn unsupported(features: &[&str]) -> Self {
        Self::warning(format!(
            "This program does not support {}. The run left it out, and has no metrics for it.",
            features.join(" or ")
        ))
    }
}
