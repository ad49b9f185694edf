//! Permissions in a shared pool.

use quorate_base::reason;

use super::{Allowed, Permit};
use crate::access::{Identity, Permission, credential_of, lacks, permission_denied};
use crate::command::HoldChange;
use crate::decide::Context;
use crate::decide::quota::guarantee;
use crate::pool::{Scheduling, Waiter};
use crate::tree::{DEFAULT_NOTICE_MS, Planned};
use crate::value::Fill;
use crate::{Body, HoldId, LogTime, Path, Place, Policy, Quota, ResourceKind, Scope, State, refusal, rules};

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

    pub(super) fn update(self, id: HoldId, change: HoldChange) -> Allowed {
        match change {
            HoldChange::Priority(_) => self.hold(Permission::Quotas, id, &[]),
            HoldChange::RunTime(_) => {
                self.hold(Permission::Settle, id, &[]).and_then(|()| self.hold(Permission::Reserve, id, &[]))
            }
            HoldChange::Acknowledge => self.hold(Permission::Reserve, id, &[]),
        }
    }

    /// A team's own policies must not keep room from the others.
    #[inline]
    pub(super) fn sharing(self, body: &Body) -> Allowed {
        match body {
            _ if body.is_routine() || !self.state.has(rules::FAIR_SHARING) => return Ok(()),
            Body::QuotaSet { scope, resource, policy, .. } => self.notice((*scope, *resource), policy)?,
            Body::QuotaScheduled { scope, resource, item, .. }
                if let Planned::Change { policy, fields } = &item.plan =>
            {
                self.notice((*scope, *resource), policy)?;
                self.scheduled_lending((*scope, *resource), |old| old.changed(policy, fields.as_deref()))?;
            }
            _ => {}
        }
        guarantee::hoarded(Context::new(self.state, self.now), body).map_or(Ok(()), |(pool, _)| {
            let action = "keeping more room unlent while the pool is full";
            self.also(Permission::Quotas, Some(&self.state.scope(pool).path), action)
        })
    }

    /// The pool may be full by then.
    fn scheduled_lending(self, place: Place, change: impl Fn(&Policy) -> Policy) -> Allowed {
        let old =
            self.state.quota_at(place).map_or_else(|| Quota::inheriting().policy, |it| it.policy.clone());
        let pool =
            self.state.tree.pool_of(place).filter(|_| change(&old).sharing().kept() > old.sharing().kept());
        pool.map_or(Ok(()), |(pool, _)| {
            self.also(Permission::Quotas, Some(&self.state.scope(pool).path), "scheduling more unlent room")
        })
    }

    /// A hold gets the longest notice of its resources, so that of any resource bears on every pool above.
    fn notice(self, place @ (scope, resource): Place, new: &Policy) -> Allowed {
        let (state, old) = (self.state, self.state.sharing_at(place).notice_ms);
        let Some((notice, parent)) =
            new.sharing().notice_ms.filter(|it| Some(*it) > old).zip(state.scope(scope).parent)
        else {
            return Ok(());
        };
        let inherited = |resource| state.tree.set_notice((parent, resource));
        let accounts = state.path_up(parent).flat_map(Scope::accounts);
        let mut pooled = accounts
            .filter(|it| it.limit().is_some() && state.resource(it.resource).kind == ResourceKind::Capacity);
        if pooled
            .all(|it| notice <= inherited(resource).or(inherited(it.resource)).unwrap_or(DEFAULT_NOTICE_MS))
        {
            return Ok(());
        }
        self.also(
            Permission::Quotas,
            Some(&state.scope(parent).path),
            "a longer notice than that of the pool",
        )
    }

    pub(super) fn new_waiter(self, path: &Path) -> Allowed {
        let Some(root) = self.tenant_scope(self.rights, path) else { return Ok(()) };
        let waiters @ Fill { limit, .. } = self.state.waiter_fill(root.id);
        if !waiters.fits(1) {
            return Err(refusal(
                reason::TOO_MANY_WAITERS,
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
        if waiter.terms.overdraft.is_some() {
            may.at(Permission::Actuals, scopes())?;
        }
        may.scheduling(waiter.terms.scheduling, &self.scope(waiter.home()).path)
    }
}
