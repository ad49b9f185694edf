//! Names and texts: NFC, and no trailing slash on a path.
//!
//! The paths and names that cluster version 12 has are canonical already. Its *free text* (tags and prose) need not
//! be, so that is left as it was sent wherever version 12 decides it, or has decided it.

use std::borrow::Cow;
use std::fmt;

use quorate_codec::batch::fingerprint;
use quorate_codec::command;
use quorate_codec::command::Message;
use quorate_ledger::command::EXTENDED_SINCE;
use quorate_ledger::value::check_printable;
use quorate_ledger::{Command, Malformed};
use quorate_proto::v1;
use unicode_normalization::{UnicodeNormalization as _, is_nfc};

use crate::service::Service;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Path,
    /// Of a resource, a template or an actor.
    Name,
    /// A job, a consumer, a label value or a unit.
    Tag,
    /// A reason or a description, which may have several lines.
    Prose,
}

type Visit<'a> = &'a mut dyn FnMut(Kind, &mut String) -> Result<(), Malformed>;

/// Implemented from the field names in the protos: see `proto/build/codegen/texts.rs`.
pub(crate) trait Texts {
    /// Stops at the first error, and names the field in it.
    fn visit(&mut self, visit: Visit<'_>) -> Result<(), Malformed>;

    fn for_each(&mut self, mut each: impl FnMut(Kind, &mut String)) {
        let mut visit = |kind, text: &mut String| {
            each(kind, text);
            Ok(())
        };
        self.visit(&mut visit).expect("only the visitor fails");
    }
}

quorate_proto::request_texts!();

fn within(field: fmt::Arguments<'_>, error: Malformed) -> Malformed {
    let dot = if error.field.is_empty() { "" } else { "." };
    Malformed::new(format!("{field}{dot}{}", error.field), error.problem)
}

pub(in crate::service) fn nfc(text: &str) -> Cow<'_, str> {
    if text.is_ascii() || is_nfc(text) { text.into() } else { text.nfc().collect::<String>().into() }
}

fn compose(text: &mut String) {
    if let Cow::Owned(composed) = nfc(text) {
        *text = composed;
    }
}

/// Normalises paths and names. Returns whether there is free text beyond ASCII, which may need [`free_text`].
pub(crate) fn names(message: &mut impl Texts) -> bool {
    let mut has_free_text = false;
    message.for_each(|kind, text| match kind {
        Kind::Path => {
            // "/" stays an error: an empty path means all scopes.
            if let length @ 1.. = text.trim_end_matches('/').len() {
                text.truncate(length);
            }
            compose(text);
        }
        Kind::Name => compose(text),
        Kind::Tag | Kind::Prose => has_free_text |= !text.is_ascii(),
    });
    has_free_text
}

/// Normalises free text, and refuses what is unprintable.
fn free_text(message: &mut impl Texts) -> Result<(), Malformed> {
    message.visit(&mut |kind, text| {
        compose(text);
        let checked = match kind {
            Kind::Path | Kind::Name => Ok(()),
            Kind::Tag => check_printable(text),
            Kind::Prose => text.split('\n').try_for_each(check_printable),
        };
        checked.map_err(|problem| Malformed::new("", problem))
    })
}

/// Normalises a query. Returns it with its free text as it was sent, if that differs: version 12 stored it so.
pub(in crate::service) fn query<Q: Texts + Clone>(query: &mut Q) -> Option<Q> {
    let as_sent = names(query).then(|| query.clone())?;
    let mut differs = false;
    query.for_each(|_, text| {
        differs |= !is_nfc(text);
        compose(text);
    });
    differs.then_some(as_sent)
}

impl Service {
    /// Normalises a command that still has its request id.
    pub(in crate::service) fn normalize_text(&self, message: &mut Message) -> Result<(), Malformed> {
        if !names(message) {
            return Ok(());
        }
        let mut as_sent = message.clone();
        let id = command::take_request_id(&mut as_sent);
        if self.is_of_version_12(&id, command::decode(as_sent)) { Ok(()) } else { free_text(message) }
    }

    /// The same for the commands of an atomic batch.
    pub(in crate::service) fn normalize_batch_text(
        &self,
        batch: &mut v1::BatchRequest,
    ) -> Result<(), Malformed> {
        if !names(batch)
            || self.is_of_version_12(&batch.request_id, command::decode_batch(batch.commands.clone()))
        {
            return Ok(());
        }
        let messages = batch.commands.iter_mut().enumerate();
        messages.filter_map(|(index, part)| Some((index, part.command.as_mut()?))).try_for_each(
            |(index, message)| {
                let field = command::field(message);
                free_text(message).map_err(|error| within(format_args!("commands[{index}].{field}"), error))
            },
        )
    }

    /// Whether a command must keep the fingerprint that it has as it was sent: the cluster is at version 12, or this
    /// is a retry from before the upgrade.
    fn is_of_version_12(&self, id: &str, as_sent: Result<Command, Malformed>) -> bool {
        let Some(as_sent) = as_sent.ok().filter(|command| command.extended_text().is_none()) else {
            return false;
        };
        let first = {
            let state = self.node.state();
            if state.version() < EXTENDED_SINCE {
                return true;
            }
            command::request_id(id).ok().and_then(|id| Some(state.decided(id)?.fingerprint))
        };
        first.is_some_and(|first| first == fingerprint(&as_sent))
    }
}

#[cfg(test)]
mod tests {
    use quorate_describe::escape::is_unprintable;
    use quorate_ledger::value::unprintable_class;

    use super::*;

    #[test]
    fn the_ledger_refuses_the_characters_that_output_escapes() {
        assert!((char::MIN..='\u{1FFFF}').all(|c| unprintable_class(c).is_some() == is_unprintable(c)));
    }

    #[test]
    fn a_path_loses_its_trailing_slash_but_never_becomes_empty() {
        for (sent, normal) in [("a/", "a"), ("a/u\u{308}/", "a/ü"), ("/", "/"), ("", ""), ("/a", "/a")] {
            let mut request = v1::ListScopesRequest { path: sent.into(), ..Default::default() };
            assert_eq!((query(&mut request), request.path.as_str()), (None, normal));
        }
    }

    #[test]
    fn unprintable_free_text_is_refused_with_its_field() {
        let labels = Some(v1::Labels { labels: [("a".into(), "x\u{2066}".into())].into() });
        let scopes = vec![v1::PlannedScope::default(), v1::PlannedScope { labels, ..Default::default() }];
        let templates = vec![v1::PlannedTemplate { description: "two\nlines".into(), ..Default::default() }];
        let error = free_text(&mut v1::Plan { scopes, templates, ..Default::default() }).expect_err("bidi");
        assert_eq!(error.field, "scopes[1].labels.labels[\"a\"]");
    }
}
