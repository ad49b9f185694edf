//! Room belongs to a *workload*: the controller of a pod, or its group. This tells how many pods one lacks.

use std::collections::BTreeSet;

use kube::api::{ApiResource, GroupVersionKind};
use quorate_base::values::kubernetes::is_dns_name;
use quorate_client::v1;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::kind::Kind;
use super::marks::GANG;
use super::object::{MAX_TEXT_BYTES, Object, Reference, Texts};
use super::usage::{Amounts, Usage};
use crate::Kube;
use crate::api::client::Lookup;
use crate::common::error::Error;
use crate::queue;

/// The label of a hold that has [`Workload::owner`].
pub(crate) const OWNER: &str = "workload";
const GROUP: &str = "group";
pub(crate) const NAMESPACE: &str = "namespace";

pub(crate) const DEPLOYMENTS: &str = "deployments.apps";
/// The kinds that state their number of pods.
pub(crate) const SERVICES: [&str; 3] = [DEPLOYMENTS, "replicasets.apps", "statefulsets.apps"];
const JOBS: &str = "jobs.batch";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Workload {
    pub namespace: String,
    /// `RESOURCE.GROUP/NAME` of a pod's controller. A Deployment stands for its ReplicaSets.
    pub owner: String,
    /// The gang of a queued group, whose pods may have several owners.
    pub group: Option<String>,
}

/// The pods of a workload that have no room.
pub(crate) struct Need {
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

impl Need {
    pub(crate) fn selects(&self, pod: &Object) -> bool {
        let mut labels =
            self.selector.iter().flat_map(|it| it.split(',')).filter_map(|it| it.split_once('='));
        labels.all(|(key, value)| pod.metadata.labels.get(key).is_some_and(|it| it == value))
    }
}

/// The wishes of an owner, as far as it tells them.
#[derive(Default)]
struct Wanted {
    pods: Option<usize>,
    presumed: usize,
    /// Of a service's pods.
    selector: Option<String>,
    pod_size: Amounts,
    is_active_job: bool,
}

impl Workload {
    pub(crate) fn of(pod: &Object) -> Option<Self> {
        let controller = pod.controller()?;
        let (group, version) = controller.api_version.rsplit_once('/').unwrap_or(("", "v1"));
        let plural = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &controller.kind)).plural;
        let hash = pod.metadata.labels.get("pod-template-hash").filter(|_| controller.kind == "ReplicaSet");
        let (kind, name) = match hash.and_then(|hash| controller.name.strip_suffix(hash)?.strip_suffix('-')) {
            Some(deployment) => (Kind::named(DEPLOYMENTS)?, deployment),
            None => (Kind::new(group, &plural), controller.name.as_str()),
        };
        // A tenant writes the reference, which goes into URLs and labels.
        let owner = format!("{}/{name}", kind.name());
        (is_dns_name(kind.name()) && is_dns_name(name) && owner.len() <= MAX_TEXT_BYTES).then(|| Self {
            namespace: pod.metadata.namespace.clone(),
            owner,
            group: queue::group_of(pod),
        })
    }

    /// Bare pods of one size stand in for each other, since a retry may have another name.
    pub(crate) fn of_plain(kube: &Kube, pod: &Object) -> Self {
        Self::of(pod).unwrap_or_else(|| {
            let size = kube.gpu_types.deselect(Usage::of(&Kind::Pod, pod).amounts);
            let owner = format!("pods/{:08x}", crc32c::crc32c(format!("{size:?}").as_bytes()));
            Self { namespace: pod.metadata.namespace.clone(), owner, group: None }
        })
    }

    pub(crate) fn of_hold(hold: &v1::Hold) -> Option<Self> {
        let label = |key: &str| hold.labels.get(key).cloned();
        Some(Self { namespace: label(NAMESPACE)?, owner: label(OWNER)?, group: label(GROUP) })
    }

    pub(crate) fn labels(&self) -> Texts {
        let labels =
            [(NAMESPACE, Some(&self.namespace)), (OWNER, Some(&self.owner)), (GROUP, self.group.as_ref())];
        labels.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?.clone()))).collect()
    }

    /// The job of its standbys.
    pub(crate) fn job(&self) -> String {
        let (kind, name) = self.group.as_deref().map_or_else(|| self.kind_and_name(), |it| ("groups", it));
        format!("{:.MAX_TEXT_BYTES$}", format!("{kind}/{}/{name}", self.namespace))
    }

    pub(crate) fn kind_and_name(&self) -> (&str, &str) {
        self.owner.split_once('/').unwrap_or_default()
    }

    pub(crate) fn is_service(&self) -> bool {
        SERVICES.contains(&self.kind_and_name().0)
    }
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

impl Kube {
    async fn wanted_by(&self, workload: &Workload) -> Result<Wanted, Error> {
        let (kind, name) = workload.kind_and_name();
        let Some(readable) = Kind::named(kind).filter(|_| workload.is_service() || kind == JOBS) else {
            return Ok(Wanted::default());
        };
        let owner = match self.api.look_up(&readable, Some(&workload.namespace), name).await? {
            Lookup::Forbidden => return Ok(Wanted::default()),
            Lookup::Found(owner)
                if owner["metadata"]["deletionTimestamp"].is_null()
                    && (kind != JOBS || !has_stopped(&owner)) =>
            {
                owner
            }
            _ => return Ok(Wanted { pods: Some(0), ..Wanted::default() }),
        };
        if kind == JOBS {
            return Ok(Wanted { is_active_job: true, ..Wanted::default() });
        }
        let replicas = owner["spec"]["replicas"].as_u64().unwrap_or(1);
        let labels = Texts::deserialize(&owner["spec"]["selector"]["matchLabels"]).unwrap_or_default();
        let selector: Vec<_> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let [replicas, surge, old_pods] = [replicas, surge(&owner, replicas), old_pods(&owner)]
            .map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        let template = Object::deserialize(&owner["spec"]["template"]).ok();
        let pod_size = template.and_then(|it| self.catalog.convert(&Usage::of(&Kind::Pod, &it).amounts).ok());
        Ok(Wanted {
            pods: Some(replicas.saturating_add(surge)),
            presumed: surge.saturating_sub(old_pods),
            selector: Some(selector.join(",")),
            pod_size: pod_size.unwrap_or_default(),
            is_active_job: false,
        })
    }

    /// From fresh reads: a cache that lags would show a pod whose room is a standby already.
    pub(crate) async fn need(&self, workload: &Workload) -> Result<Need, Error> {
        let Wanted { pods: mut wanted, presumed, selector, pod_size, is_active_job } =
            self.wanted_by(workload).await?;
        let selector = workload.group.as_ref().map(|gang| format!("{GANG}={gang}")).or(selector);
        let mut need = Need {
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
        let (mut live, mut gated, mut size) = (0, 0, queue::GroupSize::default());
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
                    need.leaving += 1;
                    need.placed.insert(pod.metadata.uid.clone());
                }
            } else {
                match queue::waiting_gang(pod) {
                    Some(gang) => {
                        gated += 1;
                        need.waiting.insert(gang);
                    }
                    None => {
                        live += 1;
                        need.placed.insert(pod.metadata.uid.clone());
                    }
                }
                size.note(pod);
                active.insert(controller);
                others.extend(own.filter(|own| own.owner != workload.owner));
            }
        };
        if let Some(selector) = &selector {
            self.api.list(&Kind::Pod, Some(&workload.namespace), selector, count).await?;
        }
        need.may_run |= live + need.leaving > 0;
        for other in &others {
            wanted =
                wanted.zip(self.wanted_by(other).await?.pods).map(|(sum, more)| sum.saturating_add(more));
        }
        let (size, awaits_group) =
            (size.get(), workload.group.is_some() && workload.is_service() && live == 0);
        // It keeps its room briefly, as if no owner told: the pods of a further owner may be about to appear.
        if awaits_group && wanted.is_some_and(|wanted| wanted < size) {
            return Ok(Need { too_few: wanted, ..need });
        }
        // An earlier run of the group may have left its pods.
        let succeeded = succeeded.iter().filter(|controller| active.contains(*controller)).count();
        // The members that run are of no use without the rest.
        let wanted = wanted.or_else(|| (live > 0).then(|| size.saturating_sub(succeeded)));
        // A Job that has lost all pods of its group is backing off.
        let wanted = wanted.or((is_active_job && workload.group.is_some()).then_some(usize::MAX));
        Ok(Need { lacking: wanted.map(|wanted| wanted.saturating_sub(live).max(gated)), ..need })
    }
}
