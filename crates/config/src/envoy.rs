//! The section `[envoy]`: which budget each descriptor of Envoy's rate limit filter spends.

use quorate_ledger::{Name, Path};
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EnvoySettings {
    /// Ignores a descriptor that no rule matches, instead of denying the request.
    pub allow_unmatched: bool,
    /// The first that matches applies.
    pub rules: Vec<DescriptorRule>,
    /// The least time without a spend after which a scope of an `auto_create` rule is deleted; 0 for never.
    pub idle_timeout_ms: u64,
}

impl Default for EnvoySettings {
    fn default() -> Self {
        Self { allow_unmatched: false, rules: Vec::new(), idle_timeout_ms: 600_000 }
    }
}

/// How a value becomes the name of a scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Naming {
    Plain,
    Ip,
    Sha256,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DescriptorRule {
    pub domain: String,
    /// All entries, in order: `KEY` or `KEY=VALUE`.
    pub descriptor: Vec<String>,
    /// A segment `{KEY}` stands for the value of that entry.
    pub scope: String,
    pub resource: String,
    /// Charged when the values name no scope.
    pub fallback_scope: Option<String>,
    /// Never denies.
    #[serde(default)]
    pub shadow: bool,
    /// Spends above the limit, for a cost that is known only afterwards.
    #[serde(default)]
    pub force: bool,
    /// Leaves a missing scope to the ledger's auto-create, and deletes it when it is idle.
    #[serde(default)]
    pub auto_create: bool,
    /// Of the last segment of `scope`. `auto_create` requires it, so that no secret is stored by default.
    pub naming: Option<Naming>,
    /// The entry whose value was spent in advance. Only the difference to it is spent or refunded.
    pub estimate_key: Option<String>,
}

impl EnvoySettings {
    pub(super) fn problems(&self) -> Vec<(String, String)> {
        let mut problems = Vec::new();
        if (1..100).contains(&self.idle_timeout_ms) {
            let problem = format!("is {}; use at least 100, or 0 to keep idle scopes", self.idle_timeout_ms);
            problems.push(("envoy.idle_timeout_ms".to_owned(), problem));
        }
        for (index, rule) in self.rules.iter().enumerate() {
            let mut add =
                |key: &str, problem| problems.push((format!("envoy.rules[{index}].{key}"), problem));
            rule.check(&mut add);
            rule.check_options(&mut add);
            if let Some(earlier) = self.rules[..index].iter().position(|earlier| earlier.covers(rule)) {
                add(
                    "descriptor",
                    format!(
                        "never matches, since envoy.rules[{earlier}] does first; put the narrower rule first"
                    ),
                );
            }
        }
        problems
    }
}

impl DescriptorRule {
    /// The key of each entry, and the value that it must have.
    pub fn entries(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.descriptor.iter().map(|entry| match entry.split_once('=') {
            Some((key, value)) => (key, Some(value)),
            None => (entry.as_str(), None),
        })
    }

    /// The position of the entry that a segment of `scope` stands for.
    pub fn placeholder(&self, segment: &str) -> Option<usize> {
        let name = segment.strip_prefix('{')?.strip_suffix('}')?;
        self.entries().position(|(key, _)| key == name)
    }

    fn covers(&self, other: &Self) -> bool {
        self.domain == other.domain
            && self.descriptor.len() == other.descriptor.len()
            && self.entries().zip(other.entries()).all(|(own, other)| own == other || own == (other.0, None))
    }

    fn check_options(&self, add: &mut dyn FnMut(&str, String)) {
        if self.auto_create && !self.scope.contains('/') {
            add("auto_create", "cannot create a root; give scope a parent, as in clients/{KEY}".to_owned());
        }
        match (self.naming, self.scope.ends_with('}')) {
            (None, true) if self.auto_create => add(
                "naming",
                r#"is required with auto_create: "sha256" for a secret, "ip" for an address, or "plain""#
                    .to_owned(),
            ),
            (Some(_), false) => add("naming", "needs a scope whose last segment is {KEY}".to_owned()),
            _ => {}
        }
        if let Some(name) = &self.estimate_key
            && self.entries().filter(|(key, _)| key == name).count() != 1
        {
            add("estimate_key", format!("is {name:?}; name a key that descriptor has once"));
        }
    }

    fn check(&self, add: &mut dyn FnMut(&str, String)) {
        if self.domain.is_empty() {
            add("domain", "is empty; use the domain of Envoy's rate limit filter".to_owned());
        }
        let is_bad = |text: &str| text.is_empty() || text.trim() != text;
        if self.descriptor.is_empty()
            || self.entries().any(|(key, value)| is_bad(key) || value.is_some_and(is_bad))
        {
            add(
                "descriptor",
                format!("is {:?}; list its entries in order, each as KEY or KEY=VALUE", self.descriptor),
            );
        }
        for segment in self.scope.split('/').filter(|segment| segment.contains(['{', '}'])) {
            if self.entries().filter(|(key, _)| segment == format!("{{{key}}}")).count() != 1 {
                add(
                    "scope",
                    format!(
                        "has {segment:?}; write a whole segment as {{KEY}}, with a key that descriptor has once"
                    ),
                );
            }
        }
        if let Err(error) = Path::parse(&self.scope) {
            add("scope", error.to_string());
        }
        if let Err(error) = Name::parse(&self.resource) {
            add("resource", error.to_string());
        }
        if let Some(Err(error)) = self.fallback_scope.as_deref().map(Path::parse) {
            add("fallback_scope", error.to_string());
        }
        for (key, text) in
            [("resource", Some(&self.resource)), ("fallback_scope", self.fallback_scope.as_ref())]
        {
            if text.is_some_and(|text| text.contains(['{', '}'])) {
                add(key, "has a placeholder; only scope can have them".to_owned());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::EnvoySettings;

    const RULE: &str = "[[rules]]\ndomain = 'edge'\ndescriptor = ['tenant']\nscope = 'api/{tenant}'\n\
        resource = 'api_calls'\nfallback_scope = 'guests'\n";

    fn faulty_keys(text: &str) -> Vec<String> {
        let settings: EnvoySettings = toml::from_str(text).expect("it parses");
        settings.problems().into_iter().map(|(key, _)| key).collect()
    }

    #[test]
    fn a_mistake_in_a_rule_is_reported_at_its_key() {
        for (right, wrong, key) in [
            ("edge", "", "domain"),
            ("'tenant'", "'tenant', 'plan = free'", "descriptor"),
            ("'tenant'", "'tenant', 'tenant'", "scope"),
            ("{tenant}", "{team}", "scope"),
            ("{tenant}", "t-{tenant}", "scope"),
            ("api/", "/", "scope"),
            ("api_calls", "api calls", "resource"),
            ("api_calls", "{tenant}", "resource"),
            ("guests", "..", "fallback_scope"),
            ("'guests'", "'guests'\nauto_create = true", "naming"),
            ("{tenant}'", "{tenant}/all'\nnaming = 'sha256'", "naming"),
            ("/{tenant}'", "'\nauto_create = true", "auto_create"),
            ("'guests'", "'guests'\nestimate_key = 'guess'", "estimate_key"),
        ] {
            assert_eq!(
                faulty_keys(&RULE.replace(right, wrong)),
                [format!("envoy.rules[0].{key}")],
                "{wrong}"
            );
        }
    }

    #[test]
    fn a_rule_behind_a_wider_one_is_refused() {
        let narrow = RULE.replace("'tenant'", "'tenant=acme'");
        assert!(faulty_keys(&format!("{narrow}{RULE}")).is_empty());
        assert_eq!(faulty_keys(&format!("{RULE}{narrow}")), ["envoy.rules[1].descriptor"]);
    }
}
