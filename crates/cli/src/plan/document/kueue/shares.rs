//! The guarantees and limits of a hierarchy's scopes in one resource.

use std::collections::{HashMap, HashSet};

use quorate_document::problem::{Problem, excerpt};
use quorate_document::tree::Node;
use rust_decimal::Decimal;

use super::hierarchy::{Hierarchy, upwards};
use super::object::{COHORT, Flavored, Object};
use super::resources::Resource;
use crate::call::failure::Failure;
use crate::plan::document::table::Row;

const PODS: &str = "pods";
const LENDER: &str =
    "never reclaims, and another queue has only what it borrows, so only unlent quota is guaranteed";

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
    pub(in crate::plan::document) fn rows<'a>(
        &'a self,
        resource: &Resource<'_>,
        notes: &mut Vec<(&'a Object, Problem)>,
    ) -> Result<Vec<(&'a str, Row)>, Failure> {
        let mut total: Shares<'_> = self.scopes().map(|(path, _)| (path, Share::default())).collect();
        for &flavor in &resource.flavors {
            let shares = self.shares(resource, flavor, &HashSet::new())?;
            let is_stuck = |(path, object): &(&str, &Object)| {
                object.quotas.contains_key(flavor) && lacks_firm_room(&shares, path, object)
            };
            let pooled: HashSet<_> = self.scopes().filter(is_stuck).map(|(path, _)| root(path)).collect();
            for (path, share) in self.shares(resource, flavor, &pooled)? {
                total.entry(path).or_default().add(share);
            }
            let lenders = self.scopes().filter(|(path, object)| {
                let has_quota = object.quotas.get(flavor).is_some_and(|quota| !quota.nominal.is_zero());
                resource.is_total
                    && has_quota
                    && object.kind != COHORT
                    && !object.reclaims
                    && pooled.contains(root(path))
            });
            notes.extend(lenders.map(|(_, object)| (object, object.at.problem(LENDER))));
        }
        let with_pods: HashSet<_> =
            self.scopes().filter(|(_, object)| object.lists(PODS)).map(|(path, _)| root(path)).collect();
        let mut rows = Vec::new();
        for (path, object) in self.scopes() {
            // Kueue counts pods only in the queues that list them, and admits them freely elsewhere.
            let share = Some(total[path]).filter(|_| resource.name != PODS || with_pods.contains(root(path)));
            if resource.is_total && share.is_some() && object.kind != COHORT {
                if resource.name == PODS && !object.lists(PODS) {
                    notes
                        .push((object, object.at.problem("lists no pods, but its pods count in its cohort")));
                } else if lacks_firm_room(&total, path, object) {
                    let text = format!(
                        "must borrow {} from queues that reclaim it, so its jobs must be preemptible",
                        excerpt(&resource.target.name)
                    );
                    notes.push((object, object.at.problem(text)));
                }
            }
            rows.push((object.file.as_str(), row(path, object, resource, share)));
        }
        Ok(rows)
    }

    /// In the `pooled` trees, quota that is lent and never reclaimed is no guarantee, so firm holds may use it.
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
            let guarantee = match parent {
                None => nominal,
                Some(_) if pooled.contains(root(path)) && !reclaiming.contains(path) => below.guarantee,
                Some(_) => below.guarantee.saturating_add(own),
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

/// Whether a queue would admit only preemptible jobs, even in an empty pool.
fn lacks_firm_room(shares: &Shares<'_>, path: &str, object: &Object) -> bool {
    object.admits
        && !shares[path].ceiling.is_zero()
        && upwards(path).all(|scope| shares[scope].spare.is_zero())
}

/// Without a share it is unlimited.
fn row(path: &str, object: &Object, resource: &Resource<'_>, share: Option<Share>) -> Row {
    let at =
        resource.flavors.iter().find_map(|it| object.quotas.get(*it)).map_or(object.at, |quota| quota.at);
    let cell = |amount: Option<Decimal>, absent: &str| {
        Node::from_text(at, &amount.map_or(absent.to_owned(), |it| it.normalize().to_string()))
    };
    let limit = share.filter(|it| it.has_limit || object.parent.is_none()).map(|it| it.ceiling);
    // An empty cell clears what an earlier import has set.
    let policy = vec![
        ("limit", cell(limit, if object.parent.is_some() { "inherit" } else { "unlimited" })),
        ("guarantee", cell(share.map(|it| it.guarantee), "")),
        ("lend", cell(share.and_then(|it| Some(it.guarantee - it.kept?)), "")),
        ("weight", cell(object.weight, "")),
    ];
    Row { at, scope: path.to_owned(), resource: resource.target.name.clone(), policy }
}
