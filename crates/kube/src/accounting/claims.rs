//! The device claims that are generated for a pod. Those of a queued pod draw on its gang's hold.

use kube::Api;
use kube::api::{ApiResource, DynamicObject};
use quorate_base::values::kubernetes::is_dns_name;
use serde::Deserialize;

use crate::Kube;
use crate::api::cache::Footprint;
use crate::api::client::unreadable;
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::marks::Flavor;
use crate::model::object::{Object, Reference};
use crate::model::usage::{self, Amounts, Usage};

const CLAIM_CONTROLLERS: [&str; 2] =
    ["system:serviceaccount:kube-system:resource-claim-controller", "system:kube-controller-manager"];

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct UserInfo {
    username: String,
    groups: Vec<String>,
}

pub(crate) fn claimant(kind: &Kind, claim: &Object) -> Option<Reference> {
    let owner = claim
        .controller()
        .filter(|it| *kind == Kind::ResourceClaim && it.kind == "Pod" && is_dns_name(&it.name))?;
    Some(Reference {
        kind: Kind::Pod,
        namespace: claim.metadata.namespace.clone(),
        name: owner.name.clone(),
        uid: owner.uid.clone(),
    })
}

impl Kube {
    fn queues_claims(&self) -> bool {
        self.kinds.contains(&Kind::ResourceClaim) && self.queues().next().is_some()
    }

    /// Gives a claim the gang of its pod, if the cache lacks that pod.
    pub(crate) async fn with_claimant(&self, mut footprint: Footprint) -> Result<Footprint, Error> {
        if let Some(pod) = footprint
            .claimant
            .as_ref()
            .filter(|pod| self.queues_claims() && self.cache.footprint(pod).is_none())
        {
            let stored = self.api.get(&Kind::Pod, &pod.namespace, &pod.name).await?;
            footprint.gang = stored.filter(|it| it.metadata.uid == pod.uid).as_ref().and_then(Flavor::of);
        }
        Ok(footprint)
    }

    /// A claim's spec is immutable, so the cache is good enough.
    async fn claim(&self, namespace: &str, name: &str) -> Result<Option<Footprint>, Error> {
        let kind = Kind::ResourceClaim;
        let named = Reference {
            kind: kind.clone(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            uid: String::new(),
        };
        match self.cache.by_name(&named) {
            Some(cached) => Ok(Some(Footprint::clone(&cached))),
            None => Ok(self.api.get(&kind, namespace, name).await?.map(|claim| Footprint::of(&kind, &claim))),
        }
    }

    /// The claim of a waiting pod is not counted, so nothing else may use it or pass for it.
    pub(crate) async fn guard_claims(
        &self,
        kind: &Kind,
        new: &Object,
        old: Option<&Object>,
        user: &UserInfo,
    ) -> Result<(), Error> {
        if !self.queues_claims() {
            return Ok(());
        }
        let named = new.spec.resource_claims.iter().filter_map(|it| it.resource_claim_name.as_ref());
        for name in named.filter(|_| old.is_none()) {
            if let Some(claim) = self.claim(&new.metadata.namespace, name).await?
                && self.is_left_to_gang(&self.with_claimant(claim).await?)
            {
                return Err(Error::Invalid(format!("the ResourceClaim {name} belongs to a queued pod")));
            }
        }
        let is_trusted = CLAIM_CONTROLLERS.contains(&user.username.as_str())
            || user.groups.iter().any(|it| it == "system:masters");
        if !is_trusted
            && claimant(kind, new) != old.and_then(|old| claimant(kind, old))
            && self.is_left_to_gang(&self.with_claimant(Footprint::of(kind, new)).await?)
        {
            return Err(Error::Invalid(
                "a queued pod owns only the ResourceClaims of its templates".to_owned(),
            ));
        }
        Ok(())
    }

    /// The usage of a stored pod with its generated claims, and whether all of those exist.
    pub(crate) async fn stored_size(&self, pod: &Object) -> Result<(Amounts, bool), Error> {
        let (mut size, mut is_whole) = (Usage::of(&Kind::Pod, pod).amounts, true);
        for entry in pod
            .spec
            .resource_claims
            .iter()
            .filter(|it| it.resource_claim_template_name.is_some() && self.queues_claims())
        {
            let status = pod.status.resource_claim_statuses.iter().find(|it| it.name == entry.name);
            if let Some(name) = status.and_then(|it| it.resource_claim_name.as_ref())
                && let Some(Footprint { amounts, .. }) = self.claim(&pod.metadata.namespace, name).await?
            {
                usage::add(&mut size, usage::growth(&usage::ended(&amounts), &amounts));
            } else {
                is_whole = false;
            }
        }
        Ok((size, is_whole))
    }

    /// The usage of a new pod or a pod template, with the claims that it will get.
    pub(crate) async fn planned_size(&self, namespace: &str, pod: &Object) -> Result<Amounts, Error> {
        let Usage { amounts: mut size, mut problems } = Usage::of(&Kind::Pod, pod);
        let names = pod.spec.resource_claims.iter().filter_map(|it| it.resource_claim_template_name.as_ref());
        for name in names.filter(|_| self.queues_claims()) {
            let resource = ApiResource {
                plural: "resourceclaimtemplates".to_owned(),
                ..self.api.resource(&Kind::ResourceClaim)
            };
            match Api::<DynamicObject>::namespaced_with(self.api.client(), namespace, &resource)
                .get(name)
                .await
            {
                Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => {
                    problems.push(status.message);
                }
                template => {
                    let claim = Object::deserialize(&template?.data["spec"]).map_err(unreadable)?;
                    usage::add(&mut size, usage::devices(&claim.spec));
                }
            }
        }
        problems.pop().map_or(Ok(size), |problem| Err(Error::Invalid(problem)))
    }
}
