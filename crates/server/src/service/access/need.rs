//! The permission of each operation. The match has no wildcard, so a new RPC does not build until it is named here.

use std::sync::Arc;

use quorate_codec::access::TOP;
use quorate_codec::command;
use quorate_ledger::Rejection;
use quorate_ledger::access::{Permission, Permissions, Rights, permission_denied};

use crate::service::call::sight::Sight;
use crate::service::operation::ledger_commands;
use crate::service::{Caller, Failure, Operation, Service, Session};

/// Either lets a caller read a hold.
pub(in crate::service) const READS_HOLD: &[Permission] = &[Permission::View, Permission::Settle];

#[derive(Debug, Clone, Copy)]
pub(in crate::service) enum Need {
    /// A valid identity.
    Identity,
    /// Some grant. What a command needs beyond that is decided by the ledger.
    AnyGrant,
    Top(Permission),
    /// The same, as of the leader: it goes to the leader without the ledger deciding it.
    TopNow(Permission),
    /// One of these at the scope of the request, which is by default the caller's only subtree.
    Subtree(&'static [Permission]),
    /// One of these at the scope of the request if it names one. The handler shows only what the caller sees.
    Filtered(&'static [Permission]),
    /// As `Subtree` with `check` or `view`; or a link to the scope, which meets no other need.
    Standing,
}

impl Operation {
    pub(in crate::service) fn need(self) -> Need {
        use Permission as P;
        match self {
            ledger_commands!() | Self::Batch | Self::Submit | Self::Check | Self::CheckAllocation => {
                Need::AnyGrant
            }
            Self::Multiplex | Self::ShouldRateLimit | Self::CheckPlacement => Need::AnyGrant,
            Self::PreparePlan => Need::Filtered(&[P::Scopes, P::Quotas, P::Grants, P::Resources]),

            Self::GetIdentity | Self::CheckPermission | Self::GetTime => Need::Identity,
            Self::ListResources
            | Self::GetTemplate
            | Self::ListTemplates
            | Self::ListRoles
            | Self::ListMembers => Need::AnyGrant,

            Self::GetScope
            | Self::ListScopes
            | Self::GetQuota
            | Self::ListQuotas
            | Self::GetOverview
            | Self::ListUtilization
            | Self::ListHolds
            | Self::ListQueue
            | Self::GetUsage
            | Self::GetUsageSeries
            | Self::ListHolders
            | Self::GetDenials
            | Self::GetForecast
            | Self::GetAnomalies
            | Self::GetTrends
            | Self::GetRecommendations
            | Self::GetAnalytics
            | Self::GetDrift
            | Self::ExportPlan
            | Self::ListPrices
            | Self::ListCredits
            | Self::ListBalances
            | Self::ListCharges
            | Self::ListStatements
            | Self::GetCostReport => Need::Subtree(&[P::View]),
            Self::ListRules
            | Self::GetAssignment
            | Self::ListAlerts
            | Self::ListIncidents
            | Self::ListUndelivered => Need::Subtree(&[P::View]),
            Self::ListChannels => Need::Filtered(&[P::View, P::Alerts]),
            Self::ListBookings => Need::Subtree(&[P::View, P::Book]),
            Self::GetConsumerView => Need::Subtree(&[P::Check, P::View]),
            Self::GetStanding => Need::Standing,
            // A forgotten scope must not default to all of a gateway's customers.
            Self::GetStandingLink => Need::Filtered(&[P::View]),
            // Its handler checks the scope, and the ledger each repair.
            Self::Reconcile => Need::Filtered(&[P::View]),
            Self::ListTree | Self::GetCharge | Self::GetStatement => Need::Filtered(&[P::View]),
            Self::GetHold | Self::ExplainWaiter => Need::Filtered(READS_HOLD),
            Self::GetIncrease | Self::ListIncreases => Need::Filtered(&[P::Ask, P::View, P::Quotas]),
            Self::GetBooking => Need::Filtered(&[P::View, P::Book]),
            Self::ListEvents | Self::Watch | Self::GetHistory => Need::Filtered(&[P::Events]),
            Self::ListApiKeys | Self::ListGrants => Need::Filtered(&[P::Grants]),

            Self::Status | Self::GetClusterSettings | Self::ListProjections => Need::Top(P::View),
            Self::GetCheckpoint | Self::GetProof | Self::ExportEvents | Self::ExportState => {
                Need::Top(P::Export)
            }
            // By varying the plan, a tenant could work out the figures above it.
            Self::GetWhatIf => Need::Top(P::Events),
            Self::CreateBackup => Need::Top(P::Backups),
            Self::Initialize
            | Self::TakeSnapshot
            | Self::RebuildProjection
            | Self::ExpireArchive
            | Self::ListUpgradeChanges => Need::Top(P::Cluster),
            Self::AddNode
            | Self::PromoteNode
            | Self::RemoveNode
            | Self::MoveNode
            | Self::TransferLeadership
            | Self::UpgradeCluster => Need::TopNow(P::Cluster),
        }
    }
}

impl Need {
    /// As "anonymous" a command could take effect, and then again as a retry under its principal's own id.
    pub(in crate::service) fn check_doubt(self, session: &Session) -> Result<(), Failure> {
        if session.is_in_doubt && matches!(self, Self::AnyGrant | Self::TopNow(_)) {
            return Err(super::session::untried("it reaches no leader"));
        }
        Ok(())
    }

    /// What the caller sees under it; `None` is all that it has a grant on.
    fn check(self, rights: &Rights, scope: Option<&mut String>) -> Result<Option<Sight>, Rejection> {
        let wanted = match self {
            Self::AnyGrant if rights.anywhere().is_empty() => {
                return Err(permission_denied("this principal has no grant; see: quorate auth whoami"));
            }
            Self::Identity | Self::AnyGrant => return Ok(None),
            Self::Top(permission) | Self::TopNow(permission) => {
                return rights.require(permission, None).map(|()| None);
            }
            Self::Standing => {
                return Self::Subtree(&[Permission::Check, Permission::View]).check(rights, scope);
            }
            Self::Subtree(wanted) | Self::Filtered(wanted) => wanted,
        };
        if rights.top().has_any(Permissions::of(wanted)) {
            return Ok(None);
        }
        let narrowed = rights.narrowed(Permissions::of(wanted));
        let roots: Vec<_> = narrowed.roots().collect();
        match (scope, self, &roots[..]) {
            (Some(scope), ..) if !scope.is_empty() && scope != TOP => {
                let path = command::path("scope", scope).map_err(Rejection::Malformed)?;
                if !narrowed.sees(path.as_str()) {
                    rights.require(wanted[0], Some(&path))?;
                }
            }
            (Some(scope), Self::Subtree(_), [only]) if scope.is_empty() => *scope = only.to_string(),
            (_, Self::Filtered(_), [_, ..]) => {}
            (Some(scope), ..) if scope == TOP => rights.require(wanted[0], None)?,
            (.., []) => {
                let name = wanted[0].name();
                return Err(permission_denied(format!(
                    "this needs the permission {name}; see: quorate auth whoami"
                )));
            }
            _ => {
                return Err(permission_denied(
                    "the caller has several subtrees: name one; see: quorate auth whoami",
                ));
            }
        }
        Ok(Some(Sight::of(Arc::new(narrowed))))
    }
}

impl Service {
    /// Refuses, or returns the caller as a handler is to see it; `None` if that is the same.
    pub(in crate::service) async fn authorize(
        &self,
        caller: &Caller,
        need: Need,
        mut scope: Option<&mut String>,
    ) -> Result<Option<Caller>, Failure> {
        if matches!(need, Need::TopNow(_))
            && self.has_auth()
            && (caller.session.generation > 0 || self.node.knows_leader())
        {
            let current = Box::pin(self.node.linearize(caller.deadline)).await;
            current.map_err(|error| Failure::from(error).before_command())?;
        }
        if let Ok(authorized) = self.authorize_locally(caller, need, scope.as_deref_mut()) {
            return Ok(authorized);
        }
        // The grant may be newer than this replica. Without a leader, what the replica has stands.
        drop(Box::pin(self.catch_up()).await);
        self.authorize_locally(caller, need, scope)
    }

    /// The same by this replica as it is.
    pub(in crate::service) fn authorize_locally(
        &self,
        caller: &Caller,
        need: Need,
        scope: Option<&mut String>,
    ) -> Result<Option<Caller>, Failure> {
        let renewed = self.renewed(&caller.session)?.map(|session| caller.renewed(session));
        let session = &renewed.as_ref().unwrap_or(caller).session;
        need.check_doubt(session)?;
        let checked = match &session.link {
            Some(link) => link.authorize(need, scope).map(Some),
            None => need.check(&session.rights, scope),
        };
        Ok(match checked.map_err(|refusal| self.refused(refusal))? {
            Some(sight) => Some(Caller { sight, ..renewed.unwrap_or_else(|| caller.clone()) }),
            None => renewed,
        })
    }

    /// For the metrics, which are those of the whole node.
    pub(crate) async fn authorize_scrape(&self, caller: &Caller) -> Result<(), Failure> {
        self.authorize(caller, Operation::Status.need(), None).await.map(drop)
    }
}
