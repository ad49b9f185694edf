//! Authentication, and the authorization of what the ledger does not decide: reads, watches and the cluster.
//!
//! | file | subject |
//! |---|---|
//! | `session` | from a token or a certificate to a principal with its rights |
//! | `limits` | calls, watches and plans per principal; slowing failed sign-ins |
//! | `need` | the permission of each operation |
//! | `redact` | what a tenant is told of events, holds, quotas and bookings |
//! | `watch` | ending a watch with its permission |
//! | `channels` | who may use which channel of alerts |
//! | `link` | signed tokens that read the standing of one scope |
//! | `reads` | lists of keys, grants and roles; who the caller is |

mod channels;
mod limits;
mod link;
mod need;
mod reads;
mod redact;
mod session;
mod watch;

use std::path::PathBuf;
use std::sync::Arc;

use quorate_config::AuthSettings;
use quorate_config::auth::oidc::{Provider, Providers};
use quorate_ledger::Rejection;
use quorate_ledger::access::{ANONYMOUS, TokenHash};
use quorate_node::Node;

use self::limits::Limits;
pub(super) use self::need::{Need, READS_HOLD};
pub(crate) use self::session::Presented;
use self::session::Sessions;
pub(crate) use self::watch::Watched;
use crate::service::{Caller, Failure, Operation, Service};

/// Whom a node serves while its ledger has no authentication.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BeforeAuth {
    Everybody,
    /// The holder of this token, who forms the cluster and becomes its first administrator.
    FirstToken(TokenHash),
    /// It waits for the ledger of a secured cluster.
    Nobody,
}

/// What one node knows of its callers besides the ledger.
pub(crate) struct Gate {
    pub(crate) oidc: Providers,
    pub(super) before_auth: BeforeAuth,
    /// Where a recovery token may lie.
    data_dir: Option<PathBuf>,
    sessions: Sessions,
    limits: Limits,
}

impl Gate {
    pub(crate) fn new(
        settings: AuthSettings,
        before_auth: BeforeAuth,
        oidc: Providers,
        data_dir: Option<PathBuf>,
    ) -> Self {
        Self { oidc, before_auth, data_dir, sessions: Sessions::default(), limits: Limits::new(settings) }
    }

    /// Whether a caller without credentials may do anything.
    pub(crate) fn is_open(&self, node: &Node) -> bool {
        let state = node.state();
        if state.has_auth() {
            state.principal(ANONYMOUS).is_some()
        } else {
            self.before_auth == BeforeAuth::Everybody
        }
    }
}

impl Service {
    pub(crate) fn oidc(&self) -> Option<&Arc<Provider>> {
        self.gate.oidc.of_dashboard()
    }

    /// Whether callers are asked who they are.
    pub(crate) fn has_auth(&self) -> bool {
        self.node.access_generation() > 0 || self.gate.before_auth != BeforeAuth::Everybody
    }

    /// A new cluster serves its ledger only once it has its version. The calls that form or inspect it do not wait.
    pub(super) async fn until_formed(&self, operation: Operation, caller: &Caller) -> Result<(), Failure> {
        use Operation::{GetIdentity, Initialize, ListMembers, ListProjections, MoveNode, Status};
        let formation = self.node.formation();
        if formation.is_complete()
            || matches!(
                operation,
                Initialize | Status | ListMembers | ListProjections | MoveNode | GetIdentity
            )
        {
            return Ok(());
        }
        operation.need().check_doubt(&caller.session)?;
        let formed = Box::pin(formation.until_complete(caller.deadline, operation.only_reads()))
            .await
            .map_err(Failure::from);
        if operation.only_reads() { formed } else { formed.map_err(Failure::before_command) }
    }

    /// A tenant has one large plan checked at a time, so that it cannot take the permits of all.
    pub(super) fn open_plan(&self, caller: &Caller) -> Result<Option<limits::Slot>, Failure> {
        let tenant = caller.session.account().filter(|_| caller.sight.confined().is_some());
        Ok(tenant.map(|principal| self.gate.limits.open_plan(principal)).transpose()?)
    }

    /// Counts a call that shares its authentication with another against `auth.max_calls_per_second`.
    pub(crate) fn count_further_call(&self, caller: &Caller) -> Result<(), Failure> {
        Ok(caller.session.account().map_or(Ok(()), |principal| self.gate.limits.count_call(principal))?)
    }

    /// A refusal at the edge; nothing is recorded.
    fn refused(&self, rejection: Rejection) -> Failure {
        Failure::not_found(rejection, self.node.state().revision())
    }
}
