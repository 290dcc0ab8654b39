//! Tells a real link that is full from a network that loses packets at any rate.

use rumormill_results::{FleetResult, LimitCause, LostPackets, Resource, Run, Verdict, code};

use crate::bottleneck::is_machine_busy;

/// By the rule of three, a step without losses rules out a loss rate that would have cost it this many packets.
const CONCLUSIVE_PACKETS: f64 = 3.0;

/// Losses depend on the load if they are this many times rarer at lower rates.
const MIN_LOSS_RATIO: f64 = 2.0;

/// A link that is full at one rate can't keep up with this multiple of it.
const MIN_RATE_RATIO: f64 = 3.0;

/// The packet losses in the steps of one test.
#[derive(Default)]
pub(crate) struct NetworkLosses {
    /// The rate and the packets of each step whose losses were acceptable.
    clean: Vec<(f64, LostPackets)>,
    /// Whether the last step was the first with losses, which the next one has to confirm.
    is_retrying: bool,
    confirmed: Option<ConfirmedLoss>,
    /// The highest rate at which losses were the only problem of a step.
    highest_carried_rate: f64,
}

/// The lowest rate at which the network lost packets.
struct ConfirmedLoss {
    rate: f64,
    cause: LimitCause,
    verdict: Verdict,
    /// The share of all packets that was lost at this rate.
    fraction: f64,
    /// The largest share of all packets that was lost at any rate.
    worst_fraction: f64,
}

impl NetworkLosses {
    /// Whether the network lost packets in a step. A busy host drops them too, but that isn't the network's fault.
    pub(crate) fn affect(run: &Run) -> bool {
        run.verdict.has(code::NETWORK_LOSS) && !is_machine_busy(run)
    }

    /// Whether the last step has to run again.
    pub(crate) const fn is_retrying(&self) -> bool {
        self.is_retrying
    }

    /// Records a step. `has_kept_up` says whether it would have passed if it were valid.
    pub(crate) fn record(&mut self, rate: f64, run: &Run, has_kept_up: bool) {
        let was_retry = std::mem::take(&mut self.is_retrying);
        let Some(fleet) = &run.details.fleet else { return };
        let Some(packets) = FleetResult::total_loss(&fleet.agents) else { return };

        if !run.verdict.has(code::NETWORK_LOSS) {
            self.clean.push((rate, packets));
        } else if Self::affect(run) && !was_retry && self.confirmed.is_none() {
            self.is_retrying = true;
        } else if Self::affect(run)
            && let Some(cause) = worst_link(fleet, rate)
        {
            if has_kept_up {
                self.highest_carried_rate = self.highest_carried_rate.max(rate);
            }
            self.confirm(ConfirmedLoss {
                rate,
                cause,
                verdict: run.verdict.clone(),
                fraction: packets.fraction,
                worst_fraction: packets.fraction,
            });
        }
    }

    fn confirm(&mut self, loss: ConfirmedLoss) {
        self.confirmed = Some(match self.confirmed.take() {
            Some(known) => {
                let worst_fraction = known.worst_fraction.max(loss.worst_fraction);
                ConfirmedLoss { worst_fraction, ..if loss.rate < known.rate { loss } else { known } }
            }
            None => loss,
        });
    }

    /// The link that lost packets, if lower rates lost clearly fewer.
    pub(crate) fn full_link(&self) -> Option<&LimitCause> {
        self.confirmed.as_ref().filter(|loss| self.depends_on_load(loss)).map(|loss| &loss.cause)
    }

    /// The verdict of a lossy step, if lower rates may only have passed because they sent too few packets.
    pub(crate) fn constant_loss(&self) -> Option<&Verdict> {
        self.confirmed.as_ref().filter(|loss| !self.depends_on_load(loss)).map(|loss| &loss.verdict)
    }

    /// The [constant loss](Self::constant_loss), once it is clear that lower rates wouldn't avoid it: the network
    /// has carried a much higher rate, and lost about as much there.
    pub(crate) fn unavoidable_loss(&self) -> Option<&Verdict> {
        let loss = self.confirmed.as_ref()?;
        let has_room = self.highest_carried_rate >= MIN_RATE_RATIO * loss.rate;
        self.constant_loss().filter(|_| has_room && MIN_LOSS_RATIO * loss.fraction > loss.worst_fraction)
    }

    fn depends_on_load(&self, loss: &ConfirmedLoss) -> bool {
        let mut lower = LostPackets::default();
        for (_, packets) in self.clean.iter().filter(|(rate, _)| *rate < loss.rate) {
            lower.add(packets.sent, packets.sent.saturating_sub(packets.lost));
        }
        lower.lost as f64 + CONCLUSIVE_PACKETS <= lower.sent as f64 * loss.worst_fraction / MIN_LOSS_RATIO
    }
}

/// The link that lost the most packets. In a tie, as with two hosts, blames the sender, where queues usually overflow.
fn worst_link(fleet: &FleetResult, rate: f64) -> Option<LimitCause> {
    let losses = fleet.agents.iter().filter_map(|agent| Some((agent, agent.loss?)));
    let downlinks = losses.clone().map(|(agent, loss)| (agent, Resource::Downlink, loss.incoming));
    let uplinks = losses.map(|(agent, loss)| (agent, Resource::Uplink, loss.outgoing));

    let (agent, link, packets) = downlinks.chain(uplinks).max_by_key(|(_, _, packets)| packets.lost)?;
    Some(LimitCause::Network { host: agent.name.clone(), link, lost_fraction: packets.fraction, rate })
}

#[cfg(test)]
mod tests {
    use rumormill_results::{AgentResult, NetworkLoss, Problem, Severity};

    use super::*;

    /// Records a step in which host `a` sent `sent` packets to `b`. The recorder rejects more than five losses.
    fn record(losses: &mut NetworkLosses, rate: f64, sent: u64, lost: u64) {
        losses.record(rate, &step(sent, lost), true);
    }

    fn step(sent: u64, lost: u64) -> Run {
        let mut packets = LostPackets::default();
        packets.add(sent, sent - lost);
        let agent =
            |name: &str, loss| AgentResult { name: name.into(), loss: Some(loss), ..AgentResult::default() };
        let agents = vec![
            agent("a", NetworkLoss { outgoing: packets, ..NetworkLoss::default() }),
            agent("b", NetworkLoss { incoming: packets, ..NetworkLoss::default() }),
        ];

        let mut run = Run::default();
        run.details.fleet = Some(FleetResult { agents, ..FleetResult::default() });
        run.verdict.extend((lost > 5).then(|| Problem::new(Severity::Invalid, code::NETWORK_LOSS, "")));
        run
    }

    #[test]
    fn one_retry_confirms_a_full_link() {
        let mut losses = NetworkLosses::default();
        record(&mut losses, 10.0, 1_000, 0);
        record(&mut losses, 40.0, 4_000, 200);
        assert!(losses.is_retrying() && losses.full_link().is_none());

        record(&mut losses, 40.0, 4_000, 200);
        record(&mut losses, 20.0, 2_000, 40);
        assert!(!losses.is_retrying() && losses.constant_loss().is_none());
        let link =
            LimitCause::Network { host: "a".into(), link: Resource::Uplink, lost_fraction: 0.02, rate: 20.0 };
        assert_eq!(losses.full_link(), Some(&link));
    }

    /// Congestion control keeps the losses of a full link about the same, however much is offered.
    #[test]
    fn equal_losses_end_the_search_unless_the_link_may_be_full() {
        for (has_kept_up, lost, is_unavoidable) in [(true, 20, true), (false, 20, false), (true, 6, false)] {
            let mut losses = NetworkLosses::default();
            losses.record(60.0, &step(4_000, 80), has_kept_up);
            losses.record(60.0, &step(4_000, 80), has_kept_up);
            assert!(losses.unavoidable_loss().is_none());

            record(&mut losses, 15.0, 1_000, lost);
            assert_eq!(losses.unavoidable_loss().is_some(), is_unavoidable, "{has_kept_up} {lost}");
        }
    }

    #[test]
    fn a_burst_of_losses_is_forgotten() {
        let mut losses = NetworkLosses::default();
        for lost in [0, 200, 0] {
            record(&mut losses, 40.0, 4_000, lost);
        }
        assert!(losses.full_link().is_none() && losses.constant_loss().is_none());
    }

    #[test]
    fn too_few_packets_to_lose_any_are_no_evidence_of_a_good_network() {
        for (sent, lost) in [(100, 0), (400, 4)] {
            let mut losses = NetworkLosses::default();
            record(&mut losses, 10.0, 1_000, 10);
            record(&mut losses, 10.0, 1_000, 10);
            record(&mut losses, 1.0, sent, lost);
            assert!(losses.full_link().is_none() && losses.constant_loss().is_some(), "{lost} of {sent}");
        }
    }
}
