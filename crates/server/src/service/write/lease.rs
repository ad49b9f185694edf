//! Finds the resource of a lease, whose unit the amounts of a report need.

use quorate_base::long_work::aside;
use quorate_codec::command;
use quorate_ledger::Revision;
use quorate_ledger::money::COST;
use quorate_node::Error;

use crate::service::read::explain::Asking;
use crate::service::{Caller, Service};

impl Service {
    /// A closed lease is found by its events, so that the retry of its last report gets the first outcome.
    pub(super) fn lease_resource(
        &self,
        caller: &Caller,
        request_id: &str,
        asking: &Asking,
    ) -> Result<Option<String>, Error> {
        // By the time of a retry, its name may belong to another lease.
        let first =
            command::request_id(request_id).ok().and_then(|id| Some(self.node.state().decided(id)?.revision));
        if let Some(resource) = self.resource_at(caller, first)? {
            return Ok(Some(resource));
        }
        let state = self.node.state();
        let id = asking.hold_id(&state, caller);
        if let Some(line) = id.and_then(|id| state.lines_named(id)?.first()) {
            let is_seen = caller.sight.sees(state.scope(line.scope).path.as_str());
            return Ok(is_seen.then(|| state.resource(line.resource).name.to_string()));
        }
        let closing = id.and_then(|id| Some(state.closing(id)?.revision));
        drop(state);
        self.resource_at(caller, closing)
    }

    fn resource_at(&self, caller: &Caller, revision: Option<Revision>) -> Result<Option<String>, Error> {
        let Some(revision) = revision.filter(|it| *it > self.node.compacted_at()) else { return Ok(None) };
        let mut events = aside(|| self.node.events_at(&[revision], 0))?;
        caller.sight.events(&mut events);
        let resources = events.into_iter().flat_map(|event| event.touched).map(|touched| touched.resource);
        Ok(resources.min_by_key(|resource| resource == COST))
    }
}
