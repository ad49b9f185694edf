//! The commands of cluster version 14 out of bytes: actual use, caps, rate refunds, credits and prices by label.

use quorate_ledger::command::UpgradeCluster;
use quorate_ledger::command::{
    Action, AddCredit, CommitActual, CreditName, HoldAmount, Line, Mode, NewPolicy, Reserve, SetPrice,
    Settlement,
};
use quorate_ledger::hold::Tags;
use quorate_ledger::tree::PolicyField;
use quorate_ledger::tree::{Cap, Pacing};
use quorate_ledger::value::Every;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{Command, Labels, Resource, ResourceKind, State};
use rust_decimal::Decimal;

use super::steps::{Asker, name, path, set, span};

/// Only ledgers with this resource get these commands, so that the other kept sequences keep their meaning.
const MARKER: &str = "gateway";

pub fn furniture() -> Vec<Command> {
    vec![
        Action::UpgradeCluster(UpgradeCluster::to(NEWEST).expect("a version")).into(),
        Action::RegisterResource(
            Resource::new(name(MARKER), "call", 0, ResourceKind::Budget).expect("a resource"),
        )
        .into(),
    ]
}

pub fn has_gateway(state: &State) -> bool {
    state.resource_id(&name(MARKER)).is_some()
}

impl Asker<'_, '_> {
    /// `None` when the choice is malformed.
    pub(super) fn gateway_command(&mut self) -> Option<Command> {
        let (scope, resource) = (
            path(self.source.pick(&["a/x", "a/x", "a"])),
            name(self.source.pick(&["cost_usd", "api_calls"])),
        );
        let (amount, word) = (self.number(), self.source.pick(&["small", "large", "plain"]));
        let labels = Labels::new("labels", (word != "plain").then(|| ("model".into(), word.into()))).ok()?;
        Some(match self.source.byte() % 10 {
            0 | 1 => {
                let [from, until] = [4, 2].map(|one_in| self.source.one_in(one_in).then(|| self.time()));
                let credit = CreditName::new(scope, resource, word).ok()?;
                Action::AddCredit(
                    AddCredit { credit, amount, priority: self.source.pick(&[0, 50]), from, until }
                        .checked()
                        .ok()?
                        .into(),
                )
                .into()
            }
            2 => Action::VoidCredit(CreditName::new(scope, resource, word).ok()?.into()).into(),
            3 => {
                let caps = vec![Cap { amount, every: self.source.pick(&[Every::Span(2000), Every::Day]) }];
                let policy = NewPolicy {
                    pacing: Pacing { caps, rate_refund: self.source.one_in(3), ..Pacing::default() },
                    ..NewPolicy::default()
                };
                set(
                    scope,
                    resource,
                    policy.checked("policy.").ok()?,
                    Some(vec![PolicyField::Caps, PolicyField::RateRefund]),
                    None,
                    None,
                )
            }
            4 => {
                let amount = (!self.source.one_in(4)).then_some(if labels.is_empty() {
                    Decimal::ZERO
                } else {
                    amount
                });
                let mut price =
                    SetPrice::new(name("api_calls"), Some(scope), None, amount, false, None).ok()?;
                price.per_million = !labels.is_empty() && self.source.one_in(3);
                price.entry = Some(labels);
                Action::SetPrice(price.into()).into()
            }
            5..=7 => {
                let line = Line { scope, resource, amount, minimum: None, if_sequence: None };
                let tags = (!labels.is_empty()).then_some(Tags::new("", "", labels).ok()?.into());
                Action::Reserve(
                    Reserve::with(vec![line], Mode::Strict, false, Some(span(self.source)), tags).ok()?,
                )
                .into()
            }
            _ => {
                let hold = self.hold();
                let actual = CommitActual::new(vec![HoldAmount { scope, resource, amount }], labels).ok()?;
                Command::settle(hold, Settlement::Actual(actual.into()))
            }
        })
    }
}
