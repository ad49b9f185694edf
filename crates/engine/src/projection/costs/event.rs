//! The fields of `quorate.v1.Event` that costs need. Decoding skips the others, which are most of its bytes.

use prost::Message;
use quorate_ledger::LogTime;
use quorate_proto::storage::v1::CostHold;
use quorate_proto::v1;

use super::Labels;

#[derive(Message)]
pub(super) struct CostEvent {
    #[prost(message, tag = "34")]
    pub reserved: Option<Reserved>,
    #[prost(message, required, tag = "60")]
    pub cost: Cost,
    #[prost(message, required, tag = "63")]
    pub itemization: Itemization,
    #[prost(message, tag = "100")]
    consumed: Option<Spend>,
    #[prost(message, tag = "101")]
    refunded: Option<Spend>,
    #[prost(message, tag = "105")]
    accrued: Option<v1::Accrued>,
}

#[derive(Message)]
pub(super) struct Reserved {
    #[prost(uint64, tag = "1")]
    pub hold_id: u64,
    #[prost(message, repeated, tag = "2")]
    pub lines: Vec<Line>,
    #[prost(btree_map = "string, string", tag = "8")]
    pub labels: Labels,
}

#[derive(Message)]
pub(super) struct Line {
    #[prost(uint32, tag = "3")]
    pub resource_id: u32,
}

#[derive(Message)]
struct Spend {
    #[prost(btree_map = "string, string", tag = "6")]
    labels: Labels,
    #[prost(uint64, tag = "7")]
    spent_at_ms: u64,
}

#[derive(Message)]
pub(super) struct Cost {
    #[prost(message, repeated, tag = "1")]
    pub charges: Vec<v1::Charge>,
    #[prost(btree_map = "string, string", tag = "3")]
    labels: Labels,
}

#[derive(Message)]
pub(super) struct Itemization {
    #[prost(message, repeated, tag = "1")]
    pub items: Vec<v1::LineItem>,
    #[prost(message, repeated, tag = "2")]
    pub payments: Vec<v1::CreditPayment>,
    #[prost(uint64, tag = "4")]
    spent_at_ms: u64,
    #[prost(message, tag = "7")]
    pub refund: Option<v1::RefundReceipt>,
    #[prost(message, required, tag = "8")]
    pub reported: v1::ReportedCost,
}

impl CostEvent {
    pub(super) fn moves_cost(&self) -> bool {
        let Itemization { items, payments, refund, .. } = &self.itemization;
        !(self.cost.charges.is_empty() && items.is_empty() && payments.is_empty() && refund.is_none())
    }

    /// Whether a capacity charges a budget other than `cost_usd` in this event.
    pub(super) fn accrues(&self, budget: u32) -> bool {
        self.cost.charges.iter().any(|charge| charge.budget_id == budget)
    }

    /// Its own labels, or else those of its hold.
    pub(super) fn labels<'a>(&'a self, hold: Option<&'a CostHold>) -> &'a Labels {
        let spend = self.consumed.as_ref().or(self.refunded.as_ref());
        let own = spend.map_or(&self.cost.labels, |spend| &spend.labels);
        hold.filter(|_| own.is_empty()).map_or(own, |hold| &hold.labels)
    }

    /// Its own reported cost, or else that of its hold, which a commit without actual use pays.
    pub(super) fn reported_cost<'a>(&'a self, hold: Option<&'a CostHold>) -> &'a str {
        let own = &self.itemization.reported.base;
        hold.filter(|_| own.is_empty()).map_or(own, |hold| &hold.reported_cost)
    }

    /// The time at which reports date its cost.
    pub(super) fn spent_at(&self, log_time: LogTime) -> LogTime {
        match (&self.accrued, &self.refunded) {
            (Some(accrued), _) => accrued.through_ms.saturating_sub(1),
            (_, Some(refund)) if refund.spent_at_ms > 0 => refund.spent_at_ms.min(log_time),
            _ => Some(self.itemization.spent_at_ms).filter(|ms| *ms > 0).unwrap_or(log_time),
        }
    }
}
