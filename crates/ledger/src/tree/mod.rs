//! Resources, scopes and their quotas, templates and loans.

mod autoscale;
mod cap_name;
mod exceptions;
mod floors;
mod increase;
mod label_cap;
mod meter;
mod pacing;
mod path_history;
mod path_index;
mod policy;
mod promise;
mod quota;
mod resource;
mod schema;
mod scope;
mod scopes;
mod sharing;
mod template;
#[cfg(test)]
mod tests;
mod timing;
mod transfer;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use rust_decimal::Decimal;

use crate::{Amount, Name, Revision};

pub use self::{
    autoscale::*, cap_name::*, exceptions::*, floors::*, increase::*, label_cap::*, meter::*, pacing::*,
    path_history::*, policy::*, quota::*, resource::*, schema::*, scope::*, sharing::*, template::*,
    timing::*, transfer::*, window::*,
};
pub(crate) use self::{path_index::*, promise::*};

#[derive(Debug, Clone, Default)]
pub(crate) struct Tree {
    resources: Vec<Resource>,
    /// The last that was registered under each name; it may be deleted.
    resource_ids: BTreeMap<Name, ResourceId>,
    templates: Vec<Arc<Template>>,
    template_ids: BTreeMap<Name, TemplateId>,
    /// By number. A number is never used again: boxed, so that what is gone leaves little behind.
    scopes: Vec<Option<Box<Scope>>>,
    trees: BTreeMap<Box<str>, ScopeId>,
    /// Follows from the scopes.
    paths: PathIndex,
    transfers: BTreeMap<Revision, Transfer>,
    /// Both sides of each transfer; follows from them.
    loans: BTreeSet<(ScopeId, ResourceId, Revision)>,
    /// What is promised directly below a scope: the sum of the first limits on every way down, in
    /// units; follows from the rows of quotas. Nothing is not kept.
    promised: BTreeMap<(ScopeId, ResourceId, PeriodLength), i128>,
    /// `None` is the top.
    path_histories: BTreeMap<Option<ScopeId>, PathHistory>,
    pub(crate) terms: TermsInterner,
}

impl Tree {
    pub(crate) fn add_resource(&mut self, resource: Resource) -> ResourceId {
        let id = ResourceId(u32::try_from(self.resources.len()).expect("fewer than 2^32 resources"));
        self.resource_ids.insert(resource.name.clone(), id);
        self.resources.push(resource);
        id
    }

    #[inline]
    pub(crate) fn resource(&self, id: ResourceId) -> &Resource {
        self.resources.get(id.0 as usize).expect("a resource number names a resource")
    }

    /// The least name of a resource that is not before a text.
    pub(crate) fn resource_from(&self, text: &str) -> Option<&Name> {
        let names = (Bound::Included(text), Bound::Unbounded);
        self.resource_ids.range::<str, _>(names).next().map(|(name, _)| name)
    }

    pub(crate) fn resources(&self) -> &[Resource] {
        &self.resources
    }

    pub(crate) fn template(&self, name: &Name) -> Option<&Arc<Template>> {
        self.templates.get(self.template_ids.get(name)?.0 as usize)
    }

    pub(crate) fn templates(&self) -> impl Iterator<Item = &Arc<Template>> {
        self.template_ids.values().map(|id| &self.templates[id.0 as usize])
    }

    pub(crate) fn units_of(&self, resource: ResourceId, number: Decimal) -> i128 {
        number.mantissa()
            * 10i128.pow(u32::from(self.resource(resource).decimals).saturating_sub(number.scale()))
    }

    /// The last that was registered under a name; it may be deleted.
    pub(crate) fn last_resource(&self, name: &str) -> Option<ResourceId> {
        self.resource_ids.get(name).copied()
    }

    pub(crate) fn resource_mut(&mut self, id: ResourceId) -> &mut Resource {
        &mut self.resources[id.0 as usize]
    }

    /// Undoes [`Self::add_resource`].
    pub(crate) fn pop_resource(&mut self, deleted: &BTreeSet<ResourceId>) {
        let resource = self.resources.pop().expect("a new resource is the last one");
        // Its predecessor's deletion may be undone next.
        let mut deleted = deleted.iter().rev();
        match deleted.find(|id| self.resource(**id).name == resource.name) {
            Some(id) => self.resource_ids.insert(resource.name, *id),
            None => self.resource_ids.remove(&resource.name),
        };
    }

    pub(crate) fn templates_by_id(&self) -> &[Arc<Template>] {
        &self.templates
    }

    /// The number that a template has, or would get.
    pub(crate) fn template_id(&self, name: &Name) -> TemplateId {
        let next = || TemplateId(u32::try_from(self.templates.len()).expect("fewer than 2^32 templates"));
        self.template_ids.get(name).copied().unwrap_or_else(next)
    }

    pub(crate) fn put_template(&mut self, template: Arc<Template>) -> TemplateId {
        let id = self.template_id(&template.name);
        self.template_ids.insert(template.name.clone(), id);
        match self.templates.get_mut(id.0 as usize) {
            Some(old) => *old = template,
            None => self.templates.push(template),
        }
        id
    }

    pub(crate) fn pop_template(&mut self) {
        let template = self.templates.pop().expect("a new template is the last one");
        self.template_ids.remove(&template.name);
    }

    /// Nothing, at the scale of a resource.
    #[inline]
    pub(crate) fn zero(&self, resource: ResourceId) -> Amount {
        Amount::zero(self.resource(resource).decimals)
    }
}
