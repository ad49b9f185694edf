//! Plans of any size: comparing, applying in parts, and exporting in pages.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream;
use prost::Message as _;
use quorate_base::reason;
use tokio::time::timeout;
use tonic::{Code, Status};
use uuid::Uuid;

use super::call;
use crate::retry::{Repeat, may_go_better_elsewhere, words};
use crate::v1::rejection::Reason;
use crate::{Client, ClientError, Read, numbered_request_id, rejection_of, v1};

/// Most items of one command, and most changes.
const MAX_ITEMS: usize = 8_192;

/// Most bytes of one command.
const MAX_BYTES: usize = 4 << 20;

/// Most changes that a template makes at one scope.
const TEMPLATE_CHANGES: usize = 65;

/// Most warnings about names, as in the response to one command.
const MAX_WARNINGS: usize = 32;

/// About so many bytes of a plan go into one message of an upload.
const PIECE_BYTES: usize = 32 << 10;

/// A node may check a plan for so long, or for the client's timeout if that is longer.
const PATIENCE: Duration = Duration::from_secs(600);

/// A check is a read, and starts over if its stream is cut: a pause of the node of two seconds fails the keepalive.
const CHECK_ATTEMPTS: usize = 3;

/// A plan that was checked as a whole and divided into parts, and how far it has been applied.
#[derive(Debug, Clone)]
pub struct Rollout {
    checked_at: u64,
    left: VecDeque<v1::PlanPart>,
    parts: u32,
    changes: u32,
    done: v1::ApplyPlanResponse,
}

impl Rollout {
    /// How many atomic commands it takes. With more than one it is not atomic.
    pub fn parts(&self) -> u32 {
        self.parts
    }

    /// How many changes all parts were found to make.
    pub fn changes(&self) -> u32 {
        self.changes
    }

    /// The parts that are known to be applied, their changes, and the revision of the last.
    pub fn done(&self) -> &v1::ApplyPlanResponse {
        &self.done
    }
}

impl Client {
    /// Every change that applying a plan of any size would make, in `would_write`; nothing is omitted.
    pub async fn diff_plan(
        &self,
        plan: &v1::Plan,
        prune: bool,
    ) -> Result<v1::ApplyPlanResponse, ClientError> {
        if may_fit(plan) {
            match self.dry_run(plan, prune).await {
                Ok(response) if response.would_write_omitted > 0 => {}
                Err(error) if needs_parts(&error) => {}
                answer => return answer,
            }
        }
        let v1::PreparePlanResponse { revision, changed, would_write, .. } =
            self.prepare(plan, prune, true, &mut VecDeque::new()).await?;
        Ok(v1::ApplyPlanResponse { revision, changed, would_write, ..Default::default() })
    }

    /// Checks a plan that is too large for one command, and divides its changes into parts for [`Client::roll_out`].
    /// `None` for a plan that fits: send that with [`Client::apply_plan`] or [`Client::apply_and_prune`]. Changes nothing.
    pub async fn plan_rollout(&self, plan: &v1::Plan, prune: bool) -> Result<Option<Rollout>, ClientError> {
        if may_fit(plan) {
            let templated = plan.scopes.iter().filter(|scope| !scope.template.is_empty()).count();
            let is_small =
                items(plan) + templated * TEMPLATE_CHANGES <= MAX_ITEMS && plan.encoded_len() <= PIECE_BYTES;
            if items(plan) == 0 || is_small && !prune && plan.prices.is_empty() {
                return Ok(None);
            }
            match self.dry_run(plan, prune).await {
                Err(error) if needs_parts(&error) => {}
                // The command itself reports a rejection, or the outcome of an earlier attempt.
                // But after a dry run that panicked, it would stop the nodes.
                Err(ClientError::Rejected { status, .. }) if status.code() != Code::Internal => {
                    return Ok(None);
                }
                Ok(_) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        let mut left = VecDeque::new();
        let summary = self.prepare(plan, prune, false, &mut left).await?;
        let done = v1::ApplyPlanResponse { revision: summary.revision, ..Default::default() };
        Ok(Some(Rollout {
            checked_at: summary.revision,
            left,
            parts: summary.parts,
            changes: summary.changed,
            done,
        }))
    }

    /// Applies the remaining parts in order, and calls `progress` after each. The timeout holds for each part.
    ///
    /// The id of a part is derived from `request_id`, the revision of the check and its position. After an error,
    /// [`Rollout::done`] says how far it came: call this again with the same id, or begin again with
    /// [`Client::plan_rollout`], which finds what is left.
    pub async fn roll_out(
        &self,
        request_id: Uuid,
        rollout: &mut Rollout,
        mut progress: impl FnMut(&Rollout),
    ) -> Result<v1::ApplyPlanResponse, ClientError> {
        while let Some(part) = rollout.left.front() {
            // A later check divides what is left differently, so its parts need other ids.
            let position = (rollout.checked_at << 20).wrapping_add(u64::from(rollout.done.parts) + 1);
            let applied = Box::pin(self.apply_part(numbered_request_id(request_id, position), part)).await;
            let applied = applied.map_err(|error| match error {
                ClientError::Unknown { last, .. } => {
                    ClientError::Unknown { request_id: Some(request_id), last }
                }
                error => error,
            })?;
            rollout.left.pop_front();
            rollout.done.parts += 1;
            rollout.done.changed += applied.changed;
            rollout.done.revision = applied.revision;
            rollout.done.name_warnings.extend(applied.name_warnings);
            rollout.done.name_warnings.truncate(MAX_WARNINGS);
            rollout.done.notes.extend(applied.notes);
            rollout.done.notes.truncate(MAX_WARNINGS);
            progress(rollout);
        }
        Ok(rollout.done.clone())
    }

    /// An export of any size: all pages of `ExportPlan`, which show one revision, joined into one plan.
    pub async fn export_whole_plan(
        &self,
        mut message: v1::ExportPlanRequest,
    ) -> Result<v1::ExportPlanResponse, ClientError> {
        message.read = message.read.or(self.read());
        if message.page_size == 0 {
            message.page_size = u32::try_from(MAX_ITEMS).unwrap_or(u32::MAX);
        }
        let mut whole = call!(self, Repeat::Read, quotas.export_plan, message.clone())?;
        // The node may have to rebuild that revision, which takes longer than an ordinary attempt.
        let past = self.reading(Read::AtRevision(whole.revision));
        message.compact = Some(whole.compact);
        while !whole.next_page_token.is_empty() {
            message.page_token = std::mem::take(&mut whole.next_page_token);
            let page = call!(past, Repeat::Read, quotas.export_plan, message.clone())?;
            let (plan, more) = (whole.plan.get_or_insert_default(), page.plan.unwrap_or_default());
            plan.resources.extend(more.resources);
            plan.templates.extend(more.templates);
            plan.scopes.extend(more.scopes);
            plan.rules.extend(more.rules);
            plan.prices.extend(more.prices);
            plan.exceptions.extend(more.exceptions);
            plan.absent_quotas.extend(more.absent_quotas);
            plan.oversubscribed_quotas.extend(more.oversubscribed_quotas);
            whole.next_page_token = page.next_page_token;
        }
        Ok(whole)
    }

    async fn dry_run(&self, plan: &v1::Plan, prune: bool) -> Result<v1::ApplyPlanResponse, ClientError> {
        let plan = Some(plan.clone());
        if prune {
            let message = v1::ApplyAndPruneRequest { plan, validate_only: true, ..Default::default() };
            return call!(self, Repeat::Read, quotas.apply_and_prune, message);
        }
        let message = v1::ApplyPlanRequest { plan, validate_only: true, ..Default::default() };
        call!(self, Repeat::Read, quotas.apply_plan, message)
    }

    async fn apply_part(&self, id: Uuid, part: &v1::PlanPart) -> Result<v1::ApplyPlanResponse, ClientError> {
        if part.plan.is_some() {
            let message = v1::ApplyPlanRequest { plan: part.plan.clone(), ..Default::default() };
            return self.apply_plan(id, message).await;
        }
        let message =
            v1::BatchRequest { atomic: true, commands: part.deletions.clone(), ..Default::default() };
        let results = self.batch(id, message).await?.results;
        let mut failed = results.iter().filter(|result| result.code != i32::from(Code::Ok));
        let Some(failed) =
            failed.clone().find(|result| result.reason != reason::NOT_APPLIED).or_else(|| failed.next())
        else {
            let revision = results.iter().map(|result| result.revision).max().unwrap_or_default();
            return Ok(v1::ApplyPlanResponse { changed: part.changed, revision, ..Default::default() });
        };
        Err(match &failed.result {
            Some(v1::batch_result::Result::Rejection(rejection)) => ClientError::Rejected {
                status: Status::new(failed.code.into(), failed.message.clone()),
                rejection: Some(rejection.clone()),
            },
            _ => ClientError::Unknown { request_id: Some(id), last: failed.message.clone() },
        })
    }

    /// Uploads a plan, and returns the summary with all events. The parts go to `parts`.
    async fn prepare(
        &self,
        plan: &v1::Plan,
        prune: bool,
        diff: bool,
        parts: &mut VecDeque<v1::PlanPart>,
    ) -> Result<v1::PreparePlanResponse, ClientError> {
        self.check_fields(plan).await?;
        let pieces: Arc<[v1::Plan]> = pieces(plan).into();
        let upload = |channel, request: tonic::Request<Arc<[v1::Plan]>>| async move {
            let request = request.map(|pieces| {
                let positions = 0..pieces.len();
                let piece =
                    move |at: usize| v1::PreparePlanRequest { plan: Some(pieces[at].clone()), prune, diff };
                stream::iter(positions.map(piece))
            });
            super::quotas(channel).prepare_plan(request).await
        };
        let (patience, mut attempts) = (self.inner.timeout.max(PATIENCE), 1);
        let mut responses = self.call(Repeat::Read, Arc::clone(&pieces), upload).await?;
        let mut whole: Option<v1::PreparePlanResponse> = None;
        let problem = loop {
            match timeout(patience, responses.message()).await {
                Ok(Ok(Some(mut response))) => {
                    parts.extend(response.part.take());
                    match &mut whole {
                        Some(whole) => whole.would_write.append(&mut response.would_write),
                        None => whole = Some(response),
                    }
                }
                Ok(Ok(None)) => {
                    let is_complete = |whole: &v1::PreparePlanResponse| match diff {
                        true => whole.would_write.len() == whole.changed as usize,
                        false => parts.len() == whole.parts as usize,
                    };
                    match whole.filter(is_complete) {
                        Some(whole) => return Ok(whole),
                        None => break "the answer is incomplete".to_owned(),
                    }
                }
                Ok(Err(status)) => match rejection_of(&status) {
                    Some(rejection) => {
                        return Err(ClientError::Rejected { status, rejection: Some(Box::new(rejection)) });
                    }
                    None if attempts < CHECK_ATTEMPTS && may_go_better_elsewhere(&status) => {
                        (attempts, whole, *parts) = (attempts + 1, None, VecDeque::new());
                        responses = self.call(Repeat::Read, Arc::clone(&pieces), upload).await?;
                    }
                    None => break words(&status),
                },
                Err(_) => break format!("silent for {patience:?}"),
            }
        };
        Err(ClientError::Unavailable { last: format!("the check of the plan was cut off: {problem}") })
    }
}

fn items(plan: &v1::Plan) -> usize {
    let scopes: usize = plan.scopes.iter().map(|scope| 1 + scope.quotas.len()).sum();
    plan.resources.len()
        + plan.templates.len()
        + scopes
        + plan.grants.len()
        + plan.rules.len()
        + plan.prices.len()
        + plan.exceptions.len()
        + plan.absent_quotas.len()
        + plan.oversubscribed_quotas.len()
}

fn may_fit(plan: &v1::Plan) -> bool {
    items(plan) <= MAX_ITEMS && plan.encoded_len() <= MAX_BYTES
}

/// Whether a dry run failed for the size of the plan as a whole.
fn needs_parts(error: &ClientError) -> bool {
    let ClientError::Rejected { status, rejection } = error else { return false };
    match rejection.as_ref().and_then(|rejection| rejection.reason.as_ref()) {
        Some(Reason::Malformed(malformed)) => ["plan", "message"].contains(&malformed.field.as_str()),
        Some(_) => false,
        // No log entry has room for it.
        None => status.code() == Code::InvalidArgument,
    }
}

fn pieces(plan: &v1::Plan) -> Vec<v1::Plan> {
    fn cut<T: prost::Message + Clone>(items: &[T], piece: impl Fn(Vec<T>) -> v1::Plan) -> Vec<v1::Plan> {
        let mut bytes = 0;
        let is_last = |item: &T| {
            bytes = if bytes >= PIECE_BYTES { 0 } else { bytes } + item.encoded_len() + 1;
            bytes >= PIECE_BYTES
        };
        items.split_inclusive(is_last).map(|items| piece(items.to_vec())).collect()
    }
    let mut pieces = cut(&plan.resources, |resources| v1::Plan { resources, ..Default::default() });
    pieces.extend(cut(&plan.templates, |templates| v1::Plan { templates, ..Default::default() }));
    pieces.extend(cut(&plan.scopes, |scopes| v1::Plan { scopes, ..Default::default() }));
    pieces.extend(cut(&plan.rules, |rules| v1::Plan { rules, ..Default::default() }));
    pieces.extend(cut(&plan.grants, |grants| v1::Plan { grants, ..Default::default() }));
    pieces.extend(cut(&plan.prices, |prices| v1::Plan { prices, ..Default::default() }));
    pieces.extend(cut(&plan.exceptions, |exceptions| v1::Plan { exceptions, ..Default::default() }));
    pieces.extend(cut(&plan.absent_quotas, |absent_quotas| v1::Plan { absent_quotas, ..Default::default() }));
    pieces.extend(cut(&plan.oversubscribed_quotas, |oversubscribed_quotas| v1::Plan {
        oversubscribed_quotas,
        ..Default::default()
    }));
    pieces
}
