//! Who a caller says it is: `Authorization` headers, the names of principals, and signed actors.

use quorate_config::auth::token::bearer_token;
use quorate_ledger::access::{ANONYMOUS, Identity, PrincipalName, SYSTEM};

use super::{kind, seen};

/// How many kinds there are.
pub const KINDS: usize = 3;

/// Reads one.
pub fn run(bytes: &[u8]) {
    match kind(bytes, KINDS) {
        None => {}
        Some((0, header)) => check_header(header),
        Some((1, name)) => check_name(&String::from_utf8_lossy(name)),
        Some((_, signed)) => check_signed(&String::from_utf8_lossy(signed)),
    }
}

/// A token is all that follows the scheme, in the alphabet of RFC 6750.
fn check_header(header: &[u8]) {
    let text = String::from_utf8_lossy(header);
    let (scheme, rest) = text.split_once(' ').unwrap_or((&text, ""));
    let token = bearer_token(header);
    seen::note(format!("a token {:?}", token.map(str::is_empty)));
    assert_eq!(token.is_some(), scheme.eq_ignore_ascii_case("bearer"), "the scheme of {text:?}");
    let Some(token) = token else { return };
    let rest = rest.trim_ascii();
    let is_allowed =
        |c| matches!(c, 'a'..='z' | 'A'..='Z' | '0'..='9' | '-' | '.' | '_' | '~' | '+' | '/' | '=');
    let is_token = rest.len() <= 48 << 10 && rest.chars().all(is_allowed);
    assert_eq!(token, if is_token { rest } else { "" }, "the token of {text:?}");
}

/// No name is one that the ledger trusts, or forges a part of a signed actor.
fn check_name(text: &str) {
    let name = match PrincipalName::parse("principal", text) {
        Ok(name) => name,
        Err(problem) => return seen::note(seen::problem(&problem)),
    };
    seen::note(format!("a principal {}", name.is_key()));
    assert_eq!(name.as_str(), text, "a name is written as another");
    assert!(text != SYSTEM && !text.starts_with("recovery:"), "{text:?} can have a key or a grant");
    let kind = text.split_once(':').map(|(kind, _)| kind).filter(|kind| !kind.contains('@'));
    let is_external = matches!(kind.and_then(|kind| kind.split('/').next()), Some("oidc" | "group" | "cert"));
    assert_eq!(name.is_key(), !is_external && text != ANONYMOUS, "the kind of {text:?}");
    assert_eq!(PrincipalName::of_key("name", text).is_ok(), name.is_key());
    let identity = Identity { principal: text, credential: "", groups: vec![text] };
    assert_eq!(Identity::of(&identity.sign(text)), (text, identity), "{text:?} changes a signature");
}

/// What was read is signed to something that reads the same.
fn check_signed(signed: &str) {
    let (actor, identity) = Identity::of(signed);
    seen::note(format!("signed {} {}", identity.principal.is_empty(), identity.groups.len().min(3)));
    let again = identity.sign(actor);
    let expected = if identity.principal.is_empty() { Identity::default() } else { identity };
    assert_eq!(Identity::of(&again), (actor, expected), "{signed:?} is signed as {again:?}");
}
