//! The functions of `kernel.rs` for a browser, which has neither limits nor clocks of CPU time.

#[derive(Clone, Copy, Debug)]
pub(super) enum CpuClock {
    Process,
    Thread,
}

pub(super) const fn cpu_seconds(_: CpuClock) -> f64 {
    0.0
}

pub(super) const fn ticks_per_second() -> f64 {
    1.0
}

pub(crate) const fn descriptor_limit() -> (u64, u64) {
    (0, 0)
}
