//! The scopes of a `ResourceQuota`, written into a resource's name: `pods@NotTerminating@PriorityClass/high+low`.

use std::collections::BTreeSet;
use std::fmt;

pub const BEST_EFFORT: &str = "BestEffort";
pub const TERMINATING: &str = "Terminating";
pub const CROSS_NAMESPACE: &str = "CrossNamespacePodAffinity";
pub const PRIORITY_CLASS: &str = "PriorityClass";
pub const VOLUME_CLASS: &str = "VolumeAttributesClass";

/// One condition on an object. An object is counted if it meets all of a name's requirements.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requirement {
    pub scope: &'static str,
    pub is_negated: bool,
    /// Empty for any class.
    pub classes: BTreeSet<String>,
}

impl Requirement {
    /// From `[Not]SCOPE[/CLASS[+CLASS]…]`.
    pub fn parse(text: &str) -> Option<Self> {
        let (scope, classes) = match text.split_once('/') {
            Some((scope, classes)) => (scope, classes.split('+').map(str::to_owned).collect()),
            None => (text, BTreeSet::new()),
        };
        let negated = scope.strip_prefix("Not");
        let scope = [BEST_EFFORT, TERMINATING, CROSS_NAMESPACE, PRIORITY_CLASS, VOLUME_CLASS]
            .into_iter()
            .find(|known| *known == negated.unwrap_or(scope))?;
        let parsed = Self { scope, is_negated: negated.is_some(), classes };
        let is_valid = parsed.classes.iter().all(|class| parsed.takes_classes() && super::is_dns_name(class));
        is_valid.then_some(parsed)
    }

    pub fn takes_classes(&self) -> bool {
        [PRIORITY_CLASS, VOLUME_CLASS].contains(&self.scope)
    }

    /// The kind of the objects that it selects among.
    pub fn kind(&self) -> &'static str {
        if self.scope == VOLUME_CLASS { "persistentvolumeclaims" } else { "pods" }
    }
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "@{}{}", if self.is_negated { "Not" } else { "" }, self.scope)?;
        for (index, class) in self.classes.iter().enumerate() {
            write!(f, "{}{class}", if index == 0 { '/' } else { '+' })?;
        }
        Ok(())
    }
}

/// The name in `spec.hard`, and the requirements. `None` if one is malformed.
pub fn split(name: &str) -> Option<(&str, Vec<Requirement>)> {
    let mut parts = name.split('@');
    Some((parts.next()?, parts.map(Requirement::parse).collect::<Option<_>>()?))
}
