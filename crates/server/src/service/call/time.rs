//! The time of the cluster, for clients and for the commands that a node makes.

use std::time::Duration;

use quorate_node::{Error, ErrorKind, Times};
use quorate_proto::v1;
use tokio::time::{Instant, sleep};

use crate::service::{Caller, Failure, Service};

const TIME_POLL: Duration = Duration::from_millis(20);

impl Service {
    pub(in crate::service) async fn get_time(
        &self,
        caller: &Caller,
        _: v1::GetTimeRequest,
    ) -> Result<v1::GetTimeResponse, Failure> {
        let times = self.leader_times(caller).await?;
        let state = self.node.state();
        let request_time_ms = times.for_request_id(&state, caller.session.identity().tenant());
        Ok(v1::GetTimeResponse {
            request_time_ms,
            time_of_day_ms: times.day,
            log_time_ms: times.log,
            cluster_version: state.version(),
        })
    }

    /// A linearizable read of the time. A leader that has only just won or lost its term does not know it, and says 0.
    pub(in crate::service) async fn leader_times(&self, caller: &Caller) -> Result<Times, Error> {
        self.leader_times_by(caller.deadline).await
    }

    pub(in crate::service) async fn leader_times_by(&self, deadline: Instant) -> Result<Times, Error> {
        while Instant::now() < deadline {
            match self.node.leader_times(deadline).await? {
                Times { log: 0, .. } => sleep(TIME_POLL).await,
                times => return Ok(times),
            }
        }
        Err(Error::new(ErrorKind::Untried, "it was not tried: no leader knew the time before the deadline"))
    }
}
