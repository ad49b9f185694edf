//! The guarantees and limits of a hierarchy's scopes in one resource.

use std::collections::{HashMap, HashSet};

use quorate_document::problem::excerpt;
use quorate_document::tree::Node;
use rust_decimal::Decimal;

use super::hierarchy::{Hierarchy, upwards};
use super::notes::Remarks;
use super::object::{COHORT, Flavored, Object};
use super::resources::Resource;
use crate::call::failure::Failure;
use crate::plan::document::table::Row;

const PODS: &str = "pods";
const MAX_LIMIT: u64 = 1_000_000_000_000_000_000;
const POOLED: &str =
    "only unlent quota is guaranteed, since these never reclaim and other queues need to borrow it";
const NO_FIRM_ROOM: &str = "these have no quota of their own, and only preemptible jobs can borrow";

/// What is guaranteed of a GPU with several flavors.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::plan::document) enum GpuGuarantee {
    /// Each flavor alone. Beside a guaranteed sum, a queue that borrows one flavor could not reclaim another.
    Flavors,
    /// Also their sum, without which a request that names no flavor has no guarantee.
    Sum,
}

#[derive(Clone, Copy, Default)]
struct Share {
    /// The sum of the nominal quotas in the subtree.
    nominal: Decimal,
    guarantee: Decimal,
    /// The part of the guarantee that no child has, which is open to firm holds anywhere below.
    spare: Decimal,
    /// The part of the guarantee that a lending limit keeps.
    kept: Option<Decimal>,
    ceiling: Decimal,
    has_limit: bool,
}

impl Share {
    fn add(&mut self, other: Self) {
        self.nominal = self.nominal.saturating_add(other.nominal);
        self.guarantee = self.guarantee.saturating_add(other.guarantee);
        self.spare = self.spare.saturating_add(other.spare);
        self.kept = self.kept.into_iter().chain(other.kept).reduce(Decimal::saturating_add);
        self.ceiling = self.ceiling.saturating_add(other.ceiling);
        self.has_limit |= other.has_limit;
    }
}

type Shares<'a> = HashMap<&'a str, Share>;

impl Hierarchy {
    /// The quotas on a resource, each with its file.
    pub(in crate::plan::document) fn rows(
        &self,
        resource: &Resource<'_>,
        gpus: Option<GpuGuarantee>,
        remarks: &mut Remarks,
    ) -> Result<Vec<(&str, Row)>, Failure> {
        let quota_name = |path| format!("{path}:{}", resource.target.name);
        let mut total = Shares::new();
        for flavor in &resource.flavors {
            for (path, share) in self.shares(resource, flavor, &self.pooled(resource, flavor)?)? {
                total.entry(path).or_default().add(share);
            }
        }
        let (mut rows, with_pods) = (Vec::new(), self.roots_with(|object| object.lists(PODS)));
        let is_gpu_sum = resource.flavors.len() > 1 && resource.name.ends_with("/gpu");
        if is_gpu_sum && gpus.is_none() {
            self.check_unmixed(resource)?;
        }
        for (path, object) in self.scopes() {
            // Kueue counts pods only in the queues that list them, and admits them freely elsewhere.
            let share = (resource.name != PODS || with_pods.contains(root(path))).then_some(total[path]);
            match share.filter(|_| object.kind != COHORT) {
                Some(_) if resource.name == PODS && !object.lists(PODS) => {
                    remarks.add("these queues list no pods, but their pods count in their cohort", path);
                }
                Some(it) if it.guarantee < it.nominal => remarks.add(POOLED, &quota_name(path)),
                Some(_) if lacks_firm_room(&total, path, object) => {
                    remarks.add(NO_FIRM_ROOM, &quota_name(path));
                }
                _ => {}
            }
            let guaranteed = if is_gpu_sum && gpus == Some(GpuGuarantee::Flavors) { None } else { share };
            rows.push((object.file.as_str(), row(path, object, resource, share, guaranteed)));
        }
        Ok(rows)
    }

    /// Refuses a cohort with several flavors of a GPU. Only the user knows whether its requests name them.
    fn check_unmixed(&self, resource: &Resource<'_>) -> Result<(), Failure> {
        let cohorts = self.roots_with(|object| object.parent.is_some());
        let mut first_flavors = HashMap::new();
        for (path, object) in self.scopes().filter(|(path, _)| cohorts.contains(root(path))) {
            for source in resource.flavors.iter().filter(|source| object.quotas.contains_key(**source)) {
                let first = *first_flavors.entry(root(path)).or_insert(&source.flavor);
                if *first != source.flavor {
                    return Err(object.failure(&format!(
                        "is in a cohort with several flavors of {} ({first} and {}), so choose what is guaranteed: \
                         give --by-flavor if requests name their flavor, as pods do under the gpu_types of quorate \
                         kube, or --by-sum if they do not",
                        excerpt(resource.name),
                        source.flavor
                    )));
                }
            }
        }
        Ok(())
    }

    fn roots_with(&self, is: impl Fn(&Object) -> bool) -> HashSet<&str> {
        self.scopes().filter(|(_, object)| is(object)).map(|(path, _)| root(path)).collect()
    }

    /// The queues that only lend, and all scopes that a queue without firm room could borrow from.
    fn pooled(&self, resource: &Resource<'_>, flavor: &Flavored) -> Result<HashSet<&str>, Failure> {
        let in_use = self.roots_with(|object| object.admits);
        let only_lends =
            |(path, it): &(&str, &Object)| it.kind != COHORT && !it.admits && in_use.contains(root(path));
        let mut pooled: HashSet<_> = self.scopes().filter(only_lends).map(|(path, _)| path).collect();
        let shares = self.shares(resource, flavor, &pooled)?;
        let stuck = self.scopes().filter(|(path, object)| {
            object.quotas.contains_key(flavor) && lacks_firm_room(&shares, path, object)
        });
        let tops: HashSet<_> = stuck.filter_map(|(path, _)| reach(&shares, path).last()).collect();
        let paths = self.scopes().map(|(path, _)| path);
        pooled.extend(paths.filter(|path| upwards(path).skip(1).any(|above| tops.contains(above))));
        Ok(pooled)
    }

    /// The quota that a `pooled` scope lends and never reclaims is no guarantee, so firm holds may use it.
    fn shares(
        &self,
        resource: &Resource<'_>,
        flavor: &Flavored,
        pooled: &HashSet<&str>,
    ) -> Result<Shares<'_>, Failure> {
        let convert = |amount: Option<Decimal>| amount.map(|amount| resource.convert(amount)).transpose();
        let reclaiming: HashSet<_> =
            self.scopes().filter(|(_, object)| object.reclaims).flat_map(|(path, _)| upwards(path)).collect();
        let mut shares = Shares::new();
        for (path, object) in self.scopes().rev() {
            let (quota, parent) = (object.quotas.get(flavor), upwards(path).nth(1));
            // Rounded before it is added, so that the members fit into their cohort.
            let own = convert(quota.map(|it| it.nominal))?.unwrap_or_default();
            let below = shares.get(path).copied().unwrap_or_default();
            let nominal = below.nominal.saturating_add(own);
            let lending = convert(quota.and_then(|it| it.lending).filter(|_| parent.is_some()))?;
            let kept = lending.map(|lending| nominal - lending.min(nominal));
            let guarantee = match parent.is_some() && pooled.contains(path) {
                true if reclaiming.contains(path) => below.guarantee.saturating_add(own),
                true => below.guarantee,
                false => nominal,
            };
            let guarantee = guarantee.max(kept.unwrap_or_default());
            shares.insert(
                path,
                Share { nominal, guarantee, spare: guarantee - below.guarantee, kept, ..below },
            );
            if let Some(above) = parent.map(|parent| shares.entry(parent).or_default()) {
                above.nominal = above.nominal.saturating_add(nominal);
                above.guarantee = above.guarantee.saturating_add(guarantee);
            }
        }
        for (path, object) in self.scopes() {
            let (nominal, above) = (shares[path].nominal, upwards(path).nth(1).map(|it| shares[it].ceiling));
            let limit = match (above, object.quotas.get(flavor)) {
                (None, _) => Some(nominal),
                // Limits must nest, and nobody could borrow beyond the one above anyway.
                (Some(above), Some(quota)) => {
                    convert(quota.borrowing)?.map(|more| nominal.saturating_add(more).min(above))
                }
                _ if object.kind == COHORT || resource.name == PODS && !object.lists(PODS) => None,
                _ => Some(Decimal::ZERO),
            };
            let share = shares.entry(path).or_default();
            (share.ceiling, share.has_limit) = (limit.or(above).unwrap_or_default(), limit.is_some());
        }
        Ok(shares)
    }
}

fn root(path: &str) -> &str {
    path.split_once('/').map_or(path, |(root, _)| root)
}

/// A scope, and its ancestors up to the first that cannot borrow.
fn reach<'a>(shares: &Shares<'_>, path: &'a str) -> impl Iterator<Item = &'a str> {
    let borrowing = upwards(path).take_while(|scope| shares[*scope].ceiling > shares[*scope].nominal);
    upwards(path).take(borrowing.count() + 1)
}

/// Whether a queue would admit only preemptible jobs, even in an empty pool.
fn lacks_firm_room(shares: &Shares<'_>, path: &str, object: &Object) -> bool {
    let Share { nominal, ceiling, .. } = shares[path];
    object.admits && ceiling > nominal && reach(shares, path).all(|scope| shares[scope].spare.is_zero())
}

/// Without a share it is unlimited.
fn row(
    path: &str,
    object: &Object,
    resource: &Resource<'_>,
    share: Option<Share>,
    guaranteed: Option<Share>,
) -> Row {
    let at =
        resource.flavors.iter().find_map(|it| object.quotas.get(*it)).map_or(object.at, |quota| quota.at);
    let cell = |amount: Option<Decimal>, absent: &str| {
        Node::from_text(
            at,
            &amount.map_or(absent.to_owned(), |it| it.min(MAX_LIMIT.into()).normalize().to_string()),
        )
    };
    let limit = share.filter(|it| it.has_limit || object.parent.is_none()).map(|it| it.ceiling);
    // An empty cell clears what an earlier import has set.
    let policy = vec![
        ("limit", cell(limit, if object.parent.is_some() { "inherit" } else { "unlimited" })),
        ("guarantee", cell(guaranteed.map(|it| it.guarantee), "")),
        ("lend", cell(guaranteed.and_then(|it| Some(it.guarantee - it.kept?)), "")),
        ("weight", cell(object.weight, "")),
    ];
    Row { at, scope: path.to_owned(), resource: resource.target.name.clone(), policy }
}
