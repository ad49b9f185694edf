//! How many pods a workload lacks, and so how many standbys it may keep.

use std::collections::BTreeSet;

use serde::Deserialize as _;
use serde_json::Value;

use crate::api::client::{Api, Lookup};
use crate::common::error::Error;
use crate::ledger::catalog::Catalog;
use crate::model::group::GroupSize;
use crate::model::kind::Kind;
use crate::model::marks::{GANG, waiting_gang};
use crate::model::object::{Object, Reference, Texts};
use crate::model::usage::{Amounts, Usage};
use crate::model::workload::Workload;

const JOBS: &str = "jobs.batch";

/// The pods of a workload that have no room.
pub(crate) struct Shortfall {
    /// `None` if no owner tells.
    pub lacking: Option<usize>,
    /// The part of `lacking` that may never exist: a surge is at most the old pods that the status shows.
    pub presumed: usize,
    /// The terminating pods, whose room will come free.
    pub leaving: usize,
    /// The uids of the admitted and the terminating pods.
    pub placed: BTreeSet<String>,
    /// The label selector by which its pods were listed.
    selector: Option<String>,
    /// False if it is known to have no admitted pod.
    pub may_run: bool,
    /// The gangs of its gated pods.
    pub waiting: BTreeSet<Reference>,
    /// The amounts of a service's next pod.
    pub pod_size: Amounts,
    /// The replicas of a group that cannot start, because they are fewer than its size.
    pub too_few: Option<usize>,
}

impl Shortfall {
    pub(crate) fn selects(&self, pod: &Object) -> bool {
        let mut labels =
            self.selector.iter().flat_map(|it| it.split(',')).filter_map(|it| it.split_once('='));
        labels.all(|(key, value)| pod.metadata.labels.get(key).is_some_and(|it| it == value))
    }
}

/// The wishes of an owner, as far as it tells them.
#[derive(Default)]
struct OwnerSpec {
    pods: Option<usize>,
    presumed: usize,
    /// Of a service's pods.
    selector: Option<String>,
    pod_size: Amounts,
    is_active_job: bool,
}

fn old_pods(deployment: &Value) -> u64 {
    let count = |field| deployment["status"][field].as_u64().unwrap_or(0);
    count("replicas").saturating_sub(count("updatedReplicas"))
}

/// The further pods that a Deployment may have during a rollout. A stale status may hide one.
fn surge(deployment: &Value, replicas: u64) -> u64 {
    let spec = &deployment["spec"];
    let may_roll = old_pods(deployment) > 0
        || deployment["status"]["observedGeneration"] != deployment["metadata"]["generation"];
    match &spec["strategy"]["rollingUpdate"]["maxSurge"] {
        _ if !may_roll || replicas == 0 || spec["paused"] == true => 0,
        Value::String(percent) => {
            replicas.saturating_mul(percent.trim_end_matches('%').parse().unwrap_or(0)).div_ceil(100)
        }
        number => number.as_u64().unwrap_or(0),
    }
}

fn has_stopped(job: &Value) -> bool {
    let mut conditions = job["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|it| it["status"] == "True" && it["type"] != "SuccessCriteriaMet")
}

async fn owner_spec(api: &Api, catalog: &Catalog, workload: &Workload) -> Result<OwnerSpec, Error> {
    let (kind, name) = workload.kind_and_name();
    let Some(readable) = Kind::named(kind).filter(|_| workload.is_service() || kind == JOBS) else {
        return Ok(OwnerSpec::default());
    };
    let owner = match api.look_up(&readable, Some(&workload.namespace), name).await? {
        Lookup::Forbidden => return Ok(OwnerSpec::default()),
        Lookup::Found(owner)
            if owner["metadata"]["deletionTimestamp"].is_null() && (kind != JOBS || !has_stopped(&owner)) =>
        {
            owner
        }
        _ => return Ok(OwnerSpec { pods: Some(0), ..OwnerSpec::default() }),
    };
    if kind == JOBS {
        return Ok(OwnerSpec { is_active_job: true, ..OwnerSpec::default() });
    }
    let replicas = owner["spec"]["replicas"].as_u64().unwrap_or(1);
    let labels = Texts::deserialize(&owner["spec"]["selector"]["matchLabels"]).unwrap_or_default();
    let selector: Vec<_> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let [replicas, surge, old_pods] = [replicas, surge(&owner, replicas), old_pods(&owner)]
        .map(|it| usize::try_from(it).unwrap_or(usize::MAX));
    let template = Object::deserialize(&owner["spec"]["template"]).ok();
    let pod_size = template.and_then(|it| catalog.convert(&Usage::of(&Kind::Pod, &it).amounts).ok());
    Ok(OwnerSpec {
        pods: Some(replicas.saturating_add(surge)),
        presumed: surge.saturating_sub(old_pods),
        selector: Some(selector.join(",")),
        pod_size: pod_size.unwrap_or_default(),
        is_active_job: false,
    })
}

/// From fresh reads: a cache that lags would show a pod whose room is a standby already.
pub(crate) async fn shortfall_of(
    api: &Api,
    catalog: &Catalog,
    workload: &Workload,
) -> Result<Shortfall, Error> {
    let OwnerSpec { pods: mut wanted, presumed, selector, pod_size, is_active_job } =
        owner_spec(api, catalog, workload).await?;
    let selector = workload.group.as_ref().map(|gang| format!("{GANG}={gang}")).or(selector);
    let mut shortfall = Shortfall {
        lacking: None,
        presumed,
        leaving: 0,
        placed: BTreeSet::new(),
        selector: selector.clone(),
        may_run: selector.is_none(),
        waiting: BTreeSet::new(),
        pod_size,
        too_few: None,
    };
    let (mut live, mut gated, mut size) = (0, 0, GroupSize::default());
    let (mut others, mut active, mut succeeded) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    let count = |pod: &Object| {
        let own = Workload::of(pod);
        if workload.group.is_none() && own.as_ref().is_none_or(|own| own.owner != workload.owner) {
            return;
        }
        let controller = pod.controller().map(|it| it.uid.clone());
        if pod.has_finished() {
            succeeded.extend(pod.has_succeeded().then_some(controller));
        } else if pod.is_terminating() {
            if pod.grace_left().is_some_and(|left| !left.is_zero()) {
                shortfall.leaving += 1;
                shortfall.placed.insert(pod.metadata.uid.clone());
            }
        } else {
            match waiting_gang(pod) {
                Some(gang) => {
                    gated += 1;
                    shortfall.waiting.insert(gang);
                }
                None => {
                    live += 1;
                    shortfall.placed.insert(pod.metadata.uid.clone());
                }
            }
            size.note(pod);
            active.insert(controller);
            others.extend(own.filter(|own| own.owner != workload.owner));
        }
    };
    if let Some(selector) = &selector {
        api.list(&Kind::Pod, Some(&workload.namespace), selector, count).await?;
    }
    shortfall.may_run |= live + shortfall.leaving > 0;
    for other in &others {
        wanted = wanted
            .zip(owner_spec(api, catalog, other).await?.pods)
            .map(|(sum, more)| sum.saturating_add(more));
    }
    let (size, awaits_group) = (size.get(), workload.group.is_some() && workload.is_service() && live == 0);
    // It keeps its room briefly, as if no owner told: the pods of a further owner may be about to appear.
    if awaits_group && wanted.is_some_and(|wanted| wanted < size) {
        return Ok(Shortfall { too_few: wanted, ..shortfall });
    }
    // An earlier run of the group may have left its pods.
    let succeeded = succeeded.iter().filter(|controller| active.contains(*controller)).count();
    // The members that run are of no use without the rest.
    let wanted = wanted.or_else(|| (live > 0).then(|| size.saturating_sub(succeeded)));
    // A Job that has lost all pods of its group is backing off.
    let wanted = wanted.or((is_active_job && workload.group.is_some()).then_some(usize::MAX));
    Ok(Shortfall { lacking: wanted.map(|wanted| wanted.saturating_sub(live).max(gated)), ..shortfall })
}
