use std::time::Duration;

use rumormill_harness::{ClusterError, NodeSnapshot};
use tracing::info;

use super::{FleetCluster, OnLoss, connection::ConnectionError, link::AgentLink};
use crate::message::{AgentRequest, Reply};

impl FleetCluster {
    /// Sends a request to all agents and waits for their answers. An agent that does not answer is lost.
    pub(super) fn ask(
        &mut self,
        request: impl Fn(&AgentLink) -> AgentRequest,
    ) -> Result<Vec<(usize, Reply)>, ClusterError> {
        self.flush()?;
        for link in self.agents.iter().filter(|link| !link.lost) {
            link.connection.send_request(request(link));
        }
        let mut replies = Vec::new();
        for number in 0..self.agents.len() {
            let link = &self.agents[number];
            if link.lost {
                continue;
            }
            match link.connection.read_answer(&self.wait_policy) {
                Ok(parts) => replies.extend(parts.into_iter().map(|part| (number, part))),
                Err(error) => self.lose(number, &error),
            }
        }
        self.failure()?;
        Ok(replies)
    }

    /// Sends a request without an answer to all agents.
    pub(super) fn broadcast(&mut self, request: impl Fn() -> AgentRequest) {
        for link in self.agents.iter().filter(|link| !link.lost) {
            link.connection.send_request(request());
        }
    }

    /// Sends all waiting actions.
    pub(super) fn flush(&mut self) -> Result<(), ClusterError> {
        for link in self.agents.iter_mut().filter(|link| !link.lost) {
            if let Some(actions) = link.actions.take() {
                link.connection.send_request(AgentRequest::Act(actions));
            }
        }
        self.failure()
    }

    /// Marks agents as lost if their connection has ended.
    pub(super) fn check_agents(&mut self) -> Result<(), ClusterError> {
        for number in 0..self.agents.len() {
            let link = &self.agents[number];
            if link.lost {
                continue;
            }
            match link.connection.next_reply(Duration::ZERO, &self.wait_policy) {
                Ok(None) => {}
                Ok(Some(Reply::Failed(why))) => self.lose(number, &ConnectionError::AgentFailed(why)),
                Err(error) => self.lose(number, &error),
                Ok(Some(_)) => drop(self.reject_answer(number)),
            }
        }
        self.failure()
    }

    pub(super) fn lose(&mut self, number: usize, error: &ConnectionError) {
        let link = &mut self.agents[number];
        if link.lost {
            return;
        }
        info!(%error, "lost {}", link.name);
        link.lost = true;
        link.connection.end();
        link.connection.cut();
        for node in &mut link.snapshot.last.nodes {
            *node = NodeSnapshot {
                traffic_counters: std::mem::take(&mut node.traffic_counters),
                messages_dropped: node.messages_dropped,
                crashed: true,
                ..NodeSnapshot::default()
            };
        }
        let name = link.name.clone();
        let all = self.agents.iter().all(|link| link.lost);
        if self.on_loss == OnLoss::End || all {
            self.failed.get_or_insert(format!("lost {name}: {error}"));
        }
    }

    pub(super) fn failure(&self) -> Result<(), ClusterError> {
        self.failed.as_ref().map_or(Ok(()), |why| Err(ClusterError::Fleet(why.clone())))
    }

    /// Handles an answer that does not fit the request.
    pub(super) fn reject_answer(&mut self, number: usize) -> ClusterError {
        self.lose(number, &ConnectionError::InvalidAnswer);
        ClusterError::Fleet(format!("the answer of {} is not valid", self.agents[number].name))
    }
}
