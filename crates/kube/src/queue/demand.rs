//! From the sizes of a gang's pods to the amounts that they ask for under each GPU type.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_client::{Client, v1};

use super::budget::Budgets;
use super::terms::{Terms, is_draw};
use crate::accounting::nodes::NodeFollower;
use crate::accounting::standby::Standbys;
use crate::accounting::supply::{Choice, GpuSupply};
use crate::common::error::Error;
use crate::ledger::booking::draw_refusal;
use crate::ledger::catalog::Catalog;
use crate::ledger::holds::{self, TERMS};
use crate::model::gpu_types::GpuTypes;
use crate::model::marks::GPU_TYPES;
use crate::model::node_filter::NodeFilter;
use crate::model::usage::{self, Amounts, growth};
use crate::model::workload::Workload;

const MAX_ALTERNATIVES: usize = 8;

/// Pods that start together, as Kubernetes describes them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PodSet {
    pub scope: Option<String>,
    pub submitter: Option<String>,
    /// The number of pods of each size.
    pub sizes: BTreeMap<Amounts, usize>,
    /// Of the pods that leave their GPU type open.
    pub nodes: BTreeSet<NodeFilter>,
    /// Of replicas that have a booking. They also start outside it.
    pub service: Option<Workload>,
    pub terms: Terms,
}

/// The governed room that a pod set asks for.
#[derive(Clone)]
pub(super) struct Demand {
    pub scope: String,
    /// At least one, each with its GPU type.
    pub choices: Vec<Choice>,
    pub terms: Terms,
}

pub(crate) struct DemandResolver {
    pub gpu_types: GpuTypes,
    pub client: Client,
    pub catalog: Arc<Catalog>,
    pub supply: Arc<GpuSupply>,
    pub standbys: Arc<Standbys>,
    pub nodes: Arc<NodeFollower>,
}

impl DemandResolver {
    fn amounts(&self, pod_set: &PodSet, gpu_type: Option<&String>) -> Result<Amounts, Error> {
        let mut total = Amounts::new();
        for (size, count) in &pod_set.sizes {
            usage::add(
                &mut total,
                share(&self.catalog, &self.gpu_types.select(size.clone(), gpu_type), *count)?,
            );
        }
        Ok(total)
    }

    pub(super) fn check_fit(&self, pod_set: &PodSet) -> Result<(), Error> {
        let Some(scope) = &pod_set.scope else { return Ok(()) };
        pod_set.sizes.keys().try_for_each(|size| self.nodes.check_fit(scope, size))
    }

    pub(super) async fn demand(&self, pod_set: &PodSet) -> Result<Demand, Error> {
        self.check_fit(pod_set)?;
        let demand = Box::pin(self.stated_demand(pod_set)).await?;
        let Some(service) = pod_set.service.as_ref().filter(|_| !demand.is_empty()) else {
            return Ok(demand);
        };
        // A draw has no alternatives: it takes a type that fits, or else waits for one.
        let mut chosen = None;
        for choice in &demand.choices {
            let Some(refusal) =
                draw_refusal(&self.client, demand.terms.booking_id, &demand.scope, &choice.1).await?
            else {
                chosen = Some(choice.clone());
                break;
            };
            if chosen.is_none() && !Box::pin(self.standbys.leaves_booking(service, &refusal)).await? {
                chosen = Some(choice.clone());
            }
        }
        Ok(match chosen {
            Some(choice) => Demand { choices: vec![choice], ..demand },
            None => demand.without_booking(),
        })
    }

    /// The demand behind a hold of replicas. Asking the booking again would count their own grant against them.
    pub(super) async fn granted_demand(&self, pod_set: &PodSet, hold: &v1::Hold) -> Result<Demand, Error> {
        let demand = Box::pin(self.stated_demand(pod_set)).await?;
        Ok(if is_draw(hold) { demand } else { demand.without_booking() })
    }

    async fn stated_demand(&self, pod_set: &PodSet) -> Result<Demand, Error> {
        let (terms, mut choices) = (pod_set.terms.clone(), Vec::new());
        let open: Vec<_> = pod_set.sizes.keys().filter(|size| self.gpu_types.is_open(size)).collect();
        let mut types =
            if terms.gpu_types.is_empty() { self.gpu_types.names() } else { terms.gpu_types.clone() };
        let is_contradicted =
            |size| !terms.gpu_types.is_empty() && types.iter().all(|name| !self.gpu_types.allows(size, name));
        let is_contradicted = pod_set.sizes.keys().any(is_contradicted);
        types.retain(|name| !open.is_empty() && open.iter().all(|size| self.gpu_types.allows(size, name)));
        if is_contradicted || types.is_empty() && !open.is_empty() {
            return Err(Error::Invalid("its nodeSelector contradicts each of its GPU types".to_owned()));
        }
        let mut matching: Vec<_> = types.iter().map(|name| (Some(name.clone()), Amounts::new())).collect();
        Box::pin(self.supply.drop_excluded(&mut matching, &pod_set.nodes)).await?;
        let usable =
            Box::pin(self.supply.schedulable_choices("", matching.clone(), &pod_set.nodes, false)).await?;
        let first = usable.into_iter().next().and_then(|(name, _)| name);
        let preferred = first.clone().filter(|_| !terms.gpu_types.is_empty());
        let Some(scope) = pod_set.scope.clone() else {
            return Ok(Demand { scope: String::new(), choices: vec![(preferred, Amounts::new())], terms });
        };
        self.catalog.refresh(&self.client).await?;

        for name in types {
            let amounts =
                self.catalog.governed_now(&self.client, &scope, self.amounts(pod_set, Some(&name))?).await?;
            if amounts.contains_key(&name) && choices.iter().all(|(_, other)| *other != amounts) {
                choices.push((Some(name), amounts));
            }
        }
        // While any type has a quota, a pod without a selector could reach it uncounted.
        let pinned = if choices.is_empty() { preferred } else { first };
        choices.retain(|(name, _)| matching.iter().any(|(other, _)| other == name));
        if choices.is_empty() {
            let amounts = self
                .catalog
                .governed_now(&self.client, &scope, self.amounts(pod_set, pinned.as_ref())?)
                .await?;
            choices.push((pinned, amounts));
        }
        let may_choose = terms.booking_id == 0 || pod_set.service.is_some();
        let most = if may_choose { MAX_ALTERNATIVES } else { 1 };
        if choices.len() > most {
            return Err(Error::Invalid(format!("name at most {most} of the GPU types in {GPU_TYPES}")));
        }
        let choices =
            Box::pin(self.supply.schedulable_choices(&scope, choices, &pod_set.nodes, terms.is_preemptible))
                .await?;
        Box::pin(self.affordable(Demand { scope, choices, terms })).await
    }

    /// Leaves out the GPU types for which the budget would not last until the deadline.
    async fn affordable(&self, mut demand: Demand) -> Result<Demand, Error> {
        if demand.terms.deadline_ms.is_none() || demand.is_empty() {
            return Ok(demand);
        }
        let (budgets, mut refusal) = (Budgets { client: &self.client, catalog: &self.catalog }, None);
        for choice in std::mem::take(&mut demand.choices) {
            match budgets.deadline_refusal(&demand.scope, &choice.1, &demand.terms).await? {
                None => demand.choices.push(choice),
                refused => refusal = refused,
            }
        }
        match refusal {
            Some(refusal) if demand.choices.is_empty() => Err(Error::Invalid(refusal)),
            _ => Ok(demand),
        }
    }
}

impl Demand {
    fn without_booking(self) -> Self {
        Self { terms: Terms { booking_id: 0, run_ms: None, ..self.terms }, ..self }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.choices[0].1.is_empty()
    }

    pub(super) fn fits_into(&self, room: &Amounts) -> bool {
        self.choices.iter().any(|(_, amounts)| growth(room, amounts).is_empty())
    }

    pub(super) fn gpu_type(&self, hold: Option<&v1::Hold>) -> Option<String> {
        let granted = hold.and_then(|hold| holds::amounts(hold).ok());
        self.choices.iter().find(|(_, amounts)| granted.as_ref().is_none_or(|it| it == amounts))?.0.clone()
    }

    pub(super) fn matches(&self, hold: &v1::Hold) -> Result<bool, Error> {
        let (shown, wanted) = (holds::amounts(hold)?, || self.choices.iter().map(|(_, amounts)| amounts));
        let all: Vec<_> =
            hold.alternatives.iter().map(|it| holds::amounts_of(&it.lines)).collect::<Result<_, _>>()?;
        let is_same_waiter = (wanted().eq(&all) || all.is_empty() && self.choices.len() == 1)
            && (hold.run_ms == 0 || self.terms.run_ms == Some(hold.run_ms));
        Ok(wanted().any(|amounts| *amounts == shown)
            && (is_same_waiter || !holds::is_waiting(hold))
            && hold.lines.iter().all(|line| line.scope == self.scope)
            && hold.labels.get(TERMS) == Some(&self.terms.label()))
    }
}

/// The ledger's amounts that `count` pods of one size take from a gang's hold.
pub(super) fn share(catalog: &Catalog, size: &Amounts, count: usize) -> Result<Amounts, Error> {
    let convert = |usage: &Amounts| catalog.convert(usage).map_err(Error::Invalid);
    let mut share = usage::growth(&convert(&usage::ended(size))?, &convert(size)?);
    share.retain(|_, amount| {
        *amount = amount.saturating_mul(count.into());
        !amount.is_zero()
    });
    Ok(share)
}
