//! Folding a rise of a resource's decimals: every amount of it is restated at the new scale.

use std::sync::Arc;

use crate::money::HOUR;
use crate::state::{Row, RowKey};
use crate::tree::{Account, CapUse, CreditMeter, Exceptions, Planned, Raised, Template, Terms, Transfer};
use crate::value::{MAX_DEFICIT, MAX_HOURLY, MAX_TOTAL};
use crate::{Amount, Limit, Policy, ResourceId, State};

impl State {
    pub(crate) fn rescale(&mut self, &Raised { id: resource, decimals, previous, .. }: &Raised) {
        let to = Scale(decimals);
        let factor = 10i128.pow((decimals - previous).into());
        // Taken out first and put back last, so that their timelines are built at one scale.
        let booked = self
            .bookings_from(0)
            .filter(|booking| booking.lines.iter().any(|line| line.resource == resource));
        let bookings: Vec<_> = booked.cloned().collect();
        for booking in &bookings {
            self.erase(RowKey::Booking(booking.id));
        }
        self.rescale_lots(resource, factor);
        self.rescale_credits(resource, decimals, factor);
        self.mark(RowKey::Resource(resource));
        self.tree.resource_mut(resource).decimals = decimals;

        let templates = self.templates().filter(|template| template.policy(resource).is_some());
        for mut template in templates.map(|template| Template::clone(template)).collect::<Vec<_>>() {
            for (_, policy) in template.quotas.iter_mut().filter(|(id, _)| *id == resource) {
                *policy = to.policy(policy);
            }
            self.put_template(&Arc::new(template));
        }

        let scopes = self.tree.slots().iter().flatten().filter(|scope| scope.account(resource).is_some());
        for scope in scopes.map(|scope| scope.id).collect::<Vec<_>>() {
            // As a change of policy, so that the sums of limits above follow.
            self.change_policy(scope, resource, self.time, |account| to.account(account, factor));
        }

        let loans = self.tree.transfers().values().filter(|loan| loan.resource == resource);
        for loan in loans.copied().collect::<Vec<_>>() {
            self.mark(RowKey::Transfer(loan.id));
            self.tree.put_transfer(Transfer { amount: to.amount(loan.amount), ..loan });
        }

        let holds =
            self.live_holds_from(0).filter(|hold| hold.lines.iter().any(|line| line.resource == resource));
        for id in holds.map(|hold| hold.id).collect::<Vec<_>>() {
            self.mark(RowKey::Hold(id));
            self.pool.index_hold(&self.tree, &self.holds, id, false);
            self.holds.restate(id, |hold| {
                for line in hold.lines.iter_mut().filter(|line| line.resource == resource) {
                    (line.held, line.used) = (to.amount(line.held), to.amount(line.used));
                }
            });
            self.pool.index_hold(&self.tree, &self.holds, id, true);
        }
        for mut booking in bookings {
            booking
                .lines
                .iter_mut()
                .filter(|line| line.resource == resource)
                .for_each(|line| line.amount = to.nearest(line.amount));
            self.set_booking(booking.id, Some(booking));
        }
        let billed = self
            .money
            .billings()
            .iter()
            .filter(|(_, billing)| billing.lines.iter().any(|line| line.key.budget == resource));
        for (hold, mut billing) in billed.map(|(hold, billing)| (*hold, billing.clone())).collect::<Vec<_>>()
        {
            for line in billing.lines.iter_mut().filter(|line| line.key.budget == resource) {
                let hourly = to.nearest(line.hourly);
                (line.held, line.hourly) =
                    (to.amount(line.held), hourly.clamped(hourly.units().min(MAX_HOURLY)));
                line.remainder = (i128::from(line.remainder) * factor)
                    .min(HOUR - 1)
                    .try_into()
                    .expect("it is less than an hour");
            }
            self.write(Row::Billing(hold, billing));
        }
    }

    /// Multiplies the units of a resource that has got more decimals.
    fn rescale_lots(&mut self, resource: ResourceId, factor: i128) {
        // Only cost that was refunded directly can reach the cap, and its lot returns none of that.
        let scale = |of: ResourceId, units: &mut i128| {
            *units = units.saturating_mul(if of == resource { factor } else { 1 }).min(MAX_TOTAL);
        };
        for (place, mut lots) in self.money.old_lots().clone() {
            for lot in &mut lots {
                for units in [&mut lot.units, &mut lot.unclaimed, &mut lot.refunded] {
                    scale(place.1, units);
                }
                if let Some(paid) = &mut lot.paid {
                    scale(paid.budget, &mut paid.units);
                    scale(paid.budget, &mut paid.baseline);
                }
            }
            self.set_lots(place, lots);
        }
        for (hold, mut receipt) in self.money.receipts().clone() {
            for claim in &mut receipt.claims {
                scale(claim.place.1, &mut claim.units);
                scale(claim.place.1, &mut claim.baseline);
            }
            self.set_receipt(hold, receipt);
        }
    }
}

#[derive(Clone, Copy)]
struct Scale(u8);

impl Scale {
    fn amount(self, amount: Amount) -> Amount {
        amount.with_decimals(self.0).expect("the decision saw that every amount fits")
    }

    /// For figures that narrow cluster versions do not check.
    fn nearest(self, amount: Amount) -> Amount {
        amount.with_decimals(self.0).unwrap_or(Amount::zero(self.0).clamped(i128::MAX))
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
        let timing = policy.timing().map(|amount| self.amount(amount));
        let pacing = policy.pacing().map(|amount| self.amount(amount));
        Policy::with_pacing(self.limit(policy.limit), Terms { soft, burst, ..terms.clone() }, timing, pacing)
    }

    fn account(self, account: &mut Account, factor: i128) {
        (account.used, account.held) = (self.amount(account.used), self.amount(account.held));
        let Some(quota) = &mut account.quota else { return };
        quota.policy = self.policy(&quota.policy);
        quota.set_cap_uses(
            quota.cap_uses().iter().map(|cap| CapUse { used: self.nearest(cap.used), ..*cap }).collect(),
        );
        let retired = quota
            .retired_caps()
            .iter()
            .map(|(id, cap)| (*id, CapUse { used: self.nearest(cap.used), ..*cap }));
        quota.set_retired_caps(retired.collect());
        if let Some(Exceptions { fields, values }) = quota.exceptions() {
            quota.set_exceptions(Exceptions { fields: fields.clone(), values: self.policy(values) });
        }
        if let Some(mut credits) = quota.credit_meter() {
            let CreditMeter { balance, paid, excess, debt, arrears, paid_before, .. } = &mut credits;
            for units in [balance, paid, excess, debt, arrears, paid_before] {
                *units = units.saturating_mul(factor).min(MAX_TOTAL);
            }
            quota.set_credit_meter(credits);
        }
        if quota.increases().is_some() {
            let all = quota.increases_mut();
            let raises = all.kept.iter_mut().flat_map(|it| it.approved.iter_mut().chain([&mut it.asked]));
            raises.chain(&mut all.covered).for_each(|raise| raise.amount = self.nearest(raise.amount));
        }
        let meter = quota.meter_mut();
        meter.bucket.deficit = meter.bucket.deficit.saturating_mul(factor).min(MAX_DEFICIT);
        meter.forfeited = meter.forfeited.map(|amount| self.nearest(amount));
        for period in meter.period.iter_mut().chain(&mut meter.suspended) {
            (period.used, period.rolled_over) = (self.nearest(period.used), self.nearest(period.rolled_over));
        }
        for item in &mut quota.live_mut().schedule {
            match &mut item.plan {
                Planned::Change { policy, .. } => *policy = self.policy(policy),
                Planned::Override { limit, .. } => *limit = self.limit(*limit),
            }
        }
        quota.tidy();
    }
}
