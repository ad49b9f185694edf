//! From the bytes of a log entry to those of its events: a few requests at a time are read, decided and written down.

use quorate_base::long_work::aside_if;
use quorate_codec::Corrupt;
use quorate_codec::batch::{Decoded, Reader};
use quorate_codec::event::Position;
use quorate_codec::event::abridged::AbridgedEntry;
use quorate_ledger::{Applying, Event, Outcome, Stamp, State};

#[cfg(test)]
thread_local! {
    /// Plants a panic in the entries for which it holds, after they have changed the state.
    pub(crate) static PANICS_IF: std::cell::Cell<fn(&State, Stamp) -> bool> =
        const { std::cell::Cell::new(|_, _| false) };
}

/// What an entry led to.
#[derive(Debug)]
pub struct Decided {
    /// One for each request, in order.
    pub outcomes: Vec<Outcome>,
    /// Its events as they are stored, if there are any.
    pub block: Option<Vec<u8>>,
}

/// Applies an entry, of which the first part is read, to a state.
///
/// # Errors
///
/// When a later part cannot be read. Those before it have changed the state, and their events are lost.
pub fn decide(
    state: &mut State,
    stamp: Stamp,
    reader: Reader<'_>,
    position: Position,
) -> Result<Decided, Corrupt> {
    decide_observed(state, stamp, reader, position, &mut |_| {})
}

/// As [`decide`], and passes all events to `observe`, a few at a time.
pub(super) fn decide_observed(
    state: &mut State,
    stamp: Stamp,
    mut reader: Reader<'_>,
    position: Position,
    observe: &mut (dyn FnMut(&[Event]) + Send),
) -> Result<Decided, Corrupt> {
    let count = reader.requests();
    let mut events = AbridgedEntry::new(count, position)
        .at_version(state.version())
        .with_hold_offset(state.epoch().hold_offset());
    // An entry without requests is made because something is due, which may be much.
    let mut applying = aside_if(count == 0, || {
        Applying::begin(state, stamp, count, &mut |due| {
            observe(due);
            events.add_due(due);
        })
    });
    loop {
        let Decoded { requests, commands, .. } = reader.part();
        aside_if(requests.iter().any(|request| request.command.may_take_long()), || {
            let decided = applying.decide(requests);
            observe(decided);
            events.add(decided, requests, commands);
        });
        if !reader.go_on()? {
            let outcomes = applying.outcomes();
            #[cfg(test)]
            assert!(!PANICS_IF.get()(state, stamp), "a planted panic");
            return Ok(Decided { outcomes, block: events.finish() });
        }
    }
}
