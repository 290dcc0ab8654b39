//! Parsers for files in `/proc`.

/// The value of a field in `/proc/vmstat`, `/proc/meminfo` or `/proc/self/status`.
/// Lines have the form `name <number>` or `name: <number> kB`.
pub(super) fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        let found = words.next()?.trim_end_matches(':') == name;
        if found { words.next()?.parse().ok() } else { None }
    })
}

/// The model name of the first processor in `/proc/cpuinfo`.
pub(super) fn cpu_model(cpuinfo: &str) -> Option<&str> {
    cpuinfo.lines().find_map(|line| {
        let (name, model) = line.split_once(':')?;
        (name.trim() == "model name").then(|| model.trim())
    })
}

/// The size of the inclusive range in `ip_local_port_range`.
pub(super) fn ports(range: &str) -> Option<u64> {
    let mut ends = range.split_whitespace().map(str::parse::<u64>);
    let low = ends.next()?.ok()?;
    let high = ends.next()?.ok()?;
    Some((high + 1).saturating_sub(low))
}

/// The cores that a process may use, from a list like `0-3,8` in `/proc/self/status`.
pub(super) fn allowed_cores(status: &str) -> Option<Vec<usize>> {
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"))?;
    let mut cores = Vec::new();
    for range in list.trim().split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        cores.extend(first.parse::<usize>().ok()?..=last.parse::<usize>().ok()?);
    }
    Some(cores)
}

/// Total microseconds for which at least one task stalled on memory, from `/proc/pressure/memory`.
pub(super) fn stalled_us(pressure: &str) -> Option<u64> {
    let some = pressure.lines().find_map(|line| line.strip_prefix("some "))?;
    some.split_whitespace().find_map(|word| word.strip_prefix("total="))?.parse().ok()
}

/// Parses an interface's line in `/proc/net/dev` into 8 receive counters followed by 8 transmit counters.
/// Each half starts with bytes, packets, errors and drops.
pub fn interface_counters(interface: &str, dev: &str) -> Option<[u64; 16]> {
    let line = dev.lines().find_map(|line| line.trim_start().strip_prefix(interface)?.strip_prefix(':'))?;
    let counters: Result<Vec<u64>, _> = line.split_ascii_whitespace().map(str::parse).collect();
    counters.ok()?.first_chunk().copied()
}

/// CPU time since boot in clock ticks, summed over a set of cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CpuTicks {
    /// Non-idle time, including time stolen by the hypervisor.
    pub(super) busy: u64,
    pub(super) total: u64,
}

impl CpuTicks {
    /// Sums the `/proc/stat` lines for `cores`. The guest columns are ignored because user time already
    /// includes them.
    pub(super) fn parse(stat: &str, cores: &[usize]) -> Option<Self> {
        let mut sum: Option<Self> = None;
        for line in stat.lines() {
            let Some((core, numbers)) = line.strip_prefix("cpu").and_then(|line| line.split_once(' ')) else {
                continue;
            };
            if !core.parse().is_ok_and(|core| cores.contains(&core)) {
                continue;
            }

            let ticks = numbers.split_whitespace().map(str::parse).collect::<Result<Vec<u64>, _>>().ok()?;
            let [user, nice, system, idle, iowait, irq, softirq, steal] = *ticks.first_chunk::<8>()?;
            let busy = user + nice + system + irq + softirq + steal;
            let before = sum.unwrap_or(Self { busy: 0, total: 0 });
            sum = Some(Self { busy: before.busy + busy, total: before.total + busy + idle + iowait });
        }

        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_and_iowait_are_not_busy_and_guest_time_counts_once() {
        let stat = "cpu  1 1 1 1 1 1 1 1 1 1\n\
                    cpu0 1000 200 30 50000 600 7 8 9 400 100\n\
                    cpu12 1 2 3 4 5 6 7 8 9 10\n";
        let busy = 1_000 + 200 + 30 + 7 + 8 + 9;
        assert_eq!(CpuTicks::parse(stat, &[0]), Some(CpuTicks { busy, total: busy + 50_600 }));
        let both = CpuTicks { busy: busy + 27, total: busy + 50_600 + 36 };
        assert_eq!(CpuTicks::parse(stat, &[0, 1, 12]), Some(both), "only cores that the process may use");
    }

    #[test]
    fn malformed_or_unrelated_lines_yield_no_ticks() {
        for text in [
            "",
            "cpu0 1 2 3 4 5 6 7",
            "cpu0 1 2 3 4 5 6 7 x",
            "cpu  1 2 3 4 5 6 7 8",
            "intr 1",
            "cpu1 1 2 3 4 5 6 7 8",
        ] {
            assert_eq!(CpuTicks::parse(text, &[0]), None, "{text}");
        }
    }

    #[test]
    fn lists_of_cores_are_read_with_their_ranges() {
        assert_eq!(
            allowed_cores("Name:\tx\nCpus_allowed_list:\t0-2,5,14-15\n"),
            Some(vec![0, 1, 2, 5, 14, 15])
        );
        assert_eq!(allowed_cores("Cpus_allowed_list:\tx\n"), None);
        assert_eq!(allowed_cores(""), None);
    }

    #[test]
    fn port_range_is_inclusive() {
        assert_eq!(ports("32768\t60999\n"), Some(28_232));
        assert_eq!(ports("32768"), None);
    }

    #[test]
    fn parses_memory_pressure_stall_time() {
        let pressure = "full avg10=0.00 avg60=0.00 avg300=0.00 total=7\n\
                        some avg10=0.00 avg60=0.00 avg300=0.00 total=42\n";
        assert_eq!(stalled_us(pressure), Some(42));
        assert_eq!(stalled_us(""), None);
    }

    #[test]
    fn a_field_is_found_by_its_whole_name() {
        let vmstat = "zswpin 7\npswpin 42\npswpout 1\n";
        assert_eq!(field(vmstat, "pswpin"), Some(42));
        assert_eq!(field(vmstat, "pswp"), None);
        let status = "Name:\trumormill\nVmHWM:\t    1760 kB\nVmRSS:\t 1700 kB\n";
        assert_eq!(field(status, "VmHWM"), Some(1_760));
        assert_eq!(field(status, "Name"), None);
    }

    #[test]
    fn cpu_model_comes_from_first_processor() {
        let cpuinfo = "processor\t: 0\nmodel\t\t: 167\nmodel name\t: Some CPU @ 2: GHz\n\nprocessor\t: 1\n";
        assert_eq!(cpu_model(cpuinfo), Some("Some CPU @ 2: GHz"));
        assert_eq!(cpu_model("Hardware : none"), None);
    }
}
