//! The holds of objects: how they are named, found and made.

use quorate_client::v1::batch_command::Command;
use quorate_client::{Client, ClientError, v1};

use super::plan::{self, Desired};
use crate::Kube;
use crate::common::error::Error;
use crate::model::object::{Reference, Texts};
use crate::model::usage::{self, Amounts};

pub(crate) const CLUSTER_UID: &str = "cluster-uid";
/// The label of a hold for growth: a checksum of what the object took before.
pub(crate) const BASE: &str = "base";
/// The label of a queued pod's hold or standby: its priority, borrowing and booking.
pub(crate) const TERMS: &str = "terms";
/// The label of a plain replica's hold: the booking that it was granted from.
pub(crate) const BOOKING: &str = "booking";

pub(crate) fn lines(scope: &str, amounts: &Amounts) -> Vec<v1::Line> {
    let lines = amounts.iter().map(|(resource, amount)| v1::Line {
        scope: scope.to_owned(),
        resource: resource.clone(),
        amount: amount.normalize().to_string(),
        ..Default::default()
    });
    lines.collect()
}

pub(crate) async fn reserve(
    client: &Client,
    request: v1::ReserveRequest,
) -> Result<v1::ReserveResponse, Error> {
    let id = Box::pin(client.new_request_id()).await?;
    Ok(Box::pin(client.reserve(id, request)).await?)
}

/// The holds and waiters of a job, or of all for "", with the revision of the first page.
pub(crate) async fn list(client: &Client, consumer: &str, job: &str) -> Result<v1::ListHoldsResponse, Error> {
    let (consumer, job) = (consumer.to_owned(), job.to_owned());
    list_matching(client, v1::ListHoldsRequest { job, consumer, ..Default::default() }).await
}

/// The same for any filter.
pub(crate) async fn list_matching(
    client: &Client,
    filter: v1::ListHoldsRequest,
) -> Result<v1::ListHoldsResponse, Error> {
    let filter = v1::ListHoldsRequest { include_waiters: true, page_size: 1_000, ..filter };
    let page =
        |page_token| Box::pin(client.list_holds(v1::ListHoldsRequest { page_token, ..filter.clone() }));
    let mut all = page(String::new()).await?;
    while !all.next_page_token.is_empty() {
        let mut next = page(all.next_page_token).await?;
        all.holds.append(&mut next.holds);
        all.next_page_token = next.next_page_token;
    }
    Ok(all)
}

/// The answer to one command of a batch.
pub(crate) fn outcome(part: v1::BatchResult) -> Result<Option<v1::batch_result::Result>, Error> {
    match part.result {
        Some(v1::batch_result::Result::Rejection(rejection)) => {
            let status = tonic::Status::new(part.code.into(), part.message);
            Err(ClientError::Rejected { status, rejection: Some(rejection) }.into())
        }
        _ if part.code != 0 => Err(Error::Later("the outcome of a command is unknown")),
        result => Ok(result),
    }
}

pub(crate) fn is_waiting(hold: &v1::Hold) -> bool {
    hold.state() == v1::HoldState::Waiting
}

/// The amounts that some holds take.
pub(crate) fn total<'a>(holds: impl IntoIterator<Item = &'a v1::Hold>) -> Result<Amounts, Error> {
    let mut total = Amounts::new();
    for hold in holds.into_iter().filter(|hold| !is_waiting(hold)) {
        usage::add(&mut total, amounts(hold)?);
    }
    Ok(total)
}

/// The amounts that a hold takes or waits for, by resource.
pub(crate) fn amounts(hold: &v1::Hold) -> Result<Amounts, Error> {
    amounts_of(&hold.lines)
}

pub(crate) fn requested(request: &v1::ReserveRequest) -> Result<Amounts, Error> {
    request.lines.iter().map(|line| Ok((line.resource.clone(), plan::amount(&line.amount)?))).collect()
}

pub(crate) fn amounts_of(lines: &[v1::HoldLine]) -> Result<Amounts, Error> {
    lines
        .iter()
        .map(|line| Ok((line.resource.clone(), plan::amount(&line.held)? + plan::amount(&line.used)?)))
        .collect()
}

/// The command that sets a hold to `kept`, or releases it, unless the hold has changed since it was read.
pub(crate) fn resizing(hold: &v1::Hold, kept: &Amounts) -> Command {
    let (hold_id, epoch_id) = (hold.hold_id, Some(hold.epoch_id).filter(|id| *id > 0));
    let if_unchanged =
        Some(Box::new(v1::HoldCondition { revision: hold.revision, epoch_id, ..Default::default() }));
    if kept.is_empty() {
        return Command::Release(v1::ReleaseRequest { hold_id, if_unchanged, ..Default::default() });
    }
    let lines = hold.lines.iter().map(|line| v1::HoldAmount {
        scope: line.scope.clone(),
        resource: line.resource.clone(),
        amount: kept.get(&line.resource).copied().unwrap_or_default().normalize().to_string(),
    });
    Command::Resize(v1::ResizeRequest { hold_id, lines: lines.collect(), if_unchanged, ..Default::default() })
}

impl Kube {
    /// The consumer of another family of this cluster's holds, such as `kube-jobs`.
    pub(crate) fn consumer(&self, family: &str) -> String {
        format!(
            "{family}/{}",
            self.settings.consumer.strip_prefix("kube/").unwrap_or(&self.settings.consumer)
        )
    }

    /// The key of the hold that admitted the object's creation. Its other holds have a suffix.
    pub(crate) fn key(&self, object: &Reference) -> String {
        format!("{}/{}", self.settings.consumer, object.uid)
    }

    pub(crate) fn owner_labels(&self) -> Texts {
        self.cluster_uid.get().map(|uid| (CLUSTER_UID.to_owned(), uid.clone())).into_iter().collect()
    }

    pub(crate) fn reservation(&self, object: &Reference, desired: &Desired) -> v1::ReserveRequest {
        let mut labels = object.labels();
        labels.extend(self.owner_labels());
        let consumer = self.settings.consumer.clone();
        v1::ReserveRequest {
            lines: lines(&desired.scope, &desired.amounts),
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
                consumer: self.settings.consumer.clone(),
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

    /// Whether a reservation would be granted at once if these holds were released.
    pub(crate) async fn fits_without(
        &self,
        hold_ids: Vec<u64>,
        request: &v1::ReserveRequest,
    ) -> Result<bool, Error> {
        let releases = hold_ids
            .into_iter()
            .map(|hold_id| Command::Release(v1::ReleaseRequest { hold_id, ..Default::default() }));
        let reserve = Command::Reserve(v1::ReserveRequest { key: String::new(), ..request.clone() });
        let commands =
            releases.chain([reserve]).map(|it| v1::BatchCommand { command: Some(it), tag: 0 }).collect();
        let swap = v1::BatchRequest { atomic: true, validate_only: true, commands, ..Default::default() };
        let id = Box::pin(self.client.new_request_id()).await?;
        Ok(Box::pin(self.client.batch(id, swap)).await?.results.iter().all(|it| it.code == 0))
    }

    pub(crate) async fn send(&self, command: Command) -> Result<(), Error> {
        self.batch(vec![command]).await?.into_iter().try_for_each(|part| outcome(part).map(drop))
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
}
