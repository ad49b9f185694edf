//! The choice of a GPU type for a plain pod that leaves it open.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::{Client, v1};
use serde_json::{Value, json};

use super::namespaces::Namespaces;
use super::reclaim::preemptor;
use super::review::{Review, parse, reviewed};
use crate::accounting::sizer::Sizer;
use crate::accounting::standby::{self, Standbys};
use crate::accounting::supply::GpuSupply;
use crate::api::cache::Cache;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::ledger::booking::draw_refusal;
use crate::ledger::catalog::Catalog;
use crate::ledger::dry_run::{has_room, probe, would_preempt};
use crate::ledger::holds;
use crate::model::footprint::Footprint;
use crate::model::gpu_types::GpuTypes;
use crate::model::kind::Kind;
use crate::model::marks::{EnabledQueues, booking, opts_in};
use crate::model::node_filter::NodeFilter;
use crate::model::object::Object;
use crate::model::usage::{Amounts, growth};
use crate::model::workload::Workload;

pub(crate) struct Placer {
    pub gpu_types: GpuTypes,
    pub queues: EnabledQueues,
    pub cache: Arc<Cache>,
    pub namespaces: Arc<Namespaces>,
    pub client: Client,
    pub catalog: Arc<Catalog>,
    pub sizer: Arc<Sizer>,
    pub supply: Arc<GpuSupply>,
    pub standbys: Arc<Standbys>,
    pub metrics: Arc<Metrics>,
}

impl Placer {
    /// Pins a new plain pod to one GPU type if it needs that. It refuses nothing: validation enforces the limits.
    pub(super) async fn place(&self, Review { request }: Review, timeout: Duration) -> Value {
        let pinning = async {
            let is_new_pod = request.kind() == Some(Kind::Pod) && request.old_object.is_none();
            let Some(pod) = request.object.as_deref().filter(|_| is_new_pod) else { return Ok(None) };
            let mut pod = parse(&Kind::Pod, pod)?;
            pod.metadata.namespace = request.namespace.clone().unwrap_or_default();
            let Some(name) = Box::pin(self.choose_type(&pod)).await? else { return Ok(None) };
            pod.spec.node_selector.extend(self.gpu_types.selector(Some(&name)));
            Ok::<_, Error>(Some(pod.spec.node_selector))
        };
        // An outage must leave the create the time for its validation.
        let pinned = tokio::time::timeout(timeout / 3, Box::pin(pinning)).await;
        let mut response = json!({ "allowed": true });
        match pinned.unwrap_or(Err(Error::Later("no answer in time"))) {
            Ok(None) => {}
            Ok(Some(selector)) => {
                let patch = json!([{ "op": "add", "path": "/spec/nodeSelector", "value": selector }]);
                response["patchType"] = "JSONPatch".into();
                response["patch"] = STANDARD.encode(patch.to_string()).into();
            }
            Err(error) => self.metrics.report("choose a GPU type", &error),
        }
        reviewed(request.uid, response)
    }

    /// The type to which a new plain pod is pinned. The scheduler keeps the choice if each type has room.
    async fn choose_type(&self, pod: &Object) -> Result<Option<String>, Error> {
        let (namespace, footprint) = (&pod.metadata.namespace, Footprint::of(&Kind::Pod, pod));
        let opts_in = opts_in(pod).ok().flatten().unwrap_or_else(|| self.cache.is_queued(namespace));
        let is_plain = !self.queues.pods || !opts_in;
        let Ok(booking_id) = booking(&pod.metadata.annotations) else { return Ok(None) };
        let must_draw = booking_id != 0 && !pod.is_replica();
        if !is_plain || must_draw || !footprint.is_unscheduled {
            return Ok(None);
        }
        let open = self.sizer.open_types(&footprint).await?;
        if open.len() < 2 {
            return Ok(None);
        }
        let Some(mapped) = self.namespaces.scope_of(namespace).await? else { return Ok(None) };
        let scope = footprint.scope(&mapped);
        let all =
            self.catalog.governed(&self.client, &scope, self.sizer.convert_placed(&footprint).await?).await?;
        let lasting = |amounts: &Amounts| v1::ReserveRequest { lasting: true, ..probe(&scope, amounts) };
        let fits_all = has_room(&self.client, lasting(&all)).await?;
        if booking_id == 0 && fits_all
            || booking_id != 0 && draw_refusal(&self.client, booking_id, &scope, &all).await?.is_none()
        {
            return Ok(None);
        }
        let mut choices = Vec::new();
        for name in open.keys() {
            let mut amounts = all.clone();
            amounts.retain(|resource, _| resource == name || !open.contains_key(resource));
            choices.push((Some(name.clone()), amounts));
        }
        let nodes = BTreeSet::from([NodeFilter::of(&self.gpu_types, pod)]);
        self.supply.drop_excluded(&mut choices, &nodes).await?;
        let mut choices = self.supply.schedulable_choices(&scope, choices, &nodes, false).await?;
        for (name, amounts) in &choices {
            if booking_id != 0 && draw_refusal(&self.client, booking_id, &scope, amounts).await?.is_none() {
                return Ok(name.clone());
            }
        }
        if fits_all {
            return Ok(None);
        }
        let mut standbys = self.standbys.list(&Workload::of_plain(&self.gpu_types, pod).job()).await?.holds;
        standbys.retain(standby::is_usable);
        let room = holds::total(&standbys)?;
        for (_, amounts) in &mut choices {
            *amounts = growth(&room, amounts);
        }
        // The type of a standby comes first.
        choices.sort_by_key(|(_, lacking)| lacking.len());
        for (name, lacking) in &choices {
            if has_room(&self.client, lasting(lacking)).await? {
                return Ok(name.clone());
            }
        }
        // The pod will be denied, and then reclaims for its type.
        for (name, lacking) in &choices {
            if would_preempt(&self.client, &mut preemptor(lasting(lacking))).await? {
                return Ok(name.clone());
            }
        }
        Ok(choices.swap_remove(0).0)
    }
}
