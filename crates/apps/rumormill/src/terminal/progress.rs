//! Progress reporting: a bar on terminals, and periodic status lines elsewhere.

use std::{
    fmt::Write as _,
    io::{self, IsTerminal, Write},
    ops::Range,
    time::{Duration, Instant},
};

use humantime::format_duration;
use indicatif::{ProgressBar, ProgressStyle};
use rumormill_coordinator::{LiveStatus, Phase};
use rumormill_results::{printable, printable_lines};

use super::{
    Pace, bar,
    live::{self, LiveView},
};

/// Minimum interval between status lines when stderr is not a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// Refresh interval of the progress bar's elapsed time.
const CLOCK_INTERVAL: Duration = Duration::from_millis(500);

/// Once the last status is this old, the elapsed time is updated without one.
const MAX_STATUS_AGE: Duration = Duration::from_secs(2);

/// Resolution of the progress bar.
const STEPS: u64 = 1_000;

/// Shows the progress of a run on standard error.
pub(crate) struct Display<W: Write> {
    out: W,
    style: Style,
    /// Hidden unless standard error is a terminal.
    bar: ProgressBar,
    variant: String,
    /// Set if the remaining time is shown.
    pub(crate) pace: Option<Pace>,
    /// The wall-clock time of the last line.
    printed_at: Instant,
    /// The expected cluster time, taken at the start of the warm-up.
    total: Option<Duration>,
    phase: Phase,
    status: Option<LiveStatus>,
    live: LiveView,
    /// The section of the bar that covers the current variant.
    part: Range<f64>,
}

/// How progress is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    /// No progress is shown.
    Silent,
    /// A progress bar with the live view below it.
    Bar,
    /// A status line whenever nothing else was logged for 10 s.
    Lines,
}

impl Display<io::Stderr> {
    pub(crate) fn stderr(quiet: bool) -> Self {
        let out = io::stderr();
        let can_redraw = out.is_terminal() && !console::is_dumb();
        let style = match (quiet, can_redraw && super::log::active_filter().is_none()) {
            (true, _) => Style::Silent,
            (false, true) => Style::Bar,
            (false, false) => Style::Lines,
        };

        let display = Self::new(out, style);
        if style == Style::Bar {
            bar::show(&display.bar);
        }
        display
    }
}

impl<W: Write> Display<W> {
    fn new(out: W, style: Style) -> Self {
        let bar = ProgressBar::hidden();
        bar.set_length(STEPS);
        let template = "{elapsed_precise} {bar:10} {percent:>3}% {msg}";
        bar.set_style(ProgressStyle::with_template(template).expect("the template is valid"));

        Self {
            out,
            style,
            bar,
            variant: String::new(),
            pace: None,
            printed_at: Instant::now(),
            total: None,
            phase: Phase::Boot,
            status: None,
            live: LiveView::default(),
            part: 0.0..1.0,
        }
    }

    /// A handle to the bar, for reading the overall progress.
    pub(crate) fn bar(&self) -> ProgressBar {
        self.bar.clone()
    }

    /// Prints a message above the progress bar.
    pub(crate) fn notify(&mut self, message: &str) {
        if self.style != Style::Silent {
            bar::suspend(|| self.put(message));
        }
    }

    /// Prints a line unless there is a progress bar, which shows the same information.
    pub(crate) fn log(&mut self, line: &str) {
        if self.style == Style::Lines {
            self.put(line);
        }
    }

    /// Assigns the section of the bar up to `end` to the next run.
    pub(crate) fn set_next_run_end(&mut self, end: f64) {
        self.part = if self.part.end < end { self.part.end } else { 0.0 }..end;
    }

    /// Moves the bar to the fraction `done` of the current section.
    fn advance(&mut self, done: f64) {
        let fraction = self.part.start + done * (self.part.end - self.part.start);
        let mut position = (fraction * STEPS as f64) as u64;
        if let Some(pace) = &mut self.pace {
            pace.record(Instant::now(), fraction);
            position = position.max(self.bar.position());
        }
        self.bar.set_position(position);
    }

    /// Resets the display for a new variant.
    pub(crate) fn begin(&mut self, variant: String) {
        self.variant = printable(&variant);
        self.total = None;
        self.status = None;
        self.live = LiveView::default();

        if self.bar.is_finished() {
            self.bar.reset();
        }
        self.advance(0.0);
        if self.style == Style::Bar {
            // The clock runs while the nodes start, before the first status.
            self.bar.enable_steady_tick(CLOCK_INTERVAL);
        }
    }

    /// Pins the bar at this fraction of the total work, ignoring the displayed run's own progress.
    pub(crate) fn pin_progress(&mut self, done: f64) {
        self.part = done..done;
        self.advance(0.0);
    }

    /// Shows the completed fraction of the total work.
    pub(crate) fn set_progress(&mut self, done: f64, elapsed: Duration) {
        self.pin_progress(done);
        self.show(&format!("{:.0}% done after {} s", done * 100.0, elapsed.as_secs()));
    }

    /// Removes the progress bar, so that the next output starts a line.
    pub(crate) fn clear(&mut self) {
        self.bar.finish_and_clear();
    }

    /// Updates the bar, or prints a line if one is due.
    fn show(&mut self, line: &str) {
        self.bar.set_message(printable_lines(line));
        if self.style == Style::Lines && self.printed_at.elapsed() >= LINE_INTERVAL {
            self.put(line);
        }
    }

    fn put(&mut self, line: &str) {
        self.printed_at = Instant::now();
        // A closed stderr must not abort the run.
        let _ = writeln!(self.out, "{}", printable_lines(line)).and_then(|()| self.out.flush());
    }

    fn line(&self, status: &LiveStatus) -> String {
        let mut line = format!("{}: {} {} s", self.variant, status.phase, status.elapsed.as_secs());
        if let Some(duration) = status.duration {
            // Writing to a string cannot fail.
            let _ = write!(line, " of {} s", duration.as_secs_f64().ceil());
        }
        line += &self.time_left();

        match self.style {
            Style::Bar => line + &self.live.lines(status),
            Style::Lines | Style::Silent => line + &live::one_line(status),
        }
    }

    /// The completed fraction of the variant's phases.
    fn fraction_done(&self, status: &LiveStatus) -> Option<f64> {
        let total = self.total?;
        let left = status.left?;
        let fraction = 1.0 - left.as_secs_f64() / total.as_secs_f64();
        if fraction.is_finite() { Some(fraction) } else { None }
    }

    /// The remaining time as a line suffix, or an empty string without an estimate.
    fn time_left(&self) -> String {
        match self.pace.as_ref().map_or(0, |pace| pace.seconds_left(Instant::now())) {
            0 => String::new(),
            seconds => format!(", about {} left", format_duration(Duration::from_secs(seconds))),
        }
    }

    /// Shows the start of a phase.
    pub(crate) fn phase(&mut self, phase: Phase, duration: Option<Duration>) {
        self.phase = phase;
        let previous = self.status.take();
        let mut line = format!("{}: {phase}", self.variant);
        if let Some(duration) = duration {
            // Writing to a string cannot fail.
            let _ = write!(line, ", {}", format_duration(duration));
        }

        // The live view stays until the next status, so that it does not flicker.
        let live = previous.map(|status| self.live.lines(&status)).unwrap_or_default();
        self.bar.set_message(format!("{line}{live}"));
    }

    /// Shows the state of the run.
    pub(crate) fn tick(&mut self, status: &LiveStatus) {
        self.total = self.total.or(status.left);
        if let Some(done) = self.fraction_done(status) {
            self.advance(done);
        }
        self.phase = status.phase;
        self.status = Some(status.clone());
        self.live.record(status);
        self.show(&self.line(status));
    }

    /// Updates the phase's elapsed time between status reports, which are rare in large clusters.
    pub(crate) fn clock(&mut self, elapsed: Duration) {
        let shown = self.status.as_ref().map_or(Duration::ZERO, |status| status.elapsed);
        if elapsed < shown + MAX_STATUS_AGE {
            return;
        }

        let line = match self.status.clone() {
            Some(status) => self.line(&LiveStatus { elapsed, ..status }),
            None => format!("{}: {} {} s", self.variant, self.phase, elapsed.as_secs()),
        };
        self.show(&line);
    }
}

#[cfg(test)]
mod tests {
    use rumormill_coordinator::{LiveWrites, LoadLevel, MachineLoad};
    use rumormill_protocol::Time;

    use super::*;

    fn shown(style: Style) -> String {
        let mut out = Vec::new();
        let mut display = Display::new(&mut out, style);
        display.begin("delta (1 of 2)".into());

        for phase in [Phase::WarmUp, Phase::Measure] {
            let duration = Duration::from_secs(12);
            display.phase(phase, Some(duration));
            for quarter in 0..48 {
                // Pretend that 10 s have passed once, and no time otherwise.
                let is_due = phase == Phase::Measure && quarter == 20;
                display.printed_at = if is_due {
                    Instant::now() - LINE_INTERVAL
                } else {
                    Instant::now() + 100 * LINE_INTERVAL
                };
                let elapsed = Duration::from_millis(250 * quarter);
                display.tick(&LiveStatus {
                    at: Time::ZERO + elapsed,
                    phase,
                    elapsed,
                    duration: Some(duration),
                    nodes_up: 1000,
                    open_connections: 8000,
                    wire_bytes_per_node_per_second: 1234.0,
                    lag_p99_us: 2500,
                    nodes_with_full_membership: 999,
                    left: Some(duration - elapsed),
                    writes: Some(LiveWrites {
                        offered_per_second: 200.0,
                        delivered_per_second: 195.0,
                        convergence_p50_us: Some(25_000),
                        convergence_p99_us: Some(45_000),
                    }),
                    busiest_host: None,
                    machine_load: Some(MachineLoad {
                        busy_fraction: Some(0.95),
                        lag: LoadLevel::Warning,
                        cpu: LoadLevel::Saturated,
                        drops: LoadLevel::Good,
                        memory: LoadLevel::Good,
                    }),
                });
            }
        }

        if style == Style::Bar {
            return display.bar.message();
        }
        display.clear();
        String::from_utf8(out).expect("text")
    }

    #[test]
    fn a_log_has_a_status_line_only_when_one_is_due() {
        let text = shown(Style::Lines);
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines.len(), 1, "{text}");
        expect_test::expect!["delta (1 of 2): measure 5 s of 12 s, 200/s offered, 195/s delivered, p50 25.0 ms, p99 45.0 ms, 1,000 live nodes, 8,000 links, 999 with full membership, 1.23 kB/s per node, CPU 95%, lag p99 2.50 ms, saturated: CPU"].assert_eq(lines[0]);
        assert!(!text.contains('\r'), "{text}");
    }

    #[test]
    fn elapsed_time_is_shown_before_the_first_status() {
        let mut out = Vec::new();
        let mut display = Display::new(&mut out, Style::Lines);
        display.begin("full".into());
        display.phase(Phase::Boot, None);
        display.printed_at -= LINE_INTERVAL;
        display.clock(Duration::from_secs(10));
        assert_eq!(String::from_utf8(out).expect("text"), "full: boot 10 s\n");
    }

    #[test]
    fn a_terminal_has_a_short_line_for_each_metric() {
        let text = shown(Style::Bar);
        let labels: Vec<_> = text.lines().skip(1).filter_map(|line| line.split_whitespace().next()).collect();
        assert_eq!(labels, ["writes", "convergence", "bandwidth", "cluster", "machine"]);
        assert!(text.contains("1.23 kB/s per node  ████"), "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    }

    #[test]
    fn quiet_prints_nothing() {
        assert_eq!(shown(Style::Silent), "");
    }
}
