//! The holds of this cluster: how they are named, found and changed.

use std::sync::{Arc, OnceLock};

use quorate_client::v1::batch_command::Command;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, v1};

use super::holds::{self, CLUSTER_UID};
use super::plan::Desired;
use super::renewal_timer::RenewalTimer;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::model::object::{Reference, Texts};

const MIN_CLUSTER_VERSION: u32 = 16;

/// That the holds of an object are as they were read.
pub(crate) type Precondition = Option<Box<v1::HoldCondition>>;

pub(crate) struct Ledger {
    pub client: Client,
    /// `kube/CLUSTER`: the consumer of the holds of objects, and the start of their keys.
    pub consumer: String,
    /// Follows from the holds that this replica has seen.
    pub renewals: RenewalTimer,
    /// The uid of the namespace `kube-system`.
    cluster_uid: OnceLock<String>,
    metrics: Arc<Metrics>,
}

impl Ledger {
    pub(crate) fn new(client: Client, consumer: String, metrics: Arc<Metrics>) -> Self {
        Self { client, consumer, renewals: RenewalTimer::default(), cluster_uid: OnceLock::new(), metrics }
    }

    /// A cluster version never falls, so one check is enough.
    pub(crate) async fn check_cluster_version(&self) -> Result<(), Error> {
        let time = Box::pin(self.client.get_time(v1::GetTimeRequest {})).await?;
        if time.cluster_version < MIN_CLUSTER_VERSION {
            return Err(Error::Invalid(format!(
                "quorate kube needs a ledger at cluster version {MIN_CLUSTER_VERSION} or later; \
                 run: quorate cluster upgrade"
            )));
        }
        Ok(())
    }

    pub(crate) fn set_cluster_uid(&self, uid: String) {
        self.cluster_uid.get_or_init(|| uid);
    }

    /// The consumer of another family of this cluster's holds, such as `kube-jobs`.
    pub(crate) fn consumer_of(&self, family: &str) -> String {
        format!("{family}/{}", self.consumer.strip_prefix("kube/").unwrap_or(&self.consumer))
    }

    /// The key of the hold that admitted the object's creation. Its other holds have a suffix.
    pub(crate) fn key(&self, object: &Reference) -> String {
        format!("{}/{}", self.consumer, object.uid)
    }

    pub(crate) fn owner_labels(&self) -> Texts {
        self.cluster_uid.get().map(|uid| (CLUSTER_UID.to_owned(), uid.clone())).into_iter().collect()
    }

    pub(crate) fn reservation(&self, object: &Reference, desired: &Desired) -> v1::ReserveRequest {
        let mut labels = object.labels();
        labels.extend(self.owner_labels());
        let consumer = self.consumer.clone();
        v1::ReserveRequest {
            lines: holds::lines(&desired.scope, &desired.amounts),
            defer_cost: desired.defer_cost,
            key: self.key(object),
            job: object.job(),
            consumer,
            labels,
            ..Default::default()
        }
    }

    /// The object of a hold, unless another cluster made it.
    pub(crate) fn owner(&self, hold: &v1::Hold) -> Option<Reference> {
        Reference::of_hold(hold).filter(|_| self.is_own(hold))
    }

    pub(crate) fn is_own(&self, hold: &v1::Hold) -> bool {
        hold.labels.get(CLUSTER_UID).is_none_or(|uid| Some(uid) == self.cluster_uid.get())
    }

    /// The live holds of an object, oldest first.
    pub(crate) async fn holds_of(
        &self,
        client: &Client,
        object: &Reference,
    ) -> Result<v1::ListHoldsResponse, Error> {
        self.list_holds(client, &object.job(), |hold| self.owner(hold).as_ref() == Some(object)).await
    }

    /// The ledger's revision and epoch, by a read that finds nothing.
    pub(crate) async fn position(&self) -> Result<(u64, Option<u64>), Error> {
        let found = self.list_holds(&self.client, "namespaces/kube-system", |_| false).await?;
        Ok((found.revision, Some(found.epoch_id).filter(|id| *id > 0)))
    }

    /// All pages of this consumer's holds for a job; "" is any.
    pub(crate) async fn list_holds(
        &self,
        client: &Client,
        job: &str,
        is_wanted: impl Fn(&v1::Hold) -> bool,
    ) -> Result<v1::ListHoldsResponse, Error> {
        let mut all = v1::ListHoldsResponse::default();
        loop {
            let request = v1::ListHoldsRequest {
                job: job.to_owned(),
                consumer: self.consumer.clone(),
                page_size: 1_000,
                page_token: all.next_page_token,
                ..Default::default()
            };
            let mut page = Box::pin(client.list_holds(request)).await?;
            page.holds.iter().for_each(|hold| self.renewals.note(hold));
            page.holds.retain(&is_wanted);
            all.holds.append(&mut page.holds);
            all = v1::ListHoldsResponse { holds: all.holds, ..page };
            if all.next_page_token.is_empty() {
                return Ok(all);
            }
        }
    }

    pub(crate) async fn send(&self, command: Command) -> Result<(), Error> {
        self.batch(vec![command]).await?.into_iter().try_for_each(|part| holds::outcome(part).map(drop))
    }

    pub(crate) async fn batch(&self, commands: Vec<Command>) -> Result<Vec<v1::BatchResult>, Error> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let wrap = |command| v1::BatchCommand { command: Some(command), ..Default::default() };
        let request =
            v1::BatchRequest { commands: commands.into_iter().map(wrap).collect(), ..Default::default() };
        let id = Box::pin(self.client.new_request_id()).await?;
        Ok(Box::pin(self.client.batch(id, request)).await?.results)
    }

    /// A booking may deny the commit of a hold that is not lasting. Its object exists all the same.
    pub(crate) async fn commit(&self, hold_id: u64) -> Result<bool, Error> {
        let mut error = None;
        for force in [false, true] {
            let id = Box::pin(self.client.new_request_id()).await?;
            let request = v1::CommitRequest { hold_id, force, ..Default::default() };
            error = Box::pin(self.client.commit(id, request)).await.err().map(Error::from);
            if !matches!(error.as_ref().and_then(Error::reason), Some(Reason::Denied(_))) {
                break;
            }
        }
        self.took_effect("commit", error)
    }

    pub(crate) async fn start_cost(&self, hold_id: u64) -> Result<bool, Error> {
        let id = Box::pin(self.client.new_request_id()).await?;
        let request = v1::StartCostRequest { hold_id, ..Default::default() };
        self.took_effect(
            "start_cost",
            Box::pin(self.client.start_cost(id, request)).await.err().map(Error::from),
        )
    }

    pub(crate) async fn release(&self, hold_id: u64, if_unchanged: Precondition) -> Result<bool, Error> {
        let id = Box::pin(self.client.new_request_id()).await?;
        let request = v1::ReleaseRequest { hold_id, if_unchanged, ..Default::default() };
        self.took_effect("release", Box::pin(self.client.release(id, request)).await.err().map(Error::from))
    }

    pub(crate) async fn shrink(
        &self,
        hold_id: u64,
        lines: Vec<v1::HoldAmount>,
        if_unchanged: Precondition,
    ) -> Result<bool, Error> {
        let id = Box::pin(self.client.new_request_id()).await?;
        let request = v1::ResizeRequest { hold_id, lines, if_unchanged, ..Default::default() };
        self.took_effect(
            "shrink",
            Box::pin(self.client.resize_with(id, request)).await.err().map(Error::from),
        )
    }

    /// Whether a change took effect: another replica or the hold's expiry may have come first.
    pub(crate) fn took_effect(&self, action: &str, error: Option<Error>) -> Result<bool, Error> {
        let Some(error) = error else {
            self.metrics.count_change(action);
            return Ok(true);
        };
        if error.is_lost_race() { Ok(false) } else { Err(error) }
    }

    pub(crate) fn report_foreign(&self, consumer: &str, count: u32) {
        if count > 0 {
            let cluster = consumer.split_once('/').map_or(consumer, |(_, cluster)| cluster);
            let problem = format!(
                "{count} holds of {consumer} are not of this cluster, and are left alone; does another have the same \
                 --cluster? After a rebuild, run: quorate kube cleanup --cluster {cluster} --keep {}",
                self.cluster_uid.get().map_or("UID", String::as_str)
            );
            self.metrics.report("reconcile", &Error::Invalid(problem));
        }
    }
}
