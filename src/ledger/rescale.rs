//! Folding a rise of a resource's decimals: every amount of it is restated at the new scale.

use std::sync::Arc;

use super::amount::Amount;
use super::quota::Limit;
use super::quota::Planned;
use super::quota::Policy;
use super::quota::Terms;
use super::resource::Raised;
use super::rows::RowKey;
use super::scope::Account;
use super::state::State;
use super::template::Template;

impl State {
    pub(super) fn rescale(&mut self, &Raised { id: resource, decimals, .. }: &Raised) {
        let to = Scale(decimals);
        self.mark(RowKey::Resource(resource));
        self.resources[resource.0 as usize].decimals = decimals;

        let templates = self.templates().filter(|template| template.policy(resource).is_some());
        for mut template in templates.map(|template| Template::clone(template)).collect::<Vec<_>>() {
            for (_, policy) in template.quotas.iter_mut().filter(|(id, _)| *id == resource) {
                *policy = to.policy(policy);
            }
            self.put_template(&Arc::new(template));
        }

        let scopes = self.scopes.iter().flatten().filter(|scope| scope.account(resource).is_some());
        for scope in scopes.map(|scope| scope.id).collect::<Vec<_>>() {
            // As a change of policy, so that the sums of limits above follow.
            self.change_policy(scope, resource, |account| to.account(account));
        }

        let loans = self.transfers.values().filter(|loan| loan.resource == resource);
        for id in loans.map(|loan| loan.id).collect::<Vec<_>>() {
            self.mark(RowKey::Transfer(id));
            let loan = self.transfers.get_mut(&id).expect("it was just found");
            loan.amount = to.amount(loan.amount);
        }

        let holds = self.holds_from(0).filter(|hold| hold.lines.iter().any(|line| line.resource == resource));
        for id in holds.map(|hold| hold.id).collect::<Vec<_>>() {
            self.mark(RowKey::Hold(id));
            let hold = self.holds.get_mut(id).expect("it was just found");
            for line in hold.lines.iter_mut().filter(|line| line.resource == resource) {
                (line.held, line.used) = (to.amount(line.held), to.amount(line.used));
            }
        }
    }
}

#[derive(Clone, Copy)]
struct Scale(u8);

impl Scale {
    fn amount(self, amount: Amount) -> Amount {
        amount.with_decimals(self.0).expect("the decision saw that every amount fits")
    }

    fn limit(self, limit: Limit) -> Limit {
        match limit {
            Limit::Amount(amount) => Limit::Amount(self.amount(amount)),
            Limit::Unlimited | Limit::Inherit => limit,
        }
    }

    fn policy(self, policy: &Policy) -> Policy {
        let terms = policy.terms();
        let [soft, burst] = [terms.soft, terms.burst].map(|line| line.map(|amount| self.amount(amount)));
        Policy::new(self.limit(policy.limit), Terms { soft, burst, ..terms.clone() })
    }

    fn account(self, account: &mut Account) {
        (account.used, account.held) = (self.amount(account.used), self.amount(account.held));
        let Some(quota) = &mut account.quota else { return };
        quota.policy = self.policy(&quota.policy);
        for item in quota.live.iter_mut().flat_map(|live| &mut live.schedule) {
            match &mut item.plan {
                Planned::Change { policy, .. } => *policy = self.policy(policy),
                Planned::Override { limit, .. } => *limit = self.limit(*limit),
            }
        }
    }
}
