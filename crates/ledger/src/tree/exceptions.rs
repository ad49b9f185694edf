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
        fields.dedup();
        Self { values: policy.only(&fields), fields }
    }

    pub(crate) fn none() -> Self {
        Self { fields: Vec::new(), values: Policy::inheriting() }
    }

    pub fn names(&self) -> impl Iterator<Item = String> {
        self.fields.iter().map(ToString::to_string)
    }
}
