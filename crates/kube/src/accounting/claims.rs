//! The device claims that are generated for a pod. Those of a queued pod draw on its gang's hold.

use std::sync::Arc;

use kube::api::{ApiResource, DynamicObject};
use serde::Deserialize as _;

use crate::api::cache::Cache;
use crate::api::client::{Api, unreadable};
use crate::common::error::Error;
use crate::model::footprint::Footprint;
use crate::model::kind::Kind;
use crate::model::marks::GangKind;
use crate::model::object::{Object, Reference};
use crate::model::usage::{self, Amounts, Usage};

pub(crate) struct Claims {
    pub api: Arc<Api>,
    pub cache: Arc<Cache>,
    /// Whether claims are counted, and a queue is switched on.
    pub are_queued: bool,
}

impl Claims {
    /// Gives a claim the gang of its pod, if the cache lacks that pod.
    pub(crate) async fn with_claimant(&self, mut footprint: Footprint) -> Result<Footprint, Error> {
        if let Some(pod) =
            footprint.claimant.as_ref().filter(|pod| self.are_queued && self.cache.footprint(pod).is_none())
        {
            let stored = self.api.get(&Kind::Pod, &pod.namespace, &pod.name).await?;
            footprint.gang = stored.filter(|it| it.metadata.uid == pod.uid).as_ref().and_then(GangKind::of);
        }
        Ok(footprint)
    }

    /// A claim's spec is immutable, so the cache is good enough.
    pub(crate) async fn footprint(&self, namespace: &str, name: &str) -> Result<Option<Footprint>, Error> {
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

    /// The usage of a stored pod with its generated claims, and whether all of those exist.
    pub(crate) async fn stored_size(&self, pod: &Object) -> Result<(Amounts, bool), Error> {
        let (mut size, mut is_whole) = (Usage::of(&Kind::Pod, pod).amounts, true);
        for entry in pod
            .spec
            .resource_claims
            .iter()
            .filter(|it| it.resource_claim_template_name.is_some() && self.are_queued)
        {
            let status = pod.status.resource_claim_statuses.iter().find(|it| it.name == entry.name);
            if let Some(name) = status.and_then(|it| it.resource_claim_name.as_ref())
                && let Some(Footprint { amounts, .. }) = self.footprint(&pod.metadata.namespace, name).await?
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
        for name in names.filter(|_| self.are_queued) {
            let resource = ApiResource {
                plural: "resourceclaimtemplates".to_owned(),
                ..self.api.resource(&Kind::ResourceClaim)
            };
            match kube::Api::<DynamicObject>::namespaced_with(self.api.client(), namespace, &resource)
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
