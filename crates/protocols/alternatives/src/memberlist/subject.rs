//! The presets, and what the harness needs to know about the model with some settings.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    Error, Features, Preset, Settings, Subject,
    subject::{
        Detector, Gossip, History, Membership, Notes, Probes, State, SuspicionTimeout, Timing, WriteLog,
    },
};

use super::{
    choices::Coordinates,
    config::{MemberlistSettings, SERF_RECONNECT_INTERVAL, push_pull_scale},
    serf, user_message,
    wire::names,
};

impl Settings for MemberlistSettings {
    const PRESETS: &'static [Preset] = &[
        Preset { name: "lan", description: "memberlist's DefaultLANConfig.", values: "" },
        Preset {
            name: "wan",
            description: "memberlist's DefaultWANConfig.",
            values: "
                gossip_nodes = 4
                gossip_interval = '500ms'
                gossip_to_the_dead_time = '60s'
                probe_interval = '5s'
                probe_timeout = '3s'
                suspicion_mult = 6
                push_pull_interval = '60s'
                tcp_timeout = '30s'",
        },
        Preset {
            name: "local",
            description: "memberlist's DefaultLocalConfig, for nodes on one machine.",
            values: "
                gossip_interval = '100ms'
                gossip_to_the_dead_time = '15s'
                probe_timeout = '200ms'
                indirect_checks = 1
                retransmit_mult = 2
                suspicion_mult = 3
                push_pull_interval = '15s'
                tcp_timeout = '1s'",
        },
        Preset {
            name: "serf",
            description: "A Serf agent's defaults: `lan` with the Serf layer.",
            values: "serf = true",
        },
        Preset {
            name: "consul",
            description: "A Consul 1.17 client's defaults: `serf` with Consul's tags and reclaim time.",
            values: "
                serf = true
                tags = 'consul'
                dead_node_reclaim_time = '30s'",
        },
        Preset {
            name: "consul-wan",
            description: "Like `consul`, with the timing that Consul uses between datacenters.",
            values: "
                serf = true
                tags = 'consul'
                dead_node_reclaim_time = '30s'
                gossip_interval = '500ms'
                gossip_to_the_dead_time = '60s'
                probe_interval = '5s'
                probe_timeout = '3s'
                suspicion_mult = 6
                push_pull_interval = '60s'
                tcp_timeout = '30s'",
        },
    ];

    fn adjust_defaults(&mut self, is_set: impl Fn(&str) -> bool) {
        if self.serf && !is_set("coordinates") {
            self.coordinates = Coordinates::On;
        }
        if self.serf && !is_set("reconnect_interval") {
            self.reconnect_interval = SERF_RECONNECT_INTERVAL;
        }
    }

    fn check(&self) -> Result<(), Error> {
        names::check(self.name)
    }

    fn subject(&self) -> Subject {
        let (write_bytes_max, write_limit_reason) = if self.serf {
            (serf::MAX_WRITE_BYTES, " in a 512-byte user event")
        } else {
            (user_message::write_bytes_max(self), " in a 1400-byte UDP packet")
        };
        let model_of = if self.serf { "memberlist 0.2.2 with Serf 0.9.4" } else { "memberlist 0.2.2" };
        let warning = (self.probe_timeout > self.probe_interval).then(|| {
            format!(
                "`node.probe_timeout` ({:?}) exceeds `node.probe_interval` ({:?}), which leaves no time for \
                 indirect probes, so one lost packet can cause a suspicion. Lower the timeout or raise the \
                 interval.",
                self.probe_timeout, self.probe_interval
            )
        });

        Subject {
            supports: Features::default() | Features::ADDRESS_CHANGES,
            period: self.probe_interval,
            detector: Detector {
                probes: Some(Probes {
                    interval: Timing { key: "node.probe_interval", duration: self.probe_interval },
                    timeout: Timing { key: "node.probe_timeout", duration: self.probe_timeout },
                }),
                suspicion_timeout: Some(SuspicionTimeout::Logarithmic(
                    self.probe_interval * self.suspicion_mult as u32,
                )),
                ..Detector::default()
            },
            membership: Membership {
                uses_seeds: !self.rejoin_interval.is_zero(),
                leave_time: super::leave::max_duration(self.serf),
                ..Membership::default()
            },
            gossip: Gossip {
                interval: self.gossip_interval,
                fanout: Some(self.gossip_nodes),
                full_sync_interval: (!self.serf).then_some(self.push_pull_interval),
                full_sync_scale: Some(push_pull_scale),
                ..Gossip::default()
            },
            state: State {
                writes_are_events: true,
                history: Some(if self.serf {
                    History::Log(Arc::new(self.clone()))
                } else {
                    History::LastValues
                }),
                write_bytes_max: Some(write_bytes_max),
                write_limit_reason,
                ..State::default()
            },
            notes: Notes {
                model_of: Some(model_of),
                writes_revised_in: (!self.serf).then_some(2),
                warning,
                ..Notes::default()
            },
            ..Subject::default()
        }
    }
}

impl WriteLog for MemberlistSettings {
    fn capacity(&self, writers: usize, writes_per_second: f64, burst_writes: f64) -> usize {
        serf::buffered_events(self, writers, writes_per_second, burst_writes)
    }

    fn exchange_interval(&self, nodes: usize) -> Duration {
        self.scaled_push_pull_interval(nodes)
    }
}
