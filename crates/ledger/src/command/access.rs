//! Commands on API keys, grants and roles.

use std::collections::BTreeSet;

use super::{Command, MAX_BATCH, Supplement};
use crate::access::{Permissions, PrincipalName, TokenHash};
use crate::automation::{AssignmentRule, Named};
use crate::{LogTime, Malformed, Name, Path};

/// A token for an API key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewKey {
    /// Of the key.
    pub name: PrincipalName,
    /// Of the token.
    pub hash: TokenHash,
    /// When absent: never, or for a rotation as before.
    pub expires_at: Option<LogTime>,
}

/// A role for a principal on a subtree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// Who.
    pub principal: PrincipalName,
    /// What.
    pub role: Name,
    /// Where; `None` is the top.
    pub scope: Option<Path>,
}

/// A change of who may do what.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessChange {
    /// Turns authentication on, with the key of an administrator.
    Init {
        /// That key.
        key: NewKey,
        /// Whether "anonymous" becomes an administrator too.
        keep_open: bool,
    },
    /// Makes an API key with its first role; `None` is the top.
    CreateKey(NewKey, Name, Option<Path>),
    /// Replaces the token of a key.
    RotateKey(NewKey),
    /// Removes a key with its grants.
    RevokeKey(PrincipalName),
    /// Adds a grant.
    Grant(Assignment),
    /// Removes a grant.
    Revoke(Assignment),
    /// Makes or replaces a custom role.
    PutRole(Name, Permissions),
    /// Removes a custom role.
    DeleteRole(Name),
    /// Removes a key, and the keys that descend from it.
    RevokeKeyCascading(PrincipalName),
    /// Replaces the token of a key, and keeps the old one valid for so many milliseconds.
    RotateKeyOverlapping(NewKey, u64),
}

impl AccessChange {
    pub(crate) fn names_issuer(&self) -> bool {
        matches!(self, Self::Grant(grant) | Self::Revoke(grant) if grant.principal.has_issuer())
    }

    /// Its name, as in the protocol.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Init { .. } => "InitAuth",
            Self::CreateKey(..) => "CreateApiKey",
            Self::RotateKey(_) | Self::RotateKeyOverlapping(..) => "RotateApiKey",
            Self::RevokeKey(_) | Self::RevokeKeyCascading(_) => "RevokeApiKey",
            Self::Grant(_) => "GrantRole",
            Self::Revoke(_) => "RevokeRole",
            Self::PutRole(..) => "PutRole",
            Self::DeleteRole(_) => "DeleteRole",
        }
    }
}

/// A plan, and after it some grants: all of it or nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanWithGrants {
    pub(crate) plan: Command,
    pub(crate) grants: Vec<Assignment>,
    rules: Vec<(Named, AssignmentRule)>,
    supplement: Supplement,
}

impl PlanWithGrants {
    pub(crate) fn names_issuer(&self) -> bool {
        self.grants.iter().any(|grant| grant.principal.has_issuer())
    }

    /// `plan` is an `ApplyPlan` or an `ApplyAndPrune`, which stays as it is without grants.
    pub fn command(plan: Command, grants: Vec<Assignment>) -> Result<Command, Malformed> {
        Self::with_rules(plan, grants, Vec::new())
    }

    /// The same for a plan that may also have rules.
    pub fn with_rules(
        plan: Command,
        grants: Vec<Assignment>,
        rules: Vec<(Named, AssignmentRule)>,
    ) -> Result<Command, Malformed> {
        Self::with_supplement(plan, grants, rules, Supplement::default())
    }

    #[doc(hidden)]
    pub fn with_supplement(
        plan: Command,
        grants: Vec<Assignment>,
        rules: Vec<(Named, AssignmentRule)>,
        supplement: Supplement,
    ) -> Result<Command, Malformed> {
        if rules.len() > MAX_BATCH {
            return Err(Malformed::new(
                "plan.rules",
                format!("has {}; at most {MAX_BATCH} are allowed", rules.len()),
            ));
        }
        let mut seen = BTreeSet::new();
        if let Some(at) = rules.iter().position(|(named, _)| !seen.insert(named)) {
            let Named { scope, name } = &rules[at].0;
            return Err(Malformed::new(
                format!("plan.rules[{at}]"),
                format!("names {name} at {scope} a second time"),
            ));
        }
        match grants.len() {
            _ if !matches!(plan, Command::ApplyPlan(_) | Command::ApplyAndPrune(_)) => {
                Err(Malformed::new("plan", "is missing"))
            }
            0 if rules.is_empty() && supplement.size() == 0 => Ok(plan),
            0..=MAX_BATCH => Ok(Command::ApplyWithGrants(Box::new(Self { plan, grants, rules, supplement }))),
            many => {
                Err(Malformed::new("plan.grants", format!("has {many}; at most {MAX_BATCH} are allowed")))
            }
        }
    }

    /// The plan.
    pub fn plan(&self) -> &Command {
        &self.plan
    }

    #[doc(hidden)]
    pub fn supplement(&self) -> &Supplement {
        &self.supplement
    }

    /// The rules.
    pub fn rules(&self) -> &[(Named, AssignmentRule)] {
        &self.rules
    }

    /// The grants.
    pub fn grants(&self) -> &[Assignment] {
        &self.grants
    }
}
