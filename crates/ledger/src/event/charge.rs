//! The charge and the refund of an event, as readers see them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Body, Event};
use crate::hold::Tags;
use crate::money::{Basis, COST, ChargeId, ChargeLine, Receipt, RecordedCharge, Size};
use crate::outcome::{Charging, Payer, QuotaName, Repayment, Returned};
use crate::tree::Place;
use crate::value::Sum;

impl Event {
    /// The money in its answer. `plain_id` names a spend that is its own receipt, and is `None` before version 15.
    pub fn charging(&self, plain_id: impl Fn() -> Option<ChargeId>) -> Charging {
        let body = &self.body;
        let is_spend =
            matches!(body, Body::Consumed(_) | Body::Committed { .. } | Body::LeaseReported { .. });
        let root = self.touched.iter().find(|touched| touched.name.as_str() == COST);
        let charge_id = match (&self.details.receipt, body) {
            (Some(receipt), _) => Some(receipt.id),
            (None, Body::Consumed(spend)) if !spend.lines.is_empty() => plain_id(),
            _ => None,
        };
        let cost = if is_spend {
            root.map(|root| root.used_change.normalize()).filter(|change| !change.is_zero())
        } else {
            self.details
                .reported
                .as_ref()
                .map(|_| root.map(|root| root.held_change.normalize()).unwrap_or_default())
        };
        let returned = self.returned().filter(|_| plain_id().is_some());
        Charging { cost, charge_id, returned, overdraft: self.details.overdraft.clone() }
    }

    fn returned(&self) -> Option<Box<Returned>> {
        let details = &*self.details;
        let mut lines = BTreeMap::<Place, Sum>::new();
        let mut add = |place, amount: Sum| *lines.entry(place).or_default() += amount;
        if let Body::Refunded { spend, .. } = &self.body {
            spend.lines.iter().for_each(|line| add((line.scope, line.resource), line.used.into()));
            details
                .cost
                .iter()
                .flat_map(|cost| &cost.charges)
                .for_each(|it| add((it.key.scope, it.key.budget), (-it.amount).into()));
        } else {
            for part in &details.refunded.as_ref()?.lines {
                let cost = self.touched.iter().find(|touched| touched.name.as_str() == COST);
                add(part.place(), part.size.quantity);
                cost.into_iter().for_each(|cost| add((part.scope, cost.resource), part.size.cost));
            }
        }
        // A spend without a receipt does not know its credit by name.
        let unnamed = details
            .payments
            .iter()
            .filter(|it| details.refunded.is_none() && it.amount.is_sign_negative())
            .map(|it| Repayment {
                place: (it.scope, it.resource),
                payer: Payer::Credit("".into()),
                amount: (-it.amount).into(),
                is_forfeited: false,
            });
        let name = |place: Place| {
            let touched = self.touched.iter().find(|touched| (touched.scope, touched.resource) == place)?;
            Some(QuotaName { scope: touched.path.clone(), resource: touched.name.clone() })
        };
        let named = |Repayment { place, payer, amount, is_forfeited }| {
            Some(Repayment { place: name(place)?, payer, amount, is_forfeited })
        };
        Some(Box::new(Returned {
            lines: lines
                .into_iter()
                .filter(|(_, sum)| !sum.is_zero())
                .filter_map(|(at, sum)| Some((name(at)?, sum)))
                .collect(),
            repayments: details
                .refunded
                .iter()
                .flat_map(|it| it.repayments.clone())
                .chain(unnamed)
                .filter_map(named)
                .collect(),
        }))
    }

    /// Its charge, which has this id. A spend without cost, windows or credits is its own receipt.
    pub fn charge(&self, id: ChargeId) -> Option<RecordedCharge> {
        let (details, mut receipt) = (&*self.details, self.details.receipt.clone());
        let mut tags = Tags {
            labels: details.cost.as_ref().map(|cost| cost.labels.clone()).unwrap_or_default(),
            ..Tags::default()
        };
        let origin = match &self.body {
            Body::Consumed(spend) => {
                tags.labels = spend.labels.clone();
                let lines = spend.lines.iter().map(|line| {
                    let size = Size::only(line.name.as_str() == COST, line.used.into());
                    ChargeLine::plain((line.scope, line.resource), size, self.revision, self.time)
                });
                receipt.get_or_insert_with(|| Receipt {
                    id,
                    since: self.time,
                    basis: Basis::Measured,
                    lines: lines.collect(),
                });
                Some(&spend.origin)
            }
            Body::Reserved(reserved) => {
                tags = reserved.tags.as_deref().cloned().unwrap_or_default();
                None
            }
            Body::Committed { origin, .. }
            | Body::Released { origin, .. }
            | Body::Expired { origin, .. }
            | Body::Renewed { origin, .. }
            | Body::Resized { origin, .. }
            | Body::LeaseReported { origin, .. }
            | Body::Accrued { origin, .. } => Some(origin),
            _ => None,
        };
        if let Some(origin) = origin {
            (tags.job, tags.consumer) = (origin.job.clone(), origin.consumer.clone());
        }
        let receipt = receipt.filter(|receipt| !receipt.lines.is_empty())?;
        Some(RecordedCharge { receipt, hold: self.hold(), tags: Arc::new(tags) })
    }
}
