//! Remedies that users can paste into their command.

/// No phase may be longer than a day.
const MAX_PHASE_SECONDS: f64 = 86_400.0;

/// Suggests a higher value of a key.
pub fn raise(key: &str) -> String {
    format!("Raise {key}.")
}

/// Suggests a warm-up of this length.
pub fn try_warm_up(seconds: f64) -> String {
    format!("Try --set phases.warm_up={}s.", seconds.min(MAX_PHASE_SECONDS).ceil())
}

/// Suggests a measured phase of this length.
pub fn try_duration(seconds: f64) -> String {
    format!("Try --duration {}s.", seconds.min(MAX_PHASE_SECONDS).ceil())
}
