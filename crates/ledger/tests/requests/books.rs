//! The charges and statements that a node keeps beside its ledger.

use std::collections::BTreeMap;

use quorate_ledger::event::InvoiceEvent;
use quorate_ledger::money::{ChargeId, RecordedCharge, Statement};
use quorate_ledger::{Body, Command, Event, State};

#[derive(Default)]
pub struct Books {
    pub charges: BTreeMap<ChargeId, RecordedCharge>,
    pub statements: Vec<Statement>,
}

impl Books {
    pub fn follow(&mut self, state: &State, events: &[Event]) {
        for event in events {
            let id = state.charge_id(event.revision);
            self.charges.extend(event.charge(id).map(|charge| (id, charge)));
            if let Body::Invoice(event) = &event.body
                && let InvoiceEvent::Closed { statements, .. } = &**event
            {
                self.statements.extend_from_slice(statements);
            }
        }
    }

    pub fn attach(&self, mut command: Command) -> Command {
        command
            .named_charges_mut()
            .into_iter()
            .for_each(|named| named.recorded = self.charges.get(&named.id).cloned());
        command
    }
}
