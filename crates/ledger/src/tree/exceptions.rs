//! Exceptions: the patched fields of an assigned quota, which lie over each template that a rule gives it.

use super::{Policy, PolicyField};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exceptions {
    /// Ascending.
    pub fields: Vec<PolicyField>,
    /// Has only those fields, so it need not be a valid policy.
    pub values: Policy,
}

impl Exceptions {
    pub(crate) fn of(mut fields: Vec<PolicyField>, policy: &Policy) -> Self {
        fields.sort_unstable();
        Self { values: policy.only(&fields), fields }
    }

    pub(crate) fn none() -> Self {
        Self { fields: Vec::new(), values: Policy::inheriting() }
    }

    /// Their names in the protocol.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        PolicyField::named().filter(|(field, _)| self.fields.contains(field)).map(|(_, name)| name)
    }
}
