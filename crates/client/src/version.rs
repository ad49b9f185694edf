//! The check of the cluster version: once before the first command, and for a request with a newer field.
//!
//! Reads and changes of the membership need no version, since a cluster that awaits its upgrade still serves them.

use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either, Ready, ok};
use quorate_base::reason;
use quorate_proto::version::{Requirement, Versioned};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use tonic::Status;

use crate::v1::rejection::{PreconditionFailed, Reason};
use crate::{Client, ClientError, v1};

/// Every command needs this. A node of an older release would ignore fields that have no option `since`.
pub(super) const COMMANDS: Requirement = Requirement { version: 16, subject: "this client" };

#[derive(Debug, Default)]
pub(super) struct ClusterVersion {
    /// The highest that a node has reported. It never falls, so a check that has passed stays passed.
    known: AtomicU32,
    /// Held by the call that asks, so that concurrent calls share its answer.
    asking: Mutex<()>,
}

impl ClusterVersion {
    pub(super) fn note(&self, version: u32) {
        self.known.fetch_max(version, Ordering::Relaxed);
    }

    fn meets(&self, needed: Requirement) -> bool {
        self.known.load(Ordering::Relaxed) >= needed.version
    }
}

/// Boxed where it asks the cluster, which is rare and would make the future of every call large.
type Check<'a> = Either<BoxFuture<'a, Result<(), ClientError>>, Ready<Result<(), ClientError>>>;

impl Client {
    /// Passes if the cluster has a version whose members all know the request's fields.
    pub(super) fn check_fields(&self, request: &impl Versioned) -> Check<'_> {
        match request.newest_field() {
            Some(field) => self.require(field, self.deadline()),
            None => Either::Right(ok(())),
        }
    }

    /// Asks the cluster unless it is known to have the version. That is a read, so no error is an unknown outcome.
    pub(super) fn require(&self, needed: Requirement, deadline: Instant) -> Check<'_> {
        if self.inner.version.meets(needed) {
            Either::Right(ok(()))
        } else {
            Either::Left(self.ask_for_version(needed, deadline).boxed())
        }
    }

    async fn ask_for_version(&self, needed: Requirement, deadline: Instant) -> Result<(), ClientError> {
        // In an outage each call asks in the end, so that its error and its circuit breaker show the cause.
        let patience = self.inner.try_timeout.min(deadline.saturating_duration_since(Instant::now()) / 2);
        let _turn = timeout(patience, self.inner.version.asking.lock()).await;
        if self.inner.version.meets(needed) {
            return Ok(());
        }
        match self.get_time_by(deadline).await?.cluster_version {
            version if version < needed.version => Err(upgrade_required(needed, version)),
            _ => Ok(()),
        }
    }
}

pub(super) fn upgrade_required(needed: Requirement, version: u32) -> ClientError {
    let violation = needed.violation(version);
    let status = Status::failed_precondition(violation.clone());
    let failed =
        PreconditionFailed { reason: reason::UPGRADE_REQUIRED.to_owned(), violations: vec![violation] };
    let rejection = v1::Rejection { reason: Some(Reason::PreconditionFailed(failed)), ..Default::default() };
    ClientError::Rejected { status, rejection: Some(Box::new(rejection)) }
}
