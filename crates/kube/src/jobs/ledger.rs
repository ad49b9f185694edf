//! A gang's holds. They have a consumer and keys of their own, so the controller of single objects never meets them.

use quorate_client::{ClientError, v1};
use quorate_describe as describe;
use rust_decimal::Decimal;

use super::Gang;
use super::job::Terms;
use super::record::Record;
use crate::usage::Amounts;
use crate::{Error, Kube, holds};

/// A Job that has waited this long queues anew.
const WAIT_MS: u64 = 365 * 24 * 3_600_000;
/// The label of a hold that has the Job's annotations, since a hold does not show them all.
const TERMS: &str = "terms";

/// The room that a Job asks for.
pub(super) struct Demand {
    pub scope: String,
    pub amounts: Amounts,
    pub terms: Terms,
}

impl Demand {
    fn label(&self) -> String {
        let Terms { priority, is_preemptible, booking_id } = self.terms;
        format!("priority {priority}, preemptible {is_preemptible}, booking {booking_id}")
    }

    pub(super) fn matches(&self, hold: &v1::Hold) -> Result<bool, Error> {
        Ok(amounts(hold)? == self.amounts
            && hold.lines.iter().all(|line| line.scope == self.scope)
            && hold.labels.get(TERMS) == Some(&self.label()))
    }
}

pub(super) fn is_waiting(hold: &v1::Hold) -> bool {
    hold.state() == v1::HoldState::Waiting
}

/// The amounts that a hold takes or waits for, by resource.
pub(super) fn amounts(hold: &v1::Hold) -> Result<Amounts, Error> {
    let amounts = hold.lines.iter().map(|line| {
        let text = if is_waiting(hold) { &line.held } else { &line.used };
        let amount = Decimal::from_str_exact(text);
        Ok((
            line.resource.clone(),
            amount.map_err(|_| Error::Invalid(format!("a hold has the amount {text:?}")))?,
        ))
    });
    amounts.collect()
}

/// An error for a Job's owner, with a line for each reason.
pub(super) fn error_text(error: &Error) -> String {
    match error {
        Error::Ledger(ClientError::Rejected { rejection: Some(rejection), .. }) => reasons(rejection),
        _ => error.to_string(),
    }
}

fn reasons(rejection: &v1::Rejection) -> String {
    describe::reasons(rejection).join("\n").replace("  ", " ")
}

fn consumer(kube: &Kube) -> String {
    format!("kube-jobs/{}", kube.settings.consumer.strip_prefix("kube/").unwrap_or(&kube.settings.consumer))
}

/// The holds and waiters of a job, or of all for "", with the revision of the first page.
pub(super) async fn list(kube: &Kube, job: &str) -> Result<v1::ListHoldsResponse, Error> {
    let page = |page_token| {
        Box::pin(kube.client.list_holds(v1::ListHoldsRequest {
            job: job.to_owned(),
            consumer: consumer(kube),
            include_waiters: true,
            page_size: 1_000,
            page_token,
            ..Default::default()
        }))
    };
    let mut all = page(String::new()).await?;
    while !all.next_page_token.is_empty() {
        let mut next = page(all.next_page_token).await?;
        all.holds.append(&mut next.holds);
        all.next_page_token = next.next_page_token;
    }
    Ok(all)
}

impl Gang<'_> {
    fn key(&self) -> String {
        format!("{}/{}/{}", consumer(self.kube), self.id.namespace, self.id.uid)
    }

    pub(super) fn attempt_key(&self, record: &Record) -> String {
        format!("{}#{}", self.key(), record.attempt_id())
    }

    pub(super) fn is_forced(&self, hold: &v1::Hold) -> bool {
        hold.key.starts_with(&format!("{}#r", self.key()))
    }

    pub(super) async fn has_scope(&self, path: &str) -> Result<bool, Error> {
        match Box::pin(self.kube.client.get_scope(path)).await.map_err(Error::from) {
            Err(error) if error.is_transient() => Err(error),
            found => Ok(found.is_ok()),
        }
    }

    pub(super) async fn holds(&self) -> Result<v1::ListHoldsResponse, Error> {
        let mut listed = list(self.kube, &self.id.job()).await?;
        listed.holds.retain(|hold| self.kube.owner(hold).as_ref() == Some(self.id));
        Ok(listed)
    }

    /// Committed from its grant on, so that no outage lets it expire under running pods.
    fn reservation(&self, scope: &str, amounts: &Amounts) -> v1::ReserveRequest {
        v1::ReserveRequest {
            lines: holds::lines(scope, amounts),
            job: self.id.job(),
            labels: self.id.labels().into_iter().chain(self.kube.owner_labels()).collect(),
            consumer: consumer(self.kube),
            commit: true,
            defer_cost: true,
            ..Default::default()
        }
    }

    /// Asks for the room. Returns false if the attempt's key was spent before.
    pub(super) async fn enqueue(&self, record: &Record, demand: &Demand) -> Result<bool, Error> {
        let Terms { priority, is_preemptible, booking_id } = demand.terms;
        let mut request = v1::ReserveRequest {
            priority,
            preemptible: is_preemptible,
            confirm_release: is_preemptible,
            booking_id,
            wait_ms: (booking_id == 0).then_some(WAIT_MS),
            ..self.reservation(&demand.scope, &demand.amounts)
        };
        request.labels.insert(TERMS.to_owned(), demand.label());
        // A blocked Job asks again and again, and a check costs neither a key nor an event.
        Box::pin(self.kube.client.check(request.clone())).await?;
        request.key = self.attempt_key(record);
        match Box::pin(holds::reserve(&self.kube.client, request)).await {
            Ok(response) if response.replayed => Ok(false),
            Ok(_) => self.changed("queue", None).map(|()| true),
            Err(error) if error.is_transient() => Err(error),
            Err(error) if error.is_lost_race() => Ok(false),
            Err(error) => {
                // The key would replay this rejection.
                self.next_attempt(record).await?;
                Err(error)
            }
        }
    }

    /// A waiter's position, and the reasons why it waits; `None` if it has left the queue.
    pub(super) async fn explain(&self, hold_id: u64) -> Result<Option<(u64, String)>, Error> {
        let request = v1::ExplainWaiterRequest { hold_id, ..Default::default() };
        let response = match Box::pin(self.kube.client.explain_waiter(request)).await {
            Ok(response) => response,
            Err(error) => {
                let waits =
                    self.holds().await?.holds.iter().any(|hold| hold.hold_id == hold_id && is_waiting(hold));
                return if waits { Err(error.into()) } else { Ok(None) };
            }
        };
        let position = response.waiter.map_or(0, |waiter| waiter.position);
        let mut lines = vec![format!("at position {position}")];
        lines.extend(response.obstacle.map(|obstacle| reasons(&obstacle)));
        if !response.victims.is_empty() {
            lines.push("it has reclaimed its room, and the preempted work is still stopping".to_owned());
        }
        Ok(Some((position, lines.join("\n"))))
    }

    /// Counts pods that run without a grant, unless the gang's holds have changed since they were listed.
    pub(super) async fn force(
        &self,
        listed: &v1::ListHoldsResponse,
        scope: &str,
        amounts: &Amounts,
    ) -> Result<(), Error> {
        let hold_ids = listed.holds.iter().map(|hold| hold.hold_id).collect();
        let request = v1::ReserveRequest {
            key: format!("{}#r{}", self.key(), listed.revision),
            mode: v1::Mode::Force.into(),
            if_unchanged: Some(Box::new(v1::HoldCondition {
                revision: listed.revision,
                epoch_id: Some(listed.epoch_id).filter(|id| *id > 0),
                hold_ids,
                key: self.key(),
            })),
            ..self.reservation(scope, amounts)
        };
        self.changed("force", Box::pin(holds::reserve(&self.kube.client, request)).await.err())
    }

    /// Lowers a hold to `kept`, or releases it if nothing is kept.
    pub(super) async fn shrink(&self, hold: &v1::Hold, kept: &Amounts) -> Result<(), Error> {
        let (client, hold_id) = (&self.kube.client, hold.hold_id);
        let id = Box::pin(client.new_request_id()).await?;
        if kept.is_empty() {
            let request = v1::ReleaseRequest { hold_id, ..Default::default() };
            return self
                .changed("release", Box::pin(client.release(id, request)).await.err().map(Error::from));
        }
        let lines = hold.lines.iter().map(|line| v1::HoldAmount {
            scope: line.scope.clone(),
            resource: line.resource.clone(),
            amount: kept.get(&line.resource).unwrap_or(&Decimal::ZERO).normalize().to_string(),
        });
        let epoch_id = Some(hold.epoch_id).filter(|id| *id > 0);
        let if_unchanged =
            Some(Box::new(v1::HoldCondition { revision: hold.revision, epoch_id, ..Default::default() }));
        let request =
            v1::ResizeRequest { hold_id, lines: lines.collect(), if_unchanged, ..Default::default() };
        self.changed("shrink", Box::pin(client.resize_with(id, request)).await.err().map(Error::from))
    }

    pub(super) async fn start_cost(&self, hold_id: u64) -> Result<(), Error> {
        let id = Box::pin(self.kube.client.new_request_id()).await?;
        let request = v1::StartCostRequest { hold_id, ..Default::default() };
        match Box::pin(self.kube.client.start_cost(id, request)).await.map_err(Error::from) {
            Err(error) if !error.is_lost_race() => Err(error),
            _ => Ok(()),
        }
    }

    fn changed(&self, action: &str, error: Option<Error>) -> Result<(), Error> {
        match error {
            None => self.count(action),
            Some(error) if error.is_lost_race() => {}
            Some(error) => return Err(error),
        }
        Ok(())
    }
}
