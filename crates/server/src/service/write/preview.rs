//! Dry runs, which take the place of `propose`.

use std::sync::Arc;

use quorate_codec::{event, view};
use quorate_ledger::access::{Permission, Rights};
use quorate_ledger::command::{Subject, check_served};
use quorate_ledger::value::version::OLDEST_SERVED;
use quorate_ledger::{self as ledger, Command, Granted, RequestId, State};
use quorate_proto::v1;

use super::charged::has_charge;
use super::finish::{Answers, Source};
use super::literal::LiteralNotes;
use crate::service::read::pool::queue;
use crate::service::{Caller, Failure, Service};

/// What a command would do.
#[derive(Debug, Default)]
pub(in crate::service) struct Preview {
    pub events: Vec<v1::Event>,
    /// The quota it is about, as it would be.
    pub quota: Option<v1::Quota>,
    /// The holds that a waiter would preempt.
    pub displaced: Vec<v1::Hold>,
}

impl Service {
    /// The answer that a command would get now. Its id may be the default, since nothing is kept.
    pub(in crate::service) async fn preview<'a>(
        &'a self,
        caller: &'a Caller,
        id: RequestId,
        mut command: Command,
    ) -> Result<Answers<'a>, Failure> {
        if self.node.cluster_version() < OLDEST_SERVED {
            Box::pin(self.node.linearize(caller.deadline)).await?;
            let state = self.node.state();
            check_served(state.version())
                .map_err(|rejection| Failure::not_found(rejection, state.revision()))?;
        }
        let lookup = Box::pin(self.attach_receipts(&mut command, caller.deadline)).await;
        let (actor, reason) = (Arc::clone(&caller.actor), Arc::clone(&caller.reason));
        let request = ledger::Request { id, fingerprint: Default::default(), actor, reason, command };
        let (names, rights) = (self.new_names([&request.command]), &caller.session.rights);
        let look = |state: &State, applied: &ledger::Applied, before| {
            let mut outcome = applied.outcomes.first().expect("it has one outcome").clone();
            // A repeat under a key would get its first outcome, and KEY_REUSED has the revision of that.
            outcome.revision = outcome.revision.min(before);
            let Ok(grant) = &mut outcome.verdict else {
                return (Ok(outcome), Source::DryRun(Box::default(), Default::default()));
            };
            queue::warn_of_short_wait(state, grant);
            let mut preview = preview(state, rights, applied, &request);
            if let Granted::Waiting { hold, .. } = grant.what {
                preview.displaced = queue::displaced(state, rights, &preview.events, hold);
            }
            (Ok(outcome), Source::DryRun(Box::new(preview), names.warnings(state)))
        };
        if caller.counts_reads {
            self.metrics.note_read(false);
        }
        let (mut outcome, source) = self.node.preview_with(&request, caller.deadline, look).await?;
        lookup.explain(&mut outcome);
        LiteralNotes::of([&request.command]).add_to(std::slice::from_mut(&mut outcome));
        Ok(self.finish(caller, vec![outcome], &[has_charge(&request.command)], source).await)
    }
}

/// A plan declares lasting limits, so its dry run shows them beside those that would hold now.
pub(super) fn add_lasting_limits(state: &State, event: &ledger::Event, message: &mut v1::Event) {
    if let ledger::Body::QuotaSet { scope, resource, policy, version, previous, .. } = &event.body
        && let Some(v1::event::Body::QuotaSet(set)) = &mut message.body
        // Later parts of a batch may have changed its loans.
        && state.account(*scope, *resource).is_some_and(|account| account.version == *version)
    {
        let scope = state.scope(*scope);
        set.lasting_limit = view::lasting_limit(state, scope, *resource, policy);
        set.previous_lasting_limit =
            previous.as_ref().and_then(|previous| view::lasting_limit(state, scope, *resource, previous));
    }
}

fn preview(state: &State, rights: &Rights, applied: &ledger::Applied, request: &ledger::Request) -> Preview {
    let events = applied.events.iter().map(|happened| {
        let mut message = event::encode(happened, event::Position::default());
        if request.id == RequestId::default() {
            message.request_id.clear();
        }
        // No command was fingerprinted, since none is kept.
        message.fingerprint.clear();
        add_lasting_limits(state, happened, &mut message);
        message
    });
    let quota = match request.command.action.subject() {
        Subject::Quota(scope, resource) => {
            let found = state.scope_at(scope).zip(state.resource_id(resource));
            // The sight of a command includes scopes that its caller may not view.
            let is_visible = |path: &str| path == scope.as_str() || rights.at(path).has(Permission::View);
            found.and_then(|(scope, resource)| {
                view::quota_for(state, scope, resource, state.time(), is_visible)
            })
        }
        _ => None,
    };
    Preview { events: events.collect(), quota, displaced: Vec::new() }
}
