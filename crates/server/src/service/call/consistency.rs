//! How new the answers of a call must be: out of its message.

use std::time::Duration;

use quorate_ledger::{LogTime, Malformed, Name, Revision};
use quorate_node::{Error, ErrorKind, Read, View};
use quorate_proto::v1;
use quorate_proto::v1::read::Kind;
use tokio::time::Instant;

use crate::service::{Caller, Failure, Service};

fn decode(read: Option<v1::Read>) -> Read {
    match read.and_then(|read| read.kind) {
        None | Some(Kind::MaxLagMs(0)) => Read::Linearizable,
        Some(Kind::AtLeast(revision)) => Read::AtLeast(revision),
        Some(Kind::MaxLagMs(ms)) => Read::Stale(Duration::from_millis(ms)),
        Some(Kind::AtRevision(revision)) => Read::AtRevision(revision),
        Some(Kind::AtTimeMs(time)) => Read::AtTime(time),
    }
}

pub(in crate::service) fn is_linearizable(read: Option<v1::Read>) -> bool {
    decode(read) == Read::Linearizable
}

impl Service {
    /// Decodes the consistency of a read that is about to begin, and counts it.
    fn noted(&self, caller: &Caller, message: Option<v1::Read>) -> Read {
        if let Some(Kind::MaxLagMs(ms)) = message.and_then(|read| read.kind) {
            self.refresh.note(ms);
        }
        let read = decode(message);
        if caller.counts_reads {
            self.metrics.note_read(self.node.needs_no_leader(read));
        }
        read
    }

    /// The state that a call is answered from. Nothing may be awaited while it lives.
    pub(in crate::service) async fn view(
        &self,
        caller: &Caller,
        read: Option<v1::Read>,
    ) -> Result<View<'_>, Failure> {
        let view = self.node.view(self.noted(caller, read), caller.deadline).await?;
        caller.sight.check_past(&view).map_err(|unknown| Failure::not_found(unknown, view.revision()))?;
        Ok(view)
    }

    /// The same with the time at which periods, rates and accruals are shown.
    pub(in crate::service) async fn view_and_time(
        &self,
        caller: &Caller,
        read: Option<v1::Read>,
    ) -> Result<(View<'_>, LogTime), Failure> {
        let (earliest, view) = if is_linearizable(read) {
            // By the leader's time, as a command would be decided: this node's clock may be wrong.
            let time = self.reach_present(caller, read).await?;
            (time, self.node.view(Read::AtLeast(0), caller.deadline).await?)
        } else {
            (self.time_of(read), self.view(caller, read).await?)
        };
        let now = earliest.max(view.time());
        Ok((view, now))
    }

    /// The time that a read is of, unless its state is of a later one. The present moves on without events.
    pub(in crate::service) fn time_of(&self, read: Option<v1::Read>) -> LogTime {
        match decode(read) {
            Read::AtRevision(_) => 0,
            Read::AtTime(time) => time,
            Read::Linearizable | Read::AtLeast(_) | Read::Stale(_) => self.now_ms(),
        }
    }

    /// Waits until this node can answer a call; returns the last revision that is to be in the answer.
    pub(in crate::service) async fn reach(
        &self,
        caller: &Caller,
        read: Option<v1::Read>,
    ) -> Result<Revision, Failure> {
        let deadline = caller
            .catch_up_timeout
            .map_or(caller.deadline, |timeout| caller.deadline.min(Instant::now() + timeout));
        let revision = self.node.reach(self.noted(caller, read), deadline).await?;
        Ok(revision.unwrap_or_else(|| self.node.state().revision()))
    }

    /// Waits until the replica is new enough for a dry run. Returns the leader's time, if the leader was asked.
    pub(in crate::service) async fn reach_present(
        &self,
        caller: &Caller,
        read: Option<v1::Read>,
    ) -> Result<LogTime, Failure> {
        match self.noted(caller, read) {
            Read::Linearizable => Ok(self.node.linearize(caller.deadline).await?),
            Read::AtRevision(_) | Read::AtTime(_) => {
                Err(Malformed::new("read", "asks for the past; a check is of the present only").into())
            }
            read => Ok(self.node.reach(read, caller.deadline).await.map(|_| self.node.log_time())?),
        }
    }

    /// Waits for a revision, and fails as soon as the leader shows that there is no such revision yet.
    pub(crate) async fn reach_existing(&self, caller: &Caller, revision: Revision) -> Result<(), Failure> {
        let is_future = async {
            self.node.linearize(caller.deadline).await.ok()?;
            Some(self.node.state().revision()).filter(|last| *last < revision)
        };
        tokio::select! {
            biased;
            reached = self.node.reach(Read::AtLeast(revision), caller.deadline) => Ok(reached.map(drop)?),
            Some(last) = is_future => {
                let problem = format!("there is no revision {revision} yet, the last one is {last}");
                Err(Error::new(ErrorKind::NotYet, problem).into())
            }
        }
    }

    /// Those of some names that are no resources, by a state that is as new as `read` asks.
    pub(crate) async fn unregistered<'a>(
        &self,
        caller: &Caller,
        read: Option<v1::Read>,
        mut names: Vec<&'a str>,
    ) -> Result<Vec<&'a str>, Failure> {
        let state = self.node.view(decode(read), caller.deadline).await?;
        names.retain(|name| Name::parse(name).is_ok_and(|name| state.resource_id(&name).is_none()));
        Ok(names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_says_nothing_and_what_allows_no_lag_is_linearizable() {
        let of = |kind| decode(Some(v1::Read { kind }));
        assert_eq!(decode(None), Read::Linearizable);
        assert_eq!(of(None), Read::Linearizable);
        assert_eq!(of(Some(Kind::MaxLagMs(0))), Read::Linearizable);
        assert_eq!(of(Some(Kind::MaxLagMs(1_500))), Read::Stale(Duration::from_millis(1_500)));
        assert_eq!(of(Some(Kind::MaxLagMs(u64::MAX))), Read::Stale(Duration::from_millis(u64::MAX)));
        assert_eq!(of(Some(Kind::AtLeast(0))), Read::AtLeast(0));
        assert_eq!(of(Some(Kind::AtRevision(0))), Read::AtRevision(0));
        assert_eq!(of(Some(Kind::AtTimeMs(7))), Read::AtTime(7));
    }
}
