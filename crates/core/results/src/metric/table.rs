//! The table of all metrics. `docs/design/method.md` explains how they are measured.

use rumormill_protocol::Observations;

use super::{AcrossSeeds, Basis, Better, Kind, Level, Metric, MetricGroup, RegressionRule, Statistic};
use crate::Unit;

/// Declares a constant for each row, and lists them in [`TABLE`].
macro_rules! metrics {
    ($($group:ident, $basis:ident {$(
        #[doc = $description:literal]
        $id:ident = $name:literal, $unit:ident, $kind:ident, $better:ident, $seeds:ident, $level:ident
            $(needs $needs:ident)?
            $(=> $($rule:ident $(at $statistic:ident)?),+)?;
    )+})+) => {
        $($(
            #[doc = $description]
            pub const $id: Metric = Metric {
                base_name: $name,
                description: $description.trim_ascii(),
                unit: Unit::$unit,
                kind: Kind::$kind,
                better: Better::$better,
                across_seeds: AcrossSeeds::$seeds,
                level: Level::$level,
                group: MetricGroup::$group,
                basis: Basis::$basis,
                needs: Observations::empty()$(.union(Observations::$needs))?,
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
//     CONSTANT = "name", Unit, Kind, Better, AcrossSeeds, Level needs OBSERVATION
//         => RegressionRule at Statistic, ...;
// }
//
// A result omits a row if the subject doesn't report the observation that it needs.
//
// `diff` judges the rows that have a rule. Without `at`, the rule applies to the bare name. Most latencies are
// judged by their means, because the medians jump in whole hops, and convergence also by its p99, because a slow
// tail barely moves the mean.
metrics! {
    Bandwidth, Bytes {
        /// Bandwidth (sent per node)
        BANDWIDTH = "bandwidth", Rate, Distribution, Lower, Merged, Main => Shift;
        /// Fault-free bandwidth, mean
        BANDWIDTH_FAULT_FREE = "bandwidth-fault-free", Rate, Scalar, Lower, Mean, Detail;
        /// TCP bandwidth (the rest is UDP)
        TCP = "tcp", Rate, Scalar, Lower, Mean, Listed;
        /// Bandwidth (sent per node), p99 over nodes
        BANDWIDTH_NODE_P99 = "bandwidth-node-p99", Rate, Scalar, Lower, Max, Listed;
        /// Bandwidth (sent per node), max over nodes
        BANDWIDTH_NODE_MAX = "bandwidth-node-max", Rate, Scalar, Lower, Max, Main;
        /// Cluster-wide bandwidth
        BANDWIDTH_CLUSTER = "bandwidth-cluster", Rate, Scalar, Lower, Mean, Main;
        /// Message payload
        PAYLOAD = "payload", Rate, Scalar, Lower, Mean, Detail needs MESSAGES;
        /// Bandwidth saved by zstd
        ZSTD_SAVED = "zstd-saved", Fraction, Scalar, Higher, Mean, Main;
        /// IP packets per node per second
        PACKETS = "packets", Plain, Scalar, Lower, Mean, Main;
        /// Messages per node per second
        MESSAGES = "messages", Plain, Scalar, Lower, Mean, Main needs MESSAGES;
        /// Copies per delivery
        WRITE_COPIES = "write-copies", Precise, Scalar, Lower, Mean, Listed;
        /// Duplicates per delivery
        DUPLICATES = "duplicates", Precise, Scalar, Lower, Mean, Main;
        /// Control messages per write
        CONTROL_MESSAGES = "control-messages", Plain, Scalar, Lower, Mean, Listed needs MESSAGE_DETAILS;
        /// Total bytes sent
        BANDWIDTH_TOTAL = "bandwidth-total", Bytes, Scalar, Lower, Mean, Detail;
        /// Cluster-wide cross-zone bandwidth
        BANDWIDTH_CROSS_ZONE = "bandwidth-cross-zone", Rate, Scalar, Lower, Mean, Listed;
        /// Total bytes sent (kernel count)
        KERNEL_TOTAL = "kernel-total", Bytes, Scalar, Lower, Mean, Detail;
        /// Messages dropped
        DROPPED = "dropped", Count, Scalar, Lower, Sum, Detail needs MESSAGE_DETAILS;
    }

    MessageTypes, Bytes {
        /// Sent for
        BANDWIDTH_FOR = "bandwidth-for", Rate, PerMessageType, Lower, Mean, Detail;
    }

    Convergence, Facts {
        /// Writes
        WRITES = "writes", Count, Scalar, Neither, Mean, Listed needs WRITES;
    }

    Convergence, Times {
        /// Delivery latency (per node)
        DELIVERY = "delivery", Seconds, Distribution, Lower, Merged, Main needs WRITES;
        /// Reliability (live nodes reached)
        RELIABILITY = "reliability", Fraction, Scalar, Higher, Mean, Main needs WRITES;
        /// Time to reach 99% of nodes
        TIME_TO_99PCT = "time-to-99pct", Seconds, Distribution, Lower, Merged, Listed needs WRITES;
        /// Convergence latency
        CONVERGENCE = "convergence", Seconds, Distribution, Lower, Merged, Main needs WRITES
            => Shift at Mean, TTest at P99;
        /// Undelivered writes
        UNDELIVERED = "undelivered", Count, Scalar, Lower, Sum, Main needs WRITES => Safety;
        /// Writes lost with the nodes that held them
        LOST_WRITES = "lost-writes", Count, Scalar, Lower, Sum, Main needs WRITES;
        /// Deliveries missed by new nodes
        UNDELIVERED_NEW = "undelivered-new", Count, Scalar, Lower, Sum, Listed needs WRITES;
        /// Deliveries later lost
        DISAPPEARED = "disappeared", Count, Scalar, Lower, Sum, Listed needs DISAPPEARANCES => Safety;
        /// Rejected writes
        REJECTED_WRITES = "rejected-writes", Count, Scalar, Lower, Sum, Listed needs WRITES => TTest;
        /// Unissued writes
        UNISSUED_WRITES = "unissued-writes", Count, Scalar, Lower, Sum, Listed needs WRITES;
    }

    Throughput, Facts {
        /// Offered writes per second
        OFFERED = "offered", Plain, Scalar, Neither, Mean, Main;
        /// Delivered writes per second
        DELIVERED = "delivered", Plain, Scalar, Higher, Mean, Main;
        /// Writes dropped by the load generator
        DROPPED_WRITES = "dropped-writes", Count, Scalar, Lower, Sum, Detail;
        /// Deliveries per CPU-second
        DELIVERIES_PER_CPU = "deliveries-per-cpu", Count, Scalar, Higher, Mean, Listed;
    }

    Throughput, Times {
        /// Superseded writes
        SUPERSEDED = "superseded", Fraction, Scalar, Lower, Mean, Main;
        /// Backlog growing (1) or steady (0)
        BACKLOG_GROWS = "backlog-grows", Count, Scalar, Lower, Sum, Detail;
        /// Backlog drain time
        BACKLOG_RECOVERY = "backlog-recovery", Seconds, Scalar, Lower, Max, Detail;
    }

    Detection, Facts {
        /// Failed nodes
        FAILURES = "failures", Count, Scalar, Neither, Mean, Listed needs DEATHS;
    }

    Detection, Times {
        /// Time to first suspicion
        FIRST_SUSPECT = "first-suspect", Seconds, Distribution, Lower, Merged, Listed needs SUSPICIONS;
        /// Time to first detection
        FIRST_DEAD = "first-dead", Seconds, Distribution, Lower, Merged, Listed needs DEATHS;
        /// Detection latency
        DETECTION = "detection", Seconds, Distribution, Lower, Merged, Main needs DEATHS => Shift at Mean;
        /// Detection latency per observer
        DETECTION_PER_OBSERVER = "detection-per-observer", Seconds, Distribution, Lower, Merged, Listed
            needs DEATHS;
        /// Undetected crashes
        UNDETECTED = "undetected", Count, Scalar, Lower, Sum, Main needs DEATHS => TTest;
        /// Long restarts that some node never noticed
        UNNOTICED_RESTARTS = "unnoticed-restarts", Count, Scalar, Lower, Sum, Listed needs DEATHS => TTest;
        /// Partition detection, all views
        PARTITION = "partition", Seconds, Scalar, Lower, Max, Listed needs DEATHS;
        /// False suspicions
        FALSE_SUSPICIONS = "false-suspicions", Count, Scalar, Lower, Sum, Listed needs SUSPICIONS;
        /// False positives (live nodes declared dead)
        FALSE_POSITIVES = "false-positives", Count, Scalar, Lower, Sum, Main needs DEATHS => TTest;
        /// False positives with multiple observers
        FALSE_POSITIVES_MULTI_OBSERVER = "false-positives-multi-observer", Count, Scalar, Lower, Sum, Listed
            needs DEATHS;
        /// False positives about healthy nodes, per observer
        FALSE_POSITIVES_HEALTHY = "false-positives-healthy", Count, Scalar, Lower, Sum, Listed needs DEATHS;
        /// False positives between healthy nodes
        FALSE_POSITIVES_BOTH_HEALTHY = "false-positives-both-healthy", Count, Scalar, Lower, Sum, Detail
            needs DEATHS;
        /// Membership recovery time
        RECOVERY = "recovery", Seconds, Scalar, Lower, Max, Main needs DEATHS => TTest;
    }

    CatchUp, Times {
        /// Catch-up time
        CATCH_UP = "catch-up", Seconds, Distribution, Lower, Mean, Main needs CATCH_UP => TTest;
        /// Catch-up traffic per node
        CATCH_UP_BYTES = "catch-up-bytes", Bytes, Distribution, Lower, Mean, Main needs CATCH_UP => TTest;
    }

    Churn, Times {
        /// Perceived restart downtime
        RESTART_MISSING = "restart-missing", Seconds, Distribution, Neither, Mean, Listed needs CHURN;
        /// Join propagation latency
        JOIN_PROPAGATION = "join-propagation", Seconds, Distribution, Lower, Mean, Main needs CHURN => Shift;
        /// Member discovery time after a join
        JOIN_DISCOVERY = "join-discovery", Seconds, Distribution, Lower, Mean, Listed needs CHURN;
        /// Leave propagation latency
        LEAVE_PROPAGATION = "leave-propagation", Seconds, Distribution, Lower, Mean, Listed needs CHURN;
    }

    Consistency, Times {
        /// Diverged nodes
        DIVERGED = "diverged", Count, Scalar, Lower, Sum, Main => Safety;
        /// Lost keys
        LOST_KEYS = "lost-keys", Count, Scalar, Lower, Sum, Main => Safety;
    }

    Election, Times {
        /// Elections
        ELECTIONS = "elections", Count, Scalar, Neither, Mean, Detail;
        /// Election latency
        ELECTION_LATENCY = "election-latency", Seconds, Distribution, Lower, Mean, Listed;
        /// Time without a leader
        LEADERLESS = "leaderless", Seconds, Scalar, Lower, Mean, Listed;
        /// Time with multiple leaders
        TWO_LEADERS = "two-leaders", Seconds, Scalar, Lower, Mean, Listed => Safety;
    }

    Consensus, Times {
        /// Slots with proposals
        PROPOSALS = "proposals", Count, Scalar, Neither, Mean, Detail;
        /// Slots decided by all nodes
        DECIDED = "decided", Count, Scalar, Higher, Mean, Listed;
        /// Decision latency (all nodes)
        DECISION = "decision", Seconds, Distribution, Lower, Mean, Listed;
        /// Slots with conflicting decisions
        CONFLICTING_DECISIONS = "conflicting-decisions", Count, Scalar, Lower, Sum, Listed => Safety;
    }

    Conflicts, Times {
        /// Concurrent write pairs
        CONFLICTS = "conflicts", Count, Scalar, Neither, Mean, Detail;
        /// Reported conflicts
        CONFLICTS_REPORTED = "conflicts-reported", Count, Scalar, Neither, Mean, Detail;
        /// Missed conflicts
        CONFLICTS_MISSED = "conflicts-missed", Count, Scalar, Lower, Sum, Detail;
        /// Spurious conflicts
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
        BOOT = "boot", Seconds, Scalar, Lower, Max, Main => Shift;
        /// Boot traffic per node
        BOOT_BYTES = "boot-bytes", Bytes, Scalar, Lower, Mean, Detail;
    }

    Utilization, Bytes {
        /// Busiest uplink, utilization
        UPLINK = "uplink", Fraction, Scalar, Lower, Max, Detail;
        /// Busiest downlink, utilization
        DOWNLINK = "downlink", Fraction, Scalar, Lower, Max, Detail;
        /// Busiest simulated CPU, utilization
        NODE_CPU = "node-cpu", Fraction, Scalar, Lower, Max, Detail;
    }

    Machine, Facts {
        /// CPU time per node per second
        CPU_PER_NODE = "cpu-per-node", Seconds, Scalar, Lower, Mean, Listed => Cost;
        /// Resident memory per node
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
        SUSTAINED = "sustained", Count, Scalar, Higher, Mean, Listed;
        /// Highest write rate that passed
        HIGHEST_PASSING = "highest-passing", Count, Scalar, Higher, Mean, Listed;
        /// Limit on the p99 convergence latency
        CONVERGENCE_LIMIT = "convergence-limit", Seconds, Scalar, Lower, Max, Listed;
    }
}
