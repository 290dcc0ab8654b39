//! The table of all metrics. `docs/design/method.md` explains how they are measured.

use rumormill_protocol::Observations;

use super::{AcrossSeeds, Basis, Better, Kind, Level, Metric, MetricGroup, Names, RegressionRule, Statistic};
use crate::Unit;

/// Declares a constant for each row, and lists them in [`TABLE`].
macro_rules! metrics {
    ($($group:ident, $basis:ident {$(
        #[doc = $description:literal]
        $(#[$wording:ident $arguments:tt])*
        $id:ident = $name:literal, $unit:ident, $kind:ident, $better:ident, $seeds:ident, $level:ident
            $(needs $needs:ident)?
            $(redefined $redefined:literal)?
            $(=> $($rule:ident $(at $statistic:ident)?),+)?;
    )+})+) => {
        $($(
            #[doc = $description]
            pub const $id: Metric = Metric {
                base_name: $name,
                description: $description.trim_ascii(),
                names: &Names::NONE$(.$wording $arguments)*,
                unit: Unit::$unit,
                kind: Kind::$kind,
                better: Better::$better,
                across_seeds: AcrossSeeds::$seeds,
                level: Level::$level,
                group: MetricGroup::$group,
                basis: Basis::$basis,
                needs: Observations::empty()$(.union(Observations::$needs))?,
                redefined_in: [1 $(, $redefined)?].last().copied().expect("the list isn't empty"),
                rules: &[$($((RegressionRule::$rule, &[$(Statistic::$statistic)?]),)+)?],
                statistic: None,
                message_type: None,
            }
            .base();
        )+)+

        /// Every row of the table, in display order.
        pub const TABLE: &[Metric] = &[$($($id,)+)+];
    };
}

// MetricGroup, Basis {
//     /// Description
//     #[wording]
//     CONSTANT = "name", Unit, Kind, Better, AcrossSeeds, Level needs OBSERVATION redefined METHOD
//         => RegressionRule at Statistic, ...;
// }
//
// The wording is optional. `noun` or `counts` names the metric in sentences, `heading` above a column and `card` above a
// chart. `featured` is like `heading`, and also makes a summary show the metric whenever it isn't zero.
//
// A result omits a row if the subject doesn't report the observation that it needs. `redefined` gives the last
// method version that changed its meaning, so that `diff` doesn't compare it with older results.
//
// `diff` judges the rows that have a rule. Without `at`, the rule applies to the bare name. Convergence needs
// three statistics: the median can jump in whole hops, a few stragglers make the mean noisy, and a slow tail barely
// moves either.
metrics! {
    Bandwidth, Bytes {
        /// Bandwidth (sent per node)
        #[heading("bandwidth", "sent per node")]
        #[card("Bandwidth", "sent per node")]
        BANDWIDTH = "bandwidth", Rate, Distribution, Lower, Merged, Main => Shift;
        /// Fault-free bandwidth, mean
        BANDWIDTH_FAULT_FREE = "bandwidth-fault-free", Rate, Scalar, Lower, Mean, Detail;
        /// TCP bandwidth (the rest is UDP)
        TCP = "tcp", Rate, Scalar, Lower, Weighted, Listed;
        /// Bandwidth (sent per node), p99 over nodes
        BANDWIDTH_NODE_P99 = "bandwidth-node-p99", Rate, Scalar, Lower, Max, Listed;
        /// Bandwidth (sent per node), max over nodes
        #[noun("the busiest node's bandwidth")]
        #[heading("busiest", "node")]
        #[card("Busiest node", "sent by that node, mean")]
        BANDWIDTH_NODE_MAX = "bandwidth-node-max", Rate, Scalar, Lower, Max, Main;
        /// Cluster-wide bandwidth
        #[noun("cluster-wide bandwidth")]
        BANDWIDTH_CLUSTER = "bandwidth-cluster", Rate, Scalar, Lower, Mean, Main;
        /// Message payload
        PAYLOAD = "payload", Rate, Scalar, Lower, Weighted, Detail needs MESSAGES;
        /// Bandwidth saved by zstd
        ZSTD_SAVED = "zstd-saved", Fraction, Scalar, Higher, Mean, Main;
        /// IP packets per node per second
        #[noun("the packet rate")]
        PACKETS = "packets", Plain, Scalar, Lower, Weighted, Main;
        /// Messages per node per second
        #[noun("the message rate")]
        MESSAGES = "messages", Plain, Scalar, Lower, Weighted, Main needs MESSAGES;
        /// Copies per delivery
        WRITE_COPIES = "write-copies", Precise, Scalar, Lower, Mean, Listed;
        /// Duplicates per delivery
        #[noun("the number of duplicates per delivery")]
        DUPLICATES = "duplicates", Precise, Scalar, Lower, Mean, Main;
        /// Control messages per write
        CONTROL_MESSAGES = "control-messages", Plain, Scalar, Lower, Mean, Listed needs MESSAGE_DETAILS;
        /// Total bytes sent
        BANDWIDTH_TOTAL = "bandwidth-total", Bytes, Scalar, Lower, Mean, Detail;
        /// Cluster-wide cross-zone bandwidth
        #[noun("cross-zone bandwidth")]
        #[featured("cross-zone", "bandwidth")]
        BANDWIDTH_CROSS_ZONE = "bandwidth-cross-zone", Rate, Scalar, Lower, Mean, Listed => Shift;
        /// Total bytes sent (kernel count)
        KERNEL_TOTAL = "kernel-total", Bytes, Scalar, Lower, Mean, Detail;
        /// Messages dropped
        DROPPED = "dropped", Count, Scalar, Lower, Sum, Detail needs MESSAGE_DETAILS;
    }

    MessageTypes, Bytes {
        /// Sent for
        BANDWIDTH_FOR = "bandwidth-for", Rate, PerMessageType, Lower, Weighted, Detail;
    }

    Convergence, Facts {
        /// Writes
        #[noun("the number of writes")]
        WRITES = "writes", Count, Scalar, Neither, Mean, Listed needs WRITES;
    }

    Convergence, Times {
        /// Delivery latency (per node)
        #[noun("delivery latency")]
        DELIVERY = "delivery", Seconds, Distribution, Lower, Merged, Main needs WRITES;
        /// Reliability (live nodes reached)
        RELIABILITY = "reliability", Fraction, Scalar, Higher, Mean, Main needs WRITES;
        /// Time to reach 99% of nodes
        #[noun("time to reach 99%")]
        TIME_TO_99PCT = "time-to-99pct", Seconds, Distribution, Lower, Merged, Listed needs WRITES;
        /// Convergence latency
        #[card("Convergence", "until all have a write")]
        CONVERGENCE = "convergence", Seconds, Distribution, Lower, Merged, Main needs WRITES
            => Shift at Mean, TTest at P50, TTest at P99;
        /// Undelivered writes
        #[counts("undelivered write", "undelivered writes")]
        #[featured("undelivered", "writes")]
        UNDELIVERED = "undelivered", Count, Scalar, Lower, Sum, Main needs WRITES => Safety;
        /// Writes lost with the nodes that held them
        #[counts("lost write", "lost writes")]
        #[featured("lost", "writes")]
        LOST_WRITES = "lost-writes", Count, Scalar, Lower, Sum, Main needs WRITES;
        /// Deliveries missed by new nodes
        #[counts("missed delivery to a new node", "missed deliveries to new nodes")]
        #[featured("undelivered", "to new nodes")]
        UNDELIVERED_NEW = "undelivered-new", Count, Scalar, Lower, Sum, Listed needs WRITES;
        /// Deliveries later lost
        #[counts("disappeared write", "disappeared writes")]
        #[featured("disappeared", "writes")]
        DISAPPEARED = "disappeared", Count, Scalar, Lower, Sum, Listed needs DISAPPEARANCES => Safety;
        /// Rejected writes
        #[counts("rejected write", "rejected writes")]
        #[featured("rejected", "writes")]
        REJECTED_WRITES = "rejected-writes", Count, Scalar, Lower, Sum, Listed needs WRITES => TTest;
        /// Unissued writes
        #[counts("unissued write", "unissued writes")]
        UNISSUED_WRITES = "unissued-writes", Count, Scalar, Lower, Sum, Listed needs WRITES;
    }

    Throughput, Facts {
        /// Offered writes per second
        #[noun("offered write rate")]
        #[unit_suffix(" writes/s")]
        #[heading("offered", "writes/s")]
        OFFERED = "offered", Plain, Scalar, Neither, Mean, Main;
        /// Delivered writes per second
        #[noun("delivered write rate")]
        #[unit_suffix(" writes/s")]
        #[heading("delivered", "writes/s")]
        DELIVERED = "delivered", Plain, Scalar, Higher, Mean, Main;
        /// Writes dropped by the load generator
        #[counts("dropped write", "dropped writes")]
        #[featured("dropped", "writes")]
        DROPPED_WRITES = "dropped-writes", Count, Scalar, Lower, Sum, Detail;
        /// Deliveries per CPU-second
        DELIVERIES_PER_CPU = "deliveries-per-cpu", Count, Scalar, Higher, Mean, Listed;
    }

    Throughput, Times {
        /// Superseded writes
        #[noun("the fraction of superseded writes")]
        #[heading("superseded", "writes")]
        SUPERSEDED = "superseded", Fraction, Scalar, Lower, Mean, Main;
        /// Backlog growing (1) or steady (0)
        #[counts("growing backlog", "growing backlogs")]
        #[featured("growing", "backlogs")]
        BACKLOG_GROWS = "backlog-grows", Count, Scalar, Lower, Sum, Detail;
        /// Backlog drain time
        BACKLOG_RECOVERY = "backlog-recovery", Seconds, Scalar, Lower, Max, Detail;
    }

    Detection, Facts {
        /// Failed nodes
        FAILURES = "failures", Count, Scalar, Neither, Mean, Listed needs DEATHS redefined 2;
    }

    Detection, Times {
        /// Time to first suspicion
        FIRST_SUSPECT = "first-suspect", Seconds, Distribution, Lower, Merged, Listed needs SUSPICIONS redefined 2;
        /// Time to first detection
        FIRST_DEAD = "first-dead", Seconds, Distribution, Lower, Merged, Listed needs DEATHS redefined 2;
        /// Detection latency
        #[card("Failure detection", "until all know of a crash")]
        DETECTION = "detection", Seconds, Distribution, Lower, Merged, Main needs DEATHS redefined 2
            => Shift at Mean;
        /// Detection latency per observer
        DETECTION_PER_OBSERVER = "detection-per-observer", Seconds, Distribution, Lower, Merged, Listed
            needs DEATHS redefined 2;
        /// Undetected crashes
        #[counts("undetected crash", "undetected crashes")]
        #[featured("undetected", "crashes")]
        UNDETECTED = "undetected", Count, Scalar, Lower, Sum, Main needs DEATHS => TTest;
        /// Long restarts that some node never noticed
        #[counts("unnoticed restart", "unnoticed restarts")]
        #[featured("unnoticed", "restarts")]
        UNNOTICED_RESTARTS = "unnoticed-restarts", Count, Scalar, Lower, Sum, Listed needs DEATHS => TTest;
        /// Partition detection, all views
        #[noun("partition detection")]
        #[featured("partition", "detected")]
        PARTITION = "partition", Seconds, Scalar, Lower, Max, Listed needs DEATHS;
        /// False suspicions
        #[counts("false suspicion", "false suspicions")]
        FALSE_SUSPICIONS = "false-suspicions", Count, Scalar, Lower, Sum, Listed needs SUSPICIONS;
        /// False positives (live nodes declared dead)
        #[counts("false positive", "false positives")]
        #[featured("false", "positives")]
        FALSE_POSITIVES = "false-positives", Count, Scalar, Lower, Sum, Main needs DEATHS => TTest;
        /// False positives with multiple observers
        FALSE_POSITIVES_MULTI_OBSERVER = "false-positives-multi-observer", Count, Scalar, Lower, Sum, Listed
            needs DEATHS;
        /// False positives about healthy nodes, per observer
        #[counts("false positive about a healthy node", "false positives about healthy nodes")]
        FALSE_POSITIVES_HEALTHY = "false-positives-healthy", Count, Scalar, Lower, Sum, Listed needs DEATHS;
        /// False positives between healthy nodes
        FALSE_POSITIVES_BOTH_HEALTHY = "false-positives-both-healthy", Count, Scalar, Lower, Sum, Detail
            needs DEATHS;
        /// Membership recovery time
        #[noun("membership recovery")]
        #[featured("membership", "recovery")]
        RECOVERY = "recovery", Seconds, Scalar, Lower, Max, Main needs DEATHS => TTest;
        /// Time until views and data are back to normal
        #[noun("the time until back to normal")]
        #[featured("back to", "normal")]
        BACK_TO_NORMAL = "back-to-normal", Seconds, Scalar, Lower, Max, Main;
    }

    CatchUp, Times {
        /// Catch-up time
        #[noun("catch-up time")]
        #[featured("catch-up", "time p50")]
        CATCH_UP = "catch-up", Seconds, Distribution, Lower, Merged, Main needs CATCH_UP => TTest;
        /// Catch-up traffic per node
        #[noun("catch-up traffic")]
        #[featured("catch-up", "bytes p50")]
        CATCH_UP_BYTES = "catch-up-bytes", Bytes, Distribution, Lower, Merged, Main needs CATCH_UP => TTest;
    }

    Churn, Times {
        /// Time considered dead in a restart
        #[noun("time considered dead")]
        #[featured("time considered", "dead p50")]
        RESTART_MISSING = "restart-missing", Seconds, Distribution, Neither, Merged, Listed needs CHURN;
        /// Join propagation latency
        #[noun("join propagation")]
        #[featured("join known", "to all p50")]
        JOIN_PROPAGATION = "join-propagation", Seconds, Distribution, Lower, Merged, Main needs CHURN => Shift;
        /// Member discovery time after a join
        #[noun("member discovery")]
        #[featured("member", "discovery p50")]
        JOIN_DISCOVERY = "join-discovery", Seconds, Distribution, Lower, Merged, Listed needs CHURN;
        /// Leave propagation latency
        #[noun("leave propagation")]
        #[featured("leave known", "to all p50")]
        LEAVE_PROPAGATION = "leave-propagation", Seconds, Distribution, Lower, Merged, Listed needs CHURN
            => Shift;
    }

    Consistency, Times {
        /// Diverged nodes
        #[counts("diverged node", "diverged nodes")]
        #[featured("diverged", "nodes")]
        DIVERGED = "diverged", Count, Scalar, Lower, Sum, Main => Safety;
        /// Lost keys
        #[counts("lost key", "lost keys")]
        #[featured("lost", "keys")]
        LOST_KEYS = "lost-keys", Count, Scalar, Lower, Sum, Main => Safety;
    }

    Election, Times {
        /// Elections
        ELECTIONS = "elections", Count, Scalar, Neither, Mean, Detail redefined 2;
        /// Election latency
        #[noun("election latency")]
        #[featured("election", "latency p50")]
        ELECTION_LATENCY = "election-latency", Seconds, Distribution, Lower, Merged, Listed redefined 2 => TTest;
        /// Time without a leader
        #[noun("time without a leader")]
        #[featured("time without", "a leader")]
        LEADERLESS = "leaderless", Seconds, Scalar, Lower, Mean, Listed;
        /// Time with multiple leaders
        #[noun("time with two leaders")]
        #[featured("time with", "two leaders")]
        TWO_LEADERS = "two-leaders", Seconds, Scalar, Lower, Mean, Listed => Safety;
    }

    Consensus, Times {
        /// Slots with proposals
        PROPOSALS = "proposals", Count, Scalar, Neither, Mean, Detail;
        /// Slots decided by all nodes
        DECIDED = "decided", Count, Scalar, Higher, Mean, Listed;
        /// Decision latency (all nodes)
        #[noun("decision latency")]
        #[featured("decision", "p50")]
        DECISION = "decision", Seconds, Distribution, Lower, Merged, Listed => TTest;
        /// Slots with conflicting decisions
        #[counts("conflicting decision", "conflicting decisions")]
        #[featured("conflicting", "decisions")]
        CONFLICTING_DECISIONS = "conflicting-decisions", Count, Scalar, Lower, Sum, Listed => Safety;
    }

    Conflicts, Times {
        /// Concurrent write pairs
        #[counts("conflicting write pair", "conflicting write pairs")]
        #[featured("conflicting", "write pairs")]
        CONFLICTS = "conflicts", Count, Scalar, Neither, Mean, Detail;
        /// Reported conflicts
        CONFLICTS_REPORTED = "conflicts-reported", Count, Scalar, Neither, Mean, Detail;
        /// Missed conflicts
        #[counts("missed conflict", "missed conflicts")]
        #[featured("missed", "conflicts")]
        CONFLICTS_MISSED = "conflicts-missed", Count, Scalar, Lower, Sum, Detail;
        /// Spurious conflicts
        #[counts("spurious conflict", "spurious conflicts")]
        #[featured("spurious", "conflicts")]
        CONFLICTS_SPURIOUS = "conflicts-spurious", Count, Scalar, Lower, Sum, Detail;
    }

    Workload, Facts {
        /// State size per node, mean
        STATE = "state", Bytes, Scalar, Neither, Mean, Main;
        /// State changed per second
        STATE_CHANGES = "state-changes", Fraction, Scalar, Neither, Mean, Listed;
    }

    Boot, Times {
        /// Time until all nodes know each other
        #[noun("boot time")]
        #[featured("all nodes", "joined")]
        BOOT = "boot", Seconds, Scalar, Lower, Max, Main => Shift;
        /// Boot traffic per node
        BOOT_BYTES = "boot-bytes", Bytes, Scalar, Lower, Mean, Detail;
    }

    Utilization, Bytes {
        /// Busiest uplink, utilization
        #[noun("uplink utilization")]
        #[heading("busiest", "uplink")]
        UPLINK = "uplink", Fraction, Scalar, Lower, Max, Detail;
        /// Busiest downlink, utilization
        #[noun("downlink utilization")]
        #[heading("busiest", "downlink")]
        DOWNLINK = "downlink", Fraction, Scalar, Lower, Max, Detail;
        /// Busiest simulated CPU, utilization
        NODE_CPU = "node-cpu", Fraction, Scalar, Lower, Max, Detail;
    }

    Machine, Facts {
        /// CPU time per node per second
        #[noun("CPU per node per second")]
        #[featured("CPU per", "node per s")]
        CPU_PER_NODE = "cpu-per-node", Seconds, Scalar, Lower, Mean, Listed => Cost;
        /// Resident memory per node
        #[noun("memory per node")]
        #[featured("memory", "per node")]
        MEMORY_PER_NODE = "memory-per-node", Bytes, Scalar, Lower, Mean, Listed => Cost;
        /// Scheduler lag
        LAG = "lag", Seconds, Distribution, Lower, Merged, Detail;
        /// CPU time of the harness
        HARNESS_CPU = "harness-cpu", Seconds, Scalar, Lower, Mean, Listed;
        /// Peak memory of the harness
        HARNESS_MEMORY = "harness-memory", Bytes, Scalar, Lower, Max, Listed;
    }

    Load, Facts {
        /// Sustained writes per second
        #[noun("sustained write rate")]
        #[unit_suffix(" writes/s")]
        SUSTAINED = "sustained", Count, Scalar, Higher, Mean, Listed;
        /// Highest write rate that passed
        #[noun("highest passing write rate")]
        #[unit_suffix(" writes/s")]
        HIGHEST_PASSING = "highest-passing", Count, Scalar, Higher, Mean, Listed;
        /// Limit on the p99 convergence latency
        #[noun("the convergence limit")]
        CONVERGENCE_LIMIT = "convergence-limit", Seconds, Scalar, Lower, Max, Listed;
    }
}
