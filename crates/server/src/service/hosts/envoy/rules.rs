//! From a descriptor to a rule and a path. The values of a descriptor are chosen by the proxy's clients.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv6Addr};

use quorate_codec::sha256::sha256;
use quorate_config::envoy::{DescriptorRule, Naming};
use quorate_ledger::Path;
use quorate_proto::envoy::Entry;

use crate::service::call::normalize::text::nfc;

/// Bounds the work of normalising. No longer value shrinks to a segment.
const MAX_VALUE_BYTES: usize = 1_024;

pub(super) fn matches(rule: &DescriptorRule, domain: &str, entries: &[Entry]) -> bool {
    rule.domain == domain
        && rule.descriptor.len() == entries.len()
        && rule.entries().zip(entries).all(|((key, value), entry)| {
            entry.key == key.as_bytes() && value.is_none_or(|value| entry.value == value.as_bytes())
        })
}

/// The scope of entries that match the rule; `None` unless each value in it is exactly one segment.
pub(super) fn path(rule: &DescriptorRule, entries: &[Entry]) -> Option<Path> {
    let mut text = String::with_capacity(64);
    let mut segments = rule.scope.split('/').peekable();
    while let Some(segment) = segments.next() {
        let naming = rule.naming.filter(|_| segments.peek().is_none()).unwrap_or(Naming::Plain);
        match rule.placeholder(segment) {
            Some(position) => text.push_str(&name(naming, &entries[position].value)?),
            None => text.push_str(segment),
        }
        text.push('/');
    }
    text.pop();
    Path::parse(&nfc(&text)).ok()
}

/// The path above the rule's first placeholder; empty for all trees.
pub(super) fn fixed_prefix(rule: &DescriptorRule) -> String {
    let fixed = rule.scope.split_once('{').map_or(rule.scope.as_str(), |(fixed, _)| fixed);
    nfc(fixed.trim_end_matches('/')).into()
}

/// Whether some rule charges a scope, and each that does would create it again.
pub(super) fn recreate(rules: &[DescriptorRule], path: &Path) -> bool {
    let charges = |rule: &&DescriptorRule| {
        let pattern = rule.scope.split('/');
        pattern.clone().count() == path.segments().count()
            && pattern.zip(path.segments()).all(|(own, name)| own.starts_with('{') || nfc(own) == name)
    };
    let mut charging = rules.iter().filter(charges).peekable();
    let mut fallbacks = rules.iter().filter_map(|rule| rule.fallback_scope.as_deref());
    charging.peek().is_some()
        && charging.all(|rule| rule.auto_create)
        && fallbacks.all(|fallback| nfc(fallback) != path.as_str())
}

fn name(naming: Naming, value: &[u8]) -> Option<Cow<'_, str>> {
    Some(match naming {
        Naming::Plain => one_segment(value)?.into(),
        Naming::Ip => match one_segment(value)?.parse::<IpAddr>().ok()?.to_canonical() {
            IpAddr::V4(address) => address.to_string().into(),
            // A host can choose any address of its /64.
            IpAddr::V6(address) => {
                Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).to_string().into()
            }
        },
        Naming::Sha256 if value.is_empty() => return None,
        Naming::Sha256 => format!("{:032x}", u128::from_be_bytes(*sha256(&[value]).first_chunk()?)).into(),
    })
}

fn one_segment(value: &[u8]) -> Option<&str> {
    str::from_utf8(value).ok().filter(|value| value.len() <= MAX_VALUE_BYTES && !value.contains('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule() -> DescriptorRule {
        let text =
            "domain = 'edge'\ndescriptor = ['plan=free', 'user']\nscope = 'api/{user}'\nresource = 'x'";
        toml::from_str(text).expect("it parses")
    }

    fn entries(plan: &str, user: &[u8]) -> [Entry; 2] {
        [Entry { key: "plan".into(), value: plan.into() }, Entry { key: "user".into(), value: user.into() }]
    }

    #[test]
    fn a_rule_matches_its_domain_and_all_entries_in_order() {
        let mut free = entries("free", b"ann");
        assert!(matches(&rule(), "edge", &free));
        assert!(!matches(&rule(), "mesh", &free));
        assert!(!matches(&rule(), "edge", &free[..1]));
        assert!(!matches(&rule(), "edge", &entries("paid", b"ann")));
        free.reverse();
        assert!(!matches(&rule(), "edge", &free));
    }

    #[test]
    fn a_value_is_exactly_one_segment() {
        let scope = |user: &[u8]| path(&rule(), &entries("free", user)).map(|path| path.to_string());
        assert_eq!(scope("zoe\u{308}".as_bytes()).as_deref(), Some("api/zo\u{eb}"));
        assert_eq!(scope(b"{plan}").as_deref(), Some("api/{plan}"));
        let bad: [&[u8]; 8] = [b"", b"..", b"a/b", b"a/", b" a", b"a\n", b"\xff", &[b'a'; 2_000]];
        for user in bad {
            assert_eq!(scope(user), None, "{user:?}");
        }
    }
}
