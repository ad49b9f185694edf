//! The reservation that admits a create or a growth. It expires, since the request may still fail.

use std::sync::Arc;

use quorate_base::reason;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, v1};
use tokio::time::Instant;

use super::reclaim::Reclaimer;
use crate::accounting::sizer::Sizer;
use crate::accounting::standby::Standbys;
use crate::api::watch::Watches;
use crate::common::error::Error;
use crate::controller::pending::{Grant, PendingAdmissions};
use crate::ledger::catalog::Catalog;
use crate::ledger::client::Ledger;
use crate::ledger::dry_run::check_as_committed;
use crate::ledger::holds::{self, BASE};
use crate::ledger::plan::{self, Desired};
use crate::model::footprint::Footprint;
use crate::model::marks::BOOKING;
use crate::model::object::{Owner, Reference};
use crate::model::usage::growth;
use crate::model::workload::{OWNER, Workload};

/// One, and another for each rejection that can be corrected.
const MAX_ATTEMPTS: u8 = 5;

/// A create or an update that takes more.
pub(super) struct AdmissionDemand<'a> {
    pub review_uid: &'a str,
    pub object: Reference,
    pub owner: Option<&'a Owner>,
    /// Of a new plain pod.
    pub workload: Option<Workload>,
    /// The end of a wait for the owner's window.
    pub waits_until: Instant,
    pub scope: String,
    /// `None` for a create.
    pub old: Option<Footprint>,
    pub new: Footprint,
    pub booking_id: u64,
    /// A service outlives the windows of its booking, so its pods also start outside them.
    pub is_replica: bool,
    /// Otherwise the hold prepays its TTL, which a rate on the budget may never allow.
    pub defer_cost: bool,
    pub is_dry_run: bool,
}

/// The warnings for the object's author, or `None` if there is nothing to count.
type Reserved = Result<Option<Vec<String>>, Error>;

const OUTLIVES_RUN: &str =
    "a quota has a max-run, which stops only queued Jobs and pods: this object outlives it";

fn warnings(grant: &v1::ReserveResponse) -> Vec<String> {
    grant.warnings.iter().map(quorate_describe::over_text).collect()
}

pub(crate) struct Reserver {
    pub admission_ttl_ms: u64,
    pub fails_open: bool,
    pub watches: Arc<Watches>,
    pub ledger: Arc<Ledger>,
    pub catalog: Arc<Catalog>,
    pub sizer: Arc<Sizer>,
    pub standbys: Arc<Standbys>,
    pub pending: Arc<PendingAdmissions>,
    pub reclaimer: Reclaimer,
}

impl Reserver {
    pub(super) async fn reserve(&self, client: &Client, mut demand: AdmissionDemand<'_>) -> Reserved {
        let (mut attempt, mut skipped) = (0, None);
        loop {
            let error = match Box::pin(self.try_reserve(client, &demand, attempt)).await {
                Err(error) if attempt + 1 < MAX_ATTEMPTS => error,
                ended => return Ok(ended?.map(|warnings| warnings.into_iter().chain(skipped).collect())),
            };
            match error.reason() {
                Some(Reason::UnknownQuotas(_) | Reason::UnknownResources(_)) => {
                    self.catalog.forget_quotas();
                    self.catalog.refresh(&self.ledger.client).await?;
                }
                Some(Reason::TtlTooLong(limit)) => {
                    self.catalog.note_max_ttl(&demand.scope, limit.maximum_ms);
                }
                // A role without `force` may not defer a cost.
                _ if error.precondition() == reason::PERMISSION_DENIED && demand.defer_cost => {
                    demand.defer_cost = false;
                }
                _ if Box::pin(self.takes_ordinary_room(&demand, &error)).await => {
                    let id = std::mem::take(&mut demand.booking_id);
                    skipped = Some(format!(
                        "booking {id} is not open or has no room, so the pod takes ordinary room"
                    ));
                }
                _ => return Err(error),
            }
            attempt += 1;
        }
    }

    async fn takes_ordinary_room(&self, demand: &AdmissionDemand<'_>, refusal: &Error) -> bool {
        let Some(workload) = demand.workload.as_ref().filter(|_| demand.is_replica && demand.booking_id != 0)
        else {
            return false;
        };
        // A failed read must not fail open, and ordinary room is within every limit.
        let leaves =
            tokio::time::timeout_at(demand.waits_until, self.standbys.leaves_booking(workload, refusal))
                .await;
        !matches!(leaves, Ok(Ok(false)))
    }

    async fn try_reserve(&self, client: &Client, demand: &AdmissionDemand<'_>, attempt: u8) -> Reserved {
        let AdmissionDemand { object, scope, .. } = demand;
        let base = demand.old.as_ref().map(|old| self.sizer.convert(old)).transpose()?.unwrap_or_default();
        // No update changes the GPUs of a pod.
        let new = match demand.old {
            Some(_) => self.sizer.convert(&demand.new)?,
            None => self.sizer.convert_placed(&demand.new).await?,
        };
        let amounts = self.catalog.governed(client, scope, growth(&base, &new)).await?;
        if amounts.is_empty() {
            return Ok(None);
        }
        let owner = match self.watches.check(&object.kind) {
            Ok(()) => demand.owner.filter(|_| demand.old.is_none()),
            // Without a watch no window would ever open.
            Err(_) if self.fails_open => None,
            Err(error) => return Err(error),
        };
        let held = Desired { scope: scope.clone(), amounts, defer_cost: demand.defer_cost };
        let ttl_ms = self.catalog.max_ttl_ms(scope).unwrap_or(self.admission_ttl_ms);
        let mut request =
            v1::ReserveRequest { booking_id: demand.booking_id, ..self.ledger.reservation(object, &held) };
        if demand.old.is_some() || attempt > 0 {
            request.key = format!("{}#{}.{attempt}", request.key, demand.review_uid);
        }
        if let Some(workload) = demand.workload.as_ref().filter(|it| it.is_service()) {
            request.labels.insert(OWNER.to_owned(), workload.owner.clone());
            if demand.booking_id != 0 {
                request.labels.insert(BOOKING.to_owned(), demand.booking_id.to_string());
            }
        }
        if demand.is_dry_run {
            return check_as_committed(client, request).await.map(|grant| Some(warnings(&grant)));
        }
        if demand.old.is_some() {
            let base = format!("{:08x}", crc32c::crc32c(format!("{base:?}").as_bytes()));
            if Box::pin(self.renew_same(client, object, &base, &held, ttl_ms)).await? {
                return Ok(Some(Vec::new()));
            }
            request.labels.insert(BASE.to_owned(), base);
        }
        let id = if demand.old.is_some() { request.key.clone() } else { object.uid.clone() };
        let slot = match self.pending.slot(object, owner, demand.waits_until).await {
            Ok(slot) => slot,
            // An outage of the ledger fills the window too, and the failure mode decides then.
            Err(throttled) => return check_as_committed(client, request).await.and(Err(throttled)),
        };
        // An object has no end, so it must not backfill before a booking.
        let request = v1::ReserveRequest { lasting: true, ttl_ms: Some(ttl_ms), ..request };
        let mut reserved = holds::reserve(client, request.clone()).await;
        if demand.booking_id == 0 {
            reserved = Box::pin(self.reclaimer.with_standby(demand, request, reserved)).await;
        }
        let grant = reserved?;
        let (hold_id, mut warnings, at) = (grant.hold_id, warnings(&grant), Instant::now());
        slot.fill(Grant { id, object: object.clone(), hold_id, held, ttl_ms, admitted_at: at, at });
        // The ledger notes a max-run. A failed read only leaves the renewal to the next reconcile.
        if !grant.notes.is_empty()
            && let Ok(v1::GetHoldResponse { hold: Some(hold), .. }) = Box::pin(client.get_hold(hold_id)).await
            && hold.ends_at_ms != 0
        {
            self.ledger.renewals.note(&hold);
            warnings.push(OUTLIVES_RUN.to_owned());
        }
        Ok(Some(warnings))
    }

    /// An update is admitted anew after each conflict. Only one attempt can be stored, so they share a hold.
    async fn renew_same(
        &self,
        client: &Client,
        object: &Reference,
        base: &str,
        more: &Desired,
        ttl_ms: u64,
    ) -> Result<bool, Error> {
        let holds = self.ledger.holds_of(client, object).await?.holds;
        let same = holds.iter().find(|hold| {
            hold.labels.get(BASE).is_some_and(|label| label == base)
                && plan::holds_exactly(hold, &more.scope, &more.amounts)
        });
        let Some(same) = same else { return Ok(false) };
        let id = Box::pin(client.new_request_id()).await?;
        match Box::pin(client.renew(id, same.hold_id, ttl_ms)).await.map_err(Error::from) {
            Err(error) if error.is_lost_race() => Ok(false),
            renewed => renewed.map(|_| true),
        }
    }
}
