//! The claim of a waiting pod is not counted, so nothing else may use it or pass for it.

use std::sync::Arc;

use super::review::UserInfo;
use crate::accounting::claims::Claims;
use crate::accounting::sizer::Sizer;
use crate::common::error::Error;
use crate::model::footprint::{Footprint, claimant};
use crate::model::kind::Kind;
use crate::model::object::Object;

const CLAIM_CONTROLLERS: [&str; 2] =
    ["system:serviceaccount:kube-system:resource-claim-controller", "system:kube-controller-manager"];

pub(crate) struct ClaimGuard {
    pub claims: Arc<Claims>,
    pub sizer: Arc<Sizer>,
}

impl ClaimGuard {
    pub(super) async fn check(
        &self,
        kind: &Kind,
        new: &Object,
        old: Option<&Object>,
        user: &UserInfo,
    ) -> Result<(), Error> {
        if !self.claims.are_queued {
            return Ok(());
        }
        let named = new.spec.resource_claims.iter().filter_map(|it| it.resource_claim_name.as_ref());
        for name in named.filter(|_| old.is_none()) {
            if let Some(claim) = self.claims.footprint(&new.metadata.namespace, name).await?
                && self.sizer.is_left_to_gang(&self.claims.with_claimant(claim).await?)
            {
                return Err(Error::Invalid(format!("the ResourceClaim {name} belongs to a queued pod")));
            }
        }
        let is_trusted = CLAIM_CONTROLLERS.contains(&user.username.as_str())
            || user.groups.iter().any(|it| it == "system:masters");
        if !is_trusted
            && claimant(kind, new) != old.and_then(|old| claimant(kind, old))
            && self.sizer.is_left_to_gang(&self.claims.with_claimant(Footprint::of(kind, new)).await?)
        {
            return Err(Error::Invalid(
                "a queued pod owns only the ResourceClaims of its templates".to_owned(),
            ));
        }
        Ok(())
    }
}
