//! Finds the scopes, resources and holds that an event names in its touched accounts, its body or its command.
//!
//! Numeric ids of scopes and resources are skipped. This misses nothing: a scope or resource that a body refers to by
//! id also appears by name in the touched accounts or in the command.

use quorate_proto::v1;

/// One thing that an event names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Named<'a> {
    Scope(&'a str),
    Resource(&'a str),
    Hold(u64),
}

/// Whether something that an event names is what is looked for. Looks no further then.
pub(super) fn any<'a>(event: &'a v1::Event, mut is_it: impl FnMut(Named<'a>) -> bool) -> bool {
    event.any(&mut is_it)
}

/// Whether an event names a scope for which `is_it` holds.
pub fn names_scope(event: &v1::Event, is_it: impl Fn(&str) -> bool) -> bool {
    any(event, |named| matches!(named, Named::Scope(path) if is_it(path)))
}

type Look<'a, 'l> = &'l mut dyn FnMut(Named<'a>) -> bool;

/// Implemented from the field names in the protos: see `proto/build/codegen/names.rs`.
trait Names {
    fn any<'a>(&'a self, is_it: Look<'a, '_>) -> bool;
}

quorate_proto::event_names!();
