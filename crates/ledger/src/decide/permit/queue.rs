//! Permissions in a shared pool.

use super::{Allowed, Permit};
use crate::access::{Identity, Permission, credential_of, lacks, permission_denied};
use crate::decide::Context;
use crate::decide::quota::guarantee;
use crate::pool::{Scheduling, Waiter};
use crate::value::Setting;
use crate::{Body, LogTime, Path, State, refusal};

impl Permit<'_> {
    /// A hold that outlasts its notice can keep any team of the tree from its guarantee.
    pub(super) fn scheduling(self, scheduling: Scheduling, path: &Path) -> Allowed {
        if scheduling.confirm_release && !self.rights.at(path.tree()).has(Permission::Force) {
            return Err(permission_denied(format!(
                "confirming a release needs the permission force at {}",
                path.tree()
            )));
        }
        Ok(())
    }

    pub(super) fn new_waiter(self, path: &Path) -> Allowed {
        let Some(root) = self.tenant_scope(self.rights, path) else { return Ok(()) };
        let (waiting, limit) =
            (self.state.queue_depth(root.id), self.state.settings().get(Setting::WaiterLimit));
        if waiting as u64 >= limit {
            return Err(refusal(
                "TOO_MANY_WAITERS",
                format!(
                    "{} would have more than {limit} waiters; release some, or have an administrator raise that: quorate cluster settings --waiter-limit N",
                    root.path
                ),
            ));
        }
        self.check_hold_limit(path, 1)
    }

    /// A decision undercuts guarantees only by force, which ends where the grant does.
    #[inline]
    pub(crate) fn undercut(self, body: &Body) -> Allowed {
        let cx = Context::new(self.state, self.now);
        let mut paths =
            guarantee::conflicts(cx, body).into_iter().map(|conflict| &self.state.scope(conflict.scope).path);
        paths
            .find(|path| !self.rights.at(path.as_str()).has(Permission::Force))
            .map_or(Ok(()), |path| Err(lacks(Permission::Force, Some(path))))
    }
}

impl State {
    /// Whether the principal of a waiter may still reserve. Like a hold, a waiter outlasts the rotation of its key.
    pub(crate) fn permit_waiter(&mut self, waiter: &Waiter, now: LogTime) -> Allowed {
        if !self.has_auth() {
            return Ok(());
        }
        let (actor, identity) = Identity::of(&waiter.signed);
        let key = self.principal(identity.principal).and_then(|principal| principal.key.as_ref());
        let signed = key.map_or_else(
            || waiter.signed.clone(),
            |key| Identity { credential: &credential_of(&key.hash), ..identity }.sign(actor),
        );
        let Some(asker) = self.asker(&signed, now) else { return Ok(()) };
        let may = asker.permit(self, now)?;
        let scopes = || waiter.lines.iter().map(|line| &self.scope(line.scope).path);
        may.at(Permission::Reserve, scopes())
            .map_err(|_| permission_denied("its principal may no longer reserve there"))?;
        if waiter.terms.flags.defer_cost {
            may.at(Permission::Force, scopes())?;
        }
        may.scheduling(waiter.terms.scheduling, &self.scope(waiter.home()).path)
    }
}
