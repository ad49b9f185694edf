//! A *group* is a number of queued pods that start together, whatever their owners.

use std::collections::BTreeMap;

use quorate_base::values::kubernetes::is_dns_name;

use super::marks::{GROUP, GROUP_SIZE, GangKind};
use super::object::Object;
use super::workload::Workload;

const MAX_LABEL_BYTES: usize = 63;
/// A gang's record with a batch for each pod fits the 256 KiB of an object's annotations.
pub(crate) const MAX_PODS: usize = 1_000;

/// The name and the size of a pod's group.
pub(crate) fn stated_group(pod: &Object) -> Result<Option<(&str, usize)>, String> {
    let read = |name| pod.metadata.labels.get(name).or_else(|| pod.metadata.annotations.get(name));
    match (read(GROUP), read(GROUP_SIZE)) {
        (None, None) => Ok(None),
        (Some(name), _) if !is_dns_name(name) || name.contains('.') || name.len() > MAX_LABEL_BYTES => {
            Err(format!("{GROUP}: write up to {MAX_LABEL_BYTES} lower-case letters, digits and '-'"))
        }
        (Some(name), Some(size)) => match size.parse() {
            Ok(size @ 1..=MAX_PODS) => Ok(Some((name, size))),
            _ => Err(format!("{GROUP_SIZE}: \"{size:.64}\" is not a number from 1 to {MAX_PODS}")),
        },
        _ => Err(format!("{GROUP} and {GROUP_SIZE} go together")),
    }
}

/// The creation time and the stated size of each owner's newest pod. An older pod may be of an outdated template.
#[derive(Default)]
pub(crate) struct GroupSize(BTreeMap<String, (Option<String>, usize)>);

impl GroupSize {
    pub(crate) fn note(&mut self, pod: &Object) {
        let size = stated_group(pod).ok().flatten().map_or(1, |(_, size)| size);
        let owner = Workload::of(pod).map_or_else(|| pod.metadata.uid.clone(), |it| it.owner);
        let newest = self.0.entry(owner).or_default();
        *newest = std::mem::take(newest).max((pod.metadata.creation_timestamp.clone(), size));
    }

    /// The largest, so that no run starts in part. 1 outside a group.
    pub(crate) fn get(&self) -> usize {
        self.0.values().map(|(_, size)| *size).max().unwrap_or(1)
    }
}

/// The gang of a queued pod that is in a group.
pub(crate) fn group_of(pod: &Object) -> Option<String> {
    stated_group(pod).ok()??;
    Some(GangKind::Pods.gang_of("", pod)?.uid)
}
