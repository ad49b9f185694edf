//! Whose holds an inventory speaks for.

use quorate_codec::{command, idempotency};
use quorate_ledger::access::PrincipalName;
use quorate_ledger::retry::Key;
use quorate_ledger::{Malformed, PackedHold};
use quorate_proto::v1;

const MAX_PRINCIPALS: usize = 64;
const ALL: &str = "*";

pub(super) struct Owners<'a> {
    /// The caller's principal; empty on an unsecured cluster.
    caller: &'a str,
    request: &'a v1::ReconcileRequest,
}

impl<'a> Owners<'a> {
    pub(super) fn new(caller: &'a str, request: &'a v1::ReconcileRequest) -> Result<Self, Malformed> {
        command::labels("owner_labels", request.owner_labels.clone())?;
        if request.principals.len() > MAX_PRINCIPALS {
            let problem = format!("has {}; at most {MAX_PRINCIPALS} are allowed", request.principals.len());
            return Err(Malformed::new("principals", problem));
        }
        for name in request.principals.iter().filter(|name| *name != ALL) {
            PrincipalName::parse("principals", name)?;
        }
        Ok(Self { caller, request })
    }

    /// Whether a hold has another value for one of the owner labels.
    pub(super) fn are_contradicted_by(&self, hold: &PackedHold) -> bool {
        let mut labels = hold.tags().labels();
        labels.any(|(name, value)| self.request.owner_labels.get(name).is_some_and(|own| own != value))
    }

    /// Whether a hold with this key was made by the caller or a named principal, or has all the owner labels.
    pub(super) fn include(&self, hold: &PackedHold, key: &Key) -> bool {
        let v1::ReconcileRequest { principals, owner_labels, .. } = self.request;
        let own_labels = hold
            .tags()
            .labels()
            .filter(|(name, value)| owner_labels.get(*name).is_some_and(|own| own == value));
        if !owner_labels.is_empty() && own_labels.count() == owner_labels.len() {
            return true;
        }
        let unowned = idempotency::key("key", key.as_str()).expect("the key of a hold is valid");
        key.is_of(&unowned, self.caller)
            || principals.iter().any(|name| name == ALL || key.is_of(&unowned, name))
    }
}
