//! The fields of `quorate.v1.Event` that costs need. Decoding skips the others, which are most of its bytes.

use prost::Message;
use quorate_ledger::LogTime;
use quorate_proto::storage::v1::CostHold;
use quorate_proto::v1;

use super::Labels;

#[derive(Message)]
pub(super) struct CostEvent {
    #[prost(bytes = "vec", tag = "5")]
    pub request_id: Vec<u8>,
    #[prost(message, tag = "11")]
    pub command: Option<Command>,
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
pub(super) struct Command {
    #[prost(message, tag = "16")]
    reserve: Option<Reserve>,
    #[prost(message, tag = "17")]
    commit: Option<Commit>,
    #[prost(message, tag = "100")]
    consume: Option<Consume>,
}

#[derive(Message)]
struct Reserve {
    #[prost(string, tag = "19")]
    cost: String,
}

#[derive(Message)]
struct Commit {
    #[prost(string, tag = "11")]
    cost: String,
}

#[derive(Message)]
struct Consume {
    #[prost(string, tag = "10")]
    cost: String,
}

impl Command {
    pub(super) fn into_cost(self) -> String {
        let of_spend = self.commit.map(|commit| commit.cost).or(self.consume.map(|consume| consume.cost));
        of_spend.or(self.reserve.map(|reserve| reserve.cost)).unwrap_or_default()
    }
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

    /// A call that pays list prices has its reported cost only in its command. A commit without actual use pays the reported
    /// cost of its hold.
    pub(super) fn reported_cost<'a>(
        &'a self,
        (request_id, stated): &'a (Vec<u8>, String),
        hold: Option<&'a CostHold>,
    ) -> &'a str {
        let of_command = (*request_id == self.request_id).then_some(stated);
        let all = [Some(&self.itemization.reported.base), of_command, hold.map(|hold| &hold.reported_cost)];
        all.into_iter().flatten().find(|cost| !cost.is_empty()).map_or("", String::as_str)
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
