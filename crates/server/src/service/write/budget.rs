//! The remaining budget in an answer, which spares a gateway a read for each call.

use quorate_codec::command::Message;
use quorate_codec::number;
use quorate_ledger::{Labels, Path, State};
use quorate_proto::v1;

use crate::service::call::sight::Sight;
use crate::service::read::quota::available::available;

pub(super) struct BudgetQuery {
    line: v1::Line,
    labels: Labels,
}

impl BudgetQuery {
    pub(super) fn of(message: &Message) -> Option<Box<Self>> {
        let (scope, labels) = match message {
            Message::Reserve(it) if it.report_budget => (&it.lines.first()?.scope, &it.labels),
            Message::Commit(it) if it.report_budget => (&it.lines.first()?.scope, &it.labels),
            _ => return None,
        };
        let mut pairs: Vec<_> = labels.iter().map(|(key, value)| (&**key, &**value)).collect();
        // Invalid labels fail the command when it is decoded.
        let labels = Labels::from_pairs("labels", &mut pairs).ok()?;
        let resource = quorate_ledger::money::COST.into();
        Some(Box::new(Self {
            line: v1::Line { scope: scope.clone(), resource, ..Default::default() },
            labels,
        }))
    }

    /// `None` if the scope is gone: actual use may name the path that it had before a move.
    pub(super) fn answer(&self, state: &State, sight: &Sight) -> Option<String> {
        let path = Path::parse(&self.line.scope).ok()?;
        state.scope_at(&path).filter(|_| sight.sees(path.as_str()))?;
        let room = available(state, sight, &self.line, &self.labels, &[], false, state.time());
        Some(room.map_or_else(|| "unlimited".into(), number::write))
    }
}
