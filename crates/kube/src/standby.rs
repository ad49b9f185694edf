//! A denied pod that could reclaim its guarantee leaves a *standby*: a waiter whose room passes to the pod's retry.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_client::v1;
use quorate_client::v1::batch_command::Command;
use quorate_client::v1::rejection::Reason;

use crate::holds::{self, is_waiting};
use crate::reserve::Demand;
use crate::{Error, Kube, release_hold};

pub(super) const FAMILY: &str = "kube-standby";
/// Above the longest backoff of Kubernetes' controllers, 1,000 s.
const TTL_MS: u64 = 20 * 60_000;
/// Above the default, or a preemptible Job of the pod's own team could keep its guarantee.
const PRIORITY: i32 = 1;
const SIZE: &str = "size";
const WAIT_MS: u64 = 24 * 3_600_000;
const HANDOVER_MS: u64 = 1_000;
const POLL: Duration = Duration::from_secs(2);

/// The jobs that have a standby, so that other admissions need no further call.
#[derive(Default)]
pub(super) struct Standbys(Mutex<BTreeSet<String>>);

type Reserved = Result<v1::ReserveResponse, Error>;

/// A checksum of the lines.
fn size(request: &v1::ReserveRequest) -> String {
    let lines: Vec<_> =
        request.lines.iter().map(|it| [&*it.scope, &it.resource, &it.amount].join(" ")).collect();
    format!("{:08x}", crc32c::crc32c(lines.join("\n").as_bytes()))
}

impl Kube {
    fn standby_jobs(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.standbys.0.lock().expect("nothing panics while it holds the standbys")
    }

    pub(super) async fn keep_standbys_current(self: Arc<Self>) {
        loop {
            if self.has_version_15() {
                let before = self.standby_jobs().clone();
                match holds::list(&self.client, &self.consumer(FAMILY), "").await {
                    Ok(listed) => {
                        let mut jobs = self.standby_jobs();
                        jobs.retain(|job| !before.contains(job));
                        jobs.extend(listed.holds.into_iter().map(|hold| hold.job));
                    }
                    Err(error) => self.report("list standbys", &error),
                }
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Follows up the reservation of a new pod. A failure here keeps its outcome: a denial must not fail open.
    pub(super) async fn with_standby(
        &self,
        demand: &Demand<'_>,
        request: v1::ReserveRequest,
        reserved: Reserved,
    ) -> Reserved {
        let (job, size) = (format!("pods/{}", demand.object.namespace), size(&request));
        let request = v1::ReserveRequest { priority: PRIORITY, ..request };
        let is_denied = matches!(reserved.as_ref().err().and_then(Error::reason), Some(Reason::Denied(_)));
        if !(is_denied || reserved.is_ok() && self.standby_jobs().contains(&job)) {
            return reserved;
        }
        let following = async {
            let listed = holds::list(&self.client, &self.consumer(FAMILY), &job).await?;
            let own = listed.holds.iter().find(|hold| hold.labels.get(SIZE) == Some(&size));
            for standby in own.into_iter().chain(&listed.holds) {
                if is_denied
                    && !is_waiting(standby)
                    && self.fits_without(vec![standby.hold_id], &request).await?
                {
                    return self.hand_over(standby.hold_id, request).await;
                }
            }
            match own {
                Some(standby) if !is_denied => release_hold(&self.client, standby.hold_id).await?,
                None if is_denied && demand.owner.is_some() => {
                    self.leave_standby(request, job, listed.revision).await?;
                }
                _ => {}
            }
            Ok(None)
        };
        let followed = tokio::time::timeout_at(demand.waits_until, following).await;
        let handed = followed.unwrap_or(Err(Error::Later("no answer in time"))).unwrap_or_else(|error| {
            self.report(&format!("reclaim for {}", demand.object.job()), &error);
            None
        });
        handed.map_or(reserved, Ok)
    }

    async fn leave_standby(
        &self,
        request: v1::ReserveRequest,
        job: String,
        revision: u64,
    ) -> Result<(), Error> {
        let mut request = v1::ReserveRequest {
            key: String::new(),
            consumer: self.consumer(FAMILY),
            job,
            wait_ms: Some(WAIT_MS),
            ttl_ms: Some(TTL_MS),
            ..request
        };
        let preview = loop {
            match Box::pin(self.client.check(request.clone())).await.map_err(Error::from) {
                Ok(preview) => break preview,
                Err(error) => match error.reason() {
                    Some(Reason::TtlTooLong(limit)) => request.ttl_ms = Some(limit.maximum_ms),
                    Some(Reason::Denied(_)) => return Ok(()),
                    _ => return Err(error),
                },
            }
        };
        if preview.displaced.is_empty() && preview.displaced_omitted == 0 {
            return Ok(());
        }
        // Equal pods that are denied at one revision leave one standby.
        request.key = format!("{}/{}/{}#{revision}", request.consumer, request.job, size(&request));
        request.labels = self.owner_labels();
        request.labels.insert(SIZE.to_owned(), size(&request));
        let job = request.job.clone();
        holds::reserve(&self.client, request).await?;
        self.standby_jobs().insert(job);
        Ok(())
    }

    /// The pod queues before the standby ends, and in the same log entry, so that no borrower gets the room between.
    async fn hand_over(
        &self,
        standby: u64,
        request: v1::ReserveRequest,
    ) -> Result<Option<v1::ReserveResponse>, Error> {
        let request = v1::ReserveRequest {
            key: format!("{}#s{standby}", request.key),
            wait_ms: Some(HANDOVER_MS),
            ..request
        };
        let release = v1::ReleaseRequest { hold_id: standby, ..Default::default() };
        let results = self.batch(vec![Command::Reserve(request), Command::Release(release)]).await?;
        let Some(v1::batch_result::Result::Reserve(queued)) =
            results.into_iter().next().and_then(|it| it.result)
        else {
            return Ok(None);
        };
        if Box::pin(self.client.get_hold(queued.hold_id))
            .await?
            .hold
            .is_some_and(|hold| hold.state() == v1::HoldState::Held)
        {
            return Ok(Some(queued));
        }
        release_hold(&self.client, queued.hold_id).await.map(|()| None)
    }
}
