//! Takes out of events, holds, quotas and bookings what lies outside a tenant's subtrees.

use quorate_codec::event::names_scope;
use quorate_codec::rejection;
use quorate_ledger::money::COST;
use quorate_proto::v1;
use quorate_proto::v1::access_changed::Change;
use quorate_proto::v1::batch_command::Command;
use quorate_proto::v1::event::Body;

use crate::service::call::normalize::amounts;
use crate::service::call::sight::Sight;

/// Returns whether any line is left.
fn keep_lines(lines: &mut Vec<v1::ChargeLine>, seen: &[u32]) -> bool {
    lines.retain(|line| seen.contains(&line.scope_id));
    lines.iter_mut().for_each(|line| line.postings.retain(|posting| seen.contains(&posting.scope_id)));
    !lines.is_empty()
}

/// An attached receipt has the payers above the subtree too. A reported cost and a markup show the operator's margin.
fn redact_command(command: &mut Command) {
    amounts::clear_costs(command);
    match command {
        Command::Refund(refund) => refund.charge = None,
        Command::SetPrice(price) if price.resource == COST => price.amount.clear(),
        Command::ApplyPlan(v1::ApplyPlanRequest { plan: Some(plan), .. })
        | Command::ApplyAndPrune(v1::ApplyAndPruneRequest { plan: Some(plan), .. }) => {
            plan.prices.retain(|price| price.resource != COST);
        }
        _ => {}
    }
}

impl Sight {
    pub(in crate::service) fn hold(&self, mut hold: v1::Hold) -> v1::Hold {
        let all = hold.alternatives.iter_mut().map(|it| &mut it.lines).chain([&mut hold.lines]);
        all.for_each(|lines| lines.retain(|line| self.sees(&line.scope)));
        hold
    }

    pub(in crate::service) fn booking(&self, mut booking: v1::Booking) -> v1::Booking {
        booking.lines.retain(|line| self.sees(&line.scope));
        booking
    }

    pub(in crate::service) fn quota(&self, mut quota: v1::Quota) -> v1::Quota {
        quota
            .loans
            .iter_mut()
            .flat_map(|loan| [&mut loan.from, &mut loan.to])
            .for_each(|path| self.path(path));
        quota
    }

    pub(super) fn snapshot(&self, part: v1::Snapshot) -> v1::Snapshot {
        let v1::Snapshot { resources, mut scopes, quotas, holds, waiters } = part;
        scopes.retain(|scope| self.sees(&scope.path));
        let quotas = quotas.into_iter().filter(|quota| self.sees(&quota.scope)).map(|mut quota| {
            // Watchers share a snapshot, so its headroom includes the limits of all ancestors.
            if !self.sees_root(&quota.scope) {
                quota
                    .counters
                    .iter_mut()
                    .for_each(|counters| (counters.obtainable, counters.hidden_limit) = (None, true));
                quota.share.iter_mut().for_each(|share| share.share_per_mille = None);
            }
            self.quota(quota)
        });
        let [holds, waiters] = [holds, waiters].map(|all| {
            all.into_iter().map(|hold| self.hold(hold)).filter(|hold| !hold.lines.is_empty()).collect()
        });
        v1::Snapshot { resources, scopes, quotas: quotas.collect(), holds, waiters }
    }

    fn path(&self, path: &mut String) {
        if !self.knows(path) {
            path.clear();
        }
    }

    pub(in crate::service) fn events(&self, events: &mut Vec<v1::Event>) {
        events.retain_mut(|event| self.event(event));
    }

    /// Returns whether the event is shown at all. It must still have its command.
    pub(in crate::service) fn event(&self, event: &mut v1::Event) -> bool {
        if self.confined().is_none() {
            return true;
        }
        if let Some(then) = self.as_of(event.revision) {
            return then.event(event);
        }
        let asked =
            v1::Event { command: event.command.take(), batch: event.batch.take(), ..Default::default() };
        let sees_any = |event: &v1::Event| names_scope(event, |path| self.sees(path));
        // The first event of a plan has all of it, so a command that names other scopes too makes no event a tenant's.
        let is_own_command = !names_scope(&asked, |path| !path.is_empty() && !self.sees(path));
        if !(sees_any(event) || is_own_command && sees_any(&asked) || self.sees_changed_key(event)) {
            return false;
        }
        if is_own_command {
            (event.command, event.batch) = (asked.command, asked.batch);
        }
        let parts =
            event.command.iter_mut().chain(event.batch.iter_mut().flat_map(|batch| &mut batch.commands));
        parts.filter_map(|part| part.command.as_mut()).for_each(redact_command);
        event.touched.retain(|touched| self.sees(&touched.scope));
        let seen: Vec<u32> = event.touched.iter().map(|touched| touched.scope_id).collect();
        if let Some(cost) = &mut event.cost {
            cost.charges.retain(|charge| seen.contains(&charge.scope_id));
            cost.billing
                .iter_mut()
                .for_each(|billing| billing.lines.retain(|line| seen.contains(&line.scope_id)));
        }
        if let Some(itemization) = &mut event.itemization {
            // A guess of the cost could be checked against the hash of its command.
            if itemization.reported.take().is_some() {
                (event.fingerprint, event.key_fingerprint) = Default::default();
            }
            itemization.items.retain(|item| seen.contains(&item.scope_id));
            itemization.payments.retain(|payment| seen.contains(&payment.scope_id));
            itemization.receipt.take_if(|receipt| !keep_lines(&mut receipt.lines, &seen));
            itemization.refund.take_if(|refund| {
                refund.repayments.retain(|repayment| seen.contains(&repayment.scope_id));
                !keep_lines(&mut refund.lines, &seen)
            });
        }
        if let Some(Body::Queued(v1::Queued { overdraft: Some(terms), .. })) = &mut event.body {
            (terms.cost, terms.minimum_cost) = Default::default();
            (event.fingerprint, event.key_fingerprint) = Default::default();
        }
        // An empty one would show that credits above the subtree paid.
        event.itemization.take_if(|itemization| *itemization == v1::Itemization::default());
        // What still names another's scope is left out whole.
        event.body.as_mut().is_none_or(|body| self.body(body, &seen))
            && !names_scope(event, |path| !self.knows(path))
    }

    /// The rotation and the revocation of a key name no scope, but a tenant's key does.
    fn sees_changed_key(&self, event: &v1::Event) -> bool {
        let Some(Body::AccessChanged(v1::AccessChanged { change: Some(change) })) = &event.body else {
            return false;
        };
        let name = match change {
            Change::RotateApiKey(rotated) => &rotated.name,
            Change::RevokeApiKey(revoked) => &revoked.name,
            _ => return false,
        };
        name.split_once('@').is_some_and(|(_, scope)| self.sees(scope))
    }

    /// The match has no wildcard, so a new kind of event does not build until it is named here.
    fn body(&self, body: &mut Body, seen: &[u32]) -> bool {
        match body {
            Body::Reserved(v1::Reserved { lines, overruns, granted, .. }) => {
                if !lines.iter().all(|line| self.sees(&line.scope)) {
                    granted.clear();
                }
                self.lines(lines);
                self.overruns(overruns);
            }
            Body::Consumed(v1::Consumed { lines, overruns, .. }) => {
                self.lines(lines);
                self.overruns(overruns);
            }
            Body::Committed(v1::Committed { after, overruns, .. })
            | Body::LeaseReported(v1::LeaseReported { after, overruns, .. })
            | Body::Resized(v1::Resized { after, overruns, .. }) => {
                after.iter_mut().for_each(|after| self.lines(&mut after.lines));
                self.overruns(overruns);
            }
            Body::Released(v1::Released { after, .. }) | Body::Expired(v1::Expired { after, .. }) => {
                after.iter_mut().for_each(|after| self.lines(&mut after.lines));
            }
            Body::Refunded(v1::Refunded { lines, .. })
            | Body::BookingCreated(v1::BookingCreated { lines, .. })
            | Body::BookingExtended(v1::BookingExtended { lines, .. })
            | Body::BookingEnded(v1::BookingEnded { lines, .. })
            | Body::NoticeWithdrawn(v1::NoticeWithdrawn { lines, .. })
            | Body::HoldUpdated(v1::HoldUpdated { lines, .. })
            | Body::Earmarked(v1::Earmarked { lines, .. })
            | Body::PreemptionOverdue(v1::PreemptionOverdue { lines, .. }) => self.lines(lines),
            Body::Queued(v1::Queued { lines, alternatives, drawn_lines, .. }) => {
                if !lines.iter().all(|line| self.sees(&line.scope)) {
                    *drawn_lines = 0;
                }
                self.lines(lines);
                alternatives.iter_mut().for_each(|it| self.lines(&mut it.lines));
            }
            Body::Dequeued(v1::Dequeued { lines, rejection, .. }) => {
                // The rejection may name the scope of any line.
                rejection.take_if(|_| !lines.iter().all(|line| self.sees(&line.scope)));
                self.encoded_rejection(rejection);
                self.lines(lines);
            }
            Body::Preempted(v1::Preempted { lines, claimant_id, .. }) => {
                // The claimant may be anywhere in the tree.
                if !lines.iter().all(|line| self.sees_root(&line.scope)) {
                    *claimant_id = 0;
                }
                self.lines(lines);
            }
            Body::ScopeMoved(moved) => {
                [&mut moved.from, &mut moved.to].into_iter().for_each(|path| self.path(path));
                self.overruns(&mut moved.overruns);
            }
            Body::QuotaTransferred(v1::QuotaTransferred { from, to, .. })
            | Body::TransferReturned(v1::TransferReturned { from, to, .. }) => {
                for side in [from, to] {
                    side.take_if(|side| !seen.contains(&side.scope_id));
                }
            }
            Body::Rejected(v1::Rejected { rejection, .. })
            | Body::ScheduleFailed(v1::ScheduleFailed { rejection, .. }) => self.encoded_rejection(rejection),
            Body::AlertFired(notice) | Body::AlertResolved(notice) => return self.sees(&notice.alert_scope),
            Body::RuleApplied(applied) if !self.sees(&applied.rule_scope) => {
                (applied.rule_scope, applied.rule) = Default::default();
            }
            Body::StatementsIssued(closed) => closed.statements.retain(|it| self.sees(&it.scope)),
            Body::DenialsCounted(counted) => counted.counts.retain(|count| self.sees(&count.scope)),
            Body::PriceListed(set) if set.resource == COST => return false,
            Body::PriceSet(set) | Body::PriceListed(set) => {
                set.zero_limits.retain(|quota| self.sees(&quota.scope));
            }
            Body::BudgetExhausted(v1::BudgetExhausted { scope_id, .. })
            | Body::CreditAdded(v1::CreditTerms { scope_id, .. })
            | Body::CreditActivated(v1::CreditTerms { scope_id, .. })
            | Body::CreditLapsed(v1::CreditTerms { scope_id, .. })
            | Body::CreditProlonged(v1::CreditTerms { scope_id, .. })
            | Body::CreditReduced(v1::CreditTerms { scope_id, .. })
            | Body::CreditVoided(v1::CreditTerms { scope_id, .. })
            | Body::QuotaSet(v1::QuotaSet { scope_id, .. })
            | Body::QuotaDeleted(v1::QuotaDeleted { scope_id, .. })
            | Body::QuotaLocked(v1::QuotaLocked { scope_id, .. })
            | Body::QuotaUnlocked(v1::QuotaUnlocked { scope_id, .. })
            | Body::QuotaScheduled(v1::QuotaScheduled { scope_id, .. })
            | Body::IncreaseChanged(v1::IncreaseChanged { scope_id, .. })
            | Body::QuotaReset(v1::QuotaReset { scope_id, .. })
            | Body::ScheduleCancelled(v1::ScheduleCancelled { scope_id, .. })
            | Body::OverrideSwitched(v1::OverrideSwitched { scope_id, .. })
            | Body::ClockEnded(v1::ClockEnded { scope_id, .. }) => return seen.contains(scope_id),
            // These are about the one scope that was found to be seen, or about none.
            Body::ScopeCreated(_)
            | Body::ScopeUpdated(_)
            | Body::ScopeDeleted(_)
            | Body::ResourceRegistered(_)
            | Body::ResourceUpdated(_)
            | Body::ResourceDeleted(_)
            | Body::TemplatePut(_)
            | Body::TemplateApplied(_)
            | Body::Renewed(_)
            | Body::CostStarted(_)
            | Body::Accrued(_)
            | Body::InvoicesEnabled(_)
            | Body::InvoicesDisabled(_)
            | Body::Unchanged(_)
            | Body::AccessChanged(_)
            | Body::RulePut(_)
            | Body::RuleDeleted(_)
            | Body::RuleApplied(_)
            | Body::ScanAdvanced(_)
            | Body::QueueScanned(_)
            | Body::LimitScaled(_)
            | Body::AlertPut(_)
            | Body::AlertDeleted(_)
            | Body::AlertSilenced(_)
            | Body::AlertChecked(_)
            | Body::ChannelAdvanced(_)
            | Body::TimeRefused(_)
            | Body::EventsCompacted(_)
            | Body::ClusterUpgraded(_)
            | Body::ClusterSettingsUpdated(_)
            | Body::OperationRecorded(_)
            | Body::EpochStarted(_) => {}
        }
        true
    }

    fn encoded_rejection(&self, message: &mut Option<v1::Rejection>) {
        *message = message.take().and_then(|message| rejection::decode(message).ok()).map(|mut decoded| {
            self.rejection(&mut decoded);
            rejection::encode(&decoded)
        });
    }

    fn lines(&self, lines: &mut Vec<v1::EventLine>) {
        lines.retain(|line| self.sees(&line.scope));
    }

    fn overruns(&self, overruns: &mut Vec<v1::Overrun>) {
        overruns
            .retain(|overrun| overrun.blocking.as_ref().is_some_and(|blocking| self.sees(&blocking.scope)));
    }
}
