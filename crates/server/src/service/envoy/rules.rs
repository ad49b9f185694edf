//! From a descriptor to a rule and a path. The values of a descriptor are chosen by the proxy's clients.

use quorate_config::envoy::DescriptorRule;
use quorate_ledger::Path;
use quorate_proto::envoy::Entry;

use crate::service::normalize::text::nfc;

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
    for segment in rule.scope.split('/') {
        text.push_str(match rule.placeholder(segment) {
            Some(position) => one_segment(&entries[position].value)?,
            None => segment,
        });
        text.push('/');
    }
    text.pop();
    Path::parse(&nfc(&text)).ok()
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
