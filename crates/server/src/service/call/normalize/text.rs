//! Names and texts: NFC, and no trailing slash on a path.

use std::borrow::Cow;
use std::fmt;

use quorate_codec::command::Message;
use quorate_ledger::Malformed;
use quorate_ledger::value::check_printable;
use unicode_normalization::{UnicodeNormalization as _, is_nfc};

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

/// Normalises a query. Returns it with its free text as it was sent, if that differs: cluster version 12 stored free text without normalising it.
pub(in crate::service) fn query<Q: Texts + Clone>(query: &mut Q) -> Option<Q> {
    let as_sent = names(query).then(|| query.clone())?;
    let mut differs = false;
    query.for_each(|_, text| {
        differs |= !is_nfc(text);
        compose(text);
    });
    differs.then_some(as_sent)
}

/// `app/` is what `app/{user}` becomes without a user. Taken as `app`, it would escape the limits of every user.
fn check_line_scopes(message: &Message) -> Result<(), Malformed> {
    let incomplete = match message {
        Message::Reserve(request) => request.lines.iter().position(|line| line.scope.ends_with('/')),
        Message::Consume(request) => request.lines.iter().position(|line| line.scope.ends_with('/')),
        _ => None,
    };
    incomplete.map_or(Ok(()), |index| {
        Err(Malformed::new(format!("lines[{index}].scope"), "ends with a slash, so its last name is empty"))
    })
}

/// Normalises a command.
pub(in crate::service) fn command(message: &mut Message) -> Result<(), Malformed> {
    check_line_scopes(message)?;
    if names(message) { free_text(message) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use quorate_describe::escape::is_unprintable;
    use quorate_ledger::value::unprintable_class;

    use quorate_proto::v1;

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
    fn a_line_whose_scope_lacks_its_last_name_is_refused() {
        let lines = ["app/ada", "app/"].map(|scope| v1::Line { scope: scope.into(), ..Default::default() });
        let reserve = v1::ReserveRequest { lines: lines.to_vec(), ..Default::default() };
        let amounts = lines.map(|line| v1::HoldAmount { scope: line.scope, ..Default::default() });
        let consume = v1::ConsumeRequest { lines: amounts.to_vec(), ..Default::default() };
        for mut message in [Message::Reserve(reserve), Message::Consume(consume)] {
            assert_eq!(command(&mut message).expect_err("a slash").field, "lines[1].scope");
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
