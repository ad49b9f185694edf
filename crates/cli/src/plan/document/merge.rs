//! One plan from the items of several documents, and the place of each thing in it.

use std::collections::HashMap;

use indexmap::IndexMap;
use prost::Message as _;
use quorate_client::v1;
use quorate_client::v1::rejection::Reason;
use quorate_document::problem::{Problem, excerpt};
use unicode_normalization::UnicodeNormalization as _;

use super::read::{Encoder, Item};
use super::source_map::{Mark, SourceMap, first_step};
use crate::call::failure::Failure;
use crate::render::output::descriptor;

/// The number of `PlannedScope.quotas`.
const QUOTAS: u32 = 7;

/// The number of `PlannedTemplate.quotas`.
const TEMPLATE_QUOTAS: u32 = 3;

/// Where a thing of the plan was first named.
#[derive(Debug, Clone, Copy)]
struct Origin {
    mark: Mark,
    /// The last document that named it.
    document: usize,
}

/// Finds the `FILE:LINE` of the things of a plan. The maps are in the order of the plan's lists.
#[derive(Debug, Default)]
pub(crate) struct Places {
    pub(super) map: SourceMap,
    resources: IndexMap<Box<str>, Origin>,
    templates: IndexMap<Box<str>, Origin>,
    scopes: IndexMap<Box<str>, Origin>,
    /// By the index of the scope and the resource; with its index in the scope.
    quotas: HashMap<(usize, Box<str>), (Origin, usize)>,
    grants: Vec<Mark>,
    prices: IndexMap<Box<str>, Origin>,
    exceptions: Vec<Mark>,
    absent_quotas: Vec<Mark>,
    oversubscribed_quotas: Vec<Mark>,
    /// By `SCOPE//NAME`, which no path contains.
    rules: IndexMap<Box<str>, Origin>,
    /// The first rule that names each scope, and each template.
    rule_scopes: HashMap<String, Mark>,
    rule_templates: HashMap<String, Mark>,
    /// The first quota on each resource.
    resource_uses: HashMap<String, Mark>,
    /// The first scope with each template.
    template_uses: HashMap<String, Mark>,
}

/// A problem, and the file that it is in.
pub(super) type Conflict = (String, Problem);

/// A path as the ledger spells it.
pub(super) fn canonical(path: &str) -> String {
    composed(path.trim_end_matches('/'))
}

fn composed(name: &str) -> String {
    if name.is_ascii() { name.to_owned() } else { name.nfc().collect() }
}

/// Decodes the items. Documents may name the same thing as long as they agree; one document may not.
pub(super) fn merge(encoder: Encoder) -> Result<(v1::Plan, Places), Conflict> {
    let Encoder { bytes, items, map, .. } = encoder;
    let (mut plan, mut places) = (v1::Plan::default(), Places { map, ..Places::default() });
    let mut start = 0;
    for Item { mark, end, document } in items {
        let origin = Origin { mark, document };
        let part =
            v1::Plan::decode(&bytes[start..end]).map_err(|error| places.conflict(mark, error.to_string()))?;
        start = end;
        for resource in part.resources {
            let name = resource.name.clone();
            add(&mut plan.resources, &mut places.resources, resource, &name, origin).map_err(|first| {
                places.repeated(&format!("the resource {}", excerpt(&name)), first, origin)
            })?;
        }
        for template in part.templates {
            for (quota, mark) in template.quotas.iter().zip(places.map.items(Some(mark), TEMPLATE_QUOTAS)) {
                note_use(&mut places.resource_uses, &quota.resource, mark);
            }
            let name = template.name.clone();
            add(&mut plan.templates, &mut places.templates, template, &name, origin).map_err(|first| {
                places.repeated(&format!("the template {}", excerpt(&name)), first, origin)
            })?;
        }
        for scope in part.scopes {
            places.add_scope(&mut plan.scopes, scope, origin)?;
        }
        for grant in part.grants {
            plan.grants.push(grant);
            places.grants.push(mark);
        }
        for price in part.prices {
            let v1::PlannedPrice { scope, resource, into, labels, amount, .. } = &price;
            let is_requirement =
                ["required", "optional"].iter().any(|word| amount.eq_ignore_ascii_case(word));
            let key = format!("{}//{resource}//{into}//{labels:?}{is_requirement}", canonical(scope));
            let what = format!("the price of {}", excerpt(resource));
            note_use(&mut places.resource_uses, &price.resource, mark);
            add(&mut plan.prices, &mut places.prices, price, &key, origin)
                .map_err(|first| places.repeated(&what, first, origin))?;
        }
        plan.exceptions.extend(part.exceptions);
        places.exceptions.resize(plan.exceptions.len(), mark);
        plan.absent_quotas.extend(part.absent_quotas);
        places.absent_quotas.resize(plan.absent_quotas.len(), mark);
        plan.oversubscribed_quotas.extend(part.oversubscribed_quotas);
        places.oversubscribed_quotas.resize(plan.oversubscribed_quotas.len(), mark);
        for rule in part.rules {
            places.add_rule(&mut plan.rules, rule, origin)?;
        }
    }
    Ok((plan, places))
}

/// Adds a thing unless another document has the same. Fails with the origin of the first of its name.
fn add<T: PartialEq>(
    things: &mut Vec<T>,
    origins: &mut IndexMap<Box<str>, Origin>,
    thing: T,
    name: &str,
    origin: Origin,
) -> Result<(), Origin> {
    match origins.get_full(name) {
        Some((index, _, first)) if first.document == origin.document || things[index] != thing => Err(*first),
        Some(_) => Ok(()),
        None => {
            origins.insert(name.into(), origin);
            things.push(thing);
            Ok(())
        }
    }
}

fn note_use(uses: &mut HashMap<String, Mark>, name: &str, mark: Mark) {
    if !uses.contains_key(name) {
        uses.insert(name.to_owned(), mark);
    }
}

/// Takes a setting that only one side has. False if both have it and differ.
fn combine<T: PartialEq + Default>(first: &mut T, second: T) -> bool {
    if *first == T::default() {
        *first = second;
        return true;
    }
    second == T::default() || *first == second
}

impl Places {
    fn conflict(&self, mark: Mark, text: String) -> Conflict {
        (self.map.file(mark).to_owned(), self.map.position(mark).problem(text))
    }

    fn repeated(&self, what: &str, first: Origin, second: Origin) -> Conflict {
        let place = self.map.place(first.mark);
        let text = match first.document == second.document {
            true => format!("names {what} a second time, after {place}: keep one"),
            false => format!("{what} conflicts with {place}: make them agree, or keep one"),
        };
        self.conflict(second.mark, text)
    }

    fn add_rule(
        &mut self,
        rules: &mut Vec<v1::AssignmentRule>,
        mut rule: v1::AssignmentRule,
        origin: Origin,
    ) -> Result<(), Conflict> {
        rule.scope = canonical(&rule.scope);
        note_use(&mut self.rule_scopes, &rule.scope, origin.mark);
        note_use(&mut self.rule_templates, &rule.template, origin.mark);
        let key = format!("{}//{}", rule.scope, composed(&rule.name));
        let what = format!("the rule {} of {}", excerpt(&rule.name), excerpt(&rule.scope));
        add(rules, &mut self.rules, rule, &key, origin).map_err(|first| self.repeated(&what, first, origin))
    }

    fn add_scope(
        &mut self,
        scopes: &mut Vec<v1::PlannedScope>,
        mut scope: v1::PlannedScope,
        origin: Origin,
    ) -> Result<(), Conflict> {
        let (path, quotas) = (canonical(&scope.path), std::mem::take(&mut scope.quotas));
        note_use(&mut self.template_uses, &scope.template, origin.mark);
        let index = match self.scopes.get_full(path.as_str()) {
            None => {
                self.scopes.insert(path.as_str().into(), origin);
                scopes.push(v1::PlannedScope { quotas: Vec::with_capacity(quotas.len()), ..scope });
                scopes.len() - 1
            }
            Some((index, _, &first)) => {
                if first.document == origin.document {
                    return Err(self.repeated(&format!("the scope {}", excerpt(&path)), first, origin));
                }
                let known = &mut scopes[index];
                let settings = [
                    ("kind", combine(&mut known.kind, scope.kind)),
                    ("labels", combine(&mut known.labels, scope.labels)),
                    ("schema", combine(&mut known.schema, scope.schema)),
                    ("child_policy", combine(&mut known.child_policy, scope.child_policy)),
                    ("template", combine(&mut known.template, scope.template)),
                ];
                if let Some((field, _)) = settings.iter().find(|(_, agrees)| !agrees) {
                    return Err(self.repeated(
                        &format!("the field {field} of {}", excerpt(&path)),
                        first,
                        origin,
                    ));
                }
                self.scopes[index].document = origin.document;
                index
            }
        };
        let known = &mut scopes[index].quotas;
        for (quota, mark) in quotas.into_iter().zip(self.map.items(Some(origin.mark), QUOTAS)) {
            let (key, origin) =
                ((index, composed(&quota.resource).as_str().into()), Origin { mark, ..origin });
            note_use(&mut self.resource_uses, &quota.resource, mark);
            match self.quotas.get(&key) {
                Some(&(first, at)) if first.document == origin.document || known[at] != quota => {
                    let what = format!("the quota {}:{}", excerpt(&path), excerpt(&quota.resource));
                    return Err(self.repeated(&what, first, origin));
                }
                Some(_) => {}
                None => {
                    self.quotas.insert(key, (origin, known.len()));
                    known.push(quota);
                }
            }
        }
        Ok(())
    }

    pub(super) fn scope_index(&self, path: &str) -> Option<usize> {
        self.scopes.get_index_of(canonical(path).as_str())
    }

    /// The index of a quota's scope, its index there, and its mark.
    pub(super) fn quota_index(&self, path: &str, resource: &str) -> Option<(usize, usize, Mark)> {
        let scope = self.scope_index(path)?;
        self.quotas
            .get(&(scope, composed(resource).as_str().into()))
            .map(|(origin, index)| (scope, *index, origin.mark))
    }

    /// Adds a scope that no file names, with the place of the scope that needs it.
    pub(super) fn add_ancestor(&mut self, plan: &mut v1::Plan, path: &str, needed_by: usize) {
        if !self.scopes.contains_key(path) {
            self.scopes.insert(path.into(), self.scopes[needed_by]);
            plan.scopes.push(v1::PlannedScope { path: path.to_owned(), ..Default::default() });
        }
    }

    fn within<M: prost::Name + Default>(&self, mark: Mark, path: &str) -> Option<String> {
        let mark = self.map.follow(Some(mark), &descriptor::<M>().ok()?, path)?;
        Some(self.map.place(mark))
    }

    /// The place of a field of the whole plan, such as `plan.scopes[3].quotas[0].policy.limit`.
    pub(crate) fn of_field(&self, field: &str) -> Option<String> {
        let (list, Some(index), rest) = first_step(field.strip_prefix("plan.").unwrap_or(field)) else {
            return None;
        };
        match (list, first_step(rest)) {
            ("grants", _) => self.within::<v1::RoleGrant>(*self.grants.get(index)?, rest),
            ("prices", _) => self.within::<v1::PlannedPrice>(self.prices.get_index(index)?.1.mark, rest),
            ("exceptions", _) => self.within::<v1::PlannedException>(*self.exceptions.get(index)?, rest),
            ("absent_quotas", _) => self.within::<v1::QuotaName>(*self.absent_quotas.get(index)?, rest),
            ("oversubscribed_quotas", _) => {
                self.within::<v1::QuotaName>(*self.oversubscribed_quotas.get(index)?, rest)
            }
            ("rules", _) => self.within::<v1::AssignmentRule>(self.rules.get_index(index)?.1.mark, rest),
            ("resources", _) => self.within::<v1::Resource>(self.resources.get_index(index)?.1.mark, rest),
            ("templates", _) => {
                self.within::<v1::PlannedTemplate>(self.templates.get_index(index)?.1.mark, rest)
            }
            (_, ("quotas", Some(at), rest)) => {
                let (_, (origin, _)) =
                    self.quotas.iter().find(|(key, value)| (key.0, value.1) == (index, at))?;
                self.within::<v1::ResourcePolicy>(origin.mark, rest)
            }
            _ => self.within::<v1::PlannedScope>(self.scopes.get_index(index)?.1.mark, rest),
        }
    }

    /// The place of a scope, or of a field of it.
    pub(crate) fn of_scope(&self, path: &str, field: &str) -> Option<String> {
        self.within::<v1::PlannedScope>(self.scopes[self.scope_index(path)?].mark, field)
    }

    /// The place of a quota, or of a field of it such as `policy.limit`; else that of its scope's template.
    pub(crate) fn of_quota(&self, path: &str, resource: &str, field: &str) -> Option<String> {
        match self.quota_index(path, resource) {
            Some((.., mark)) => self.within::<v1::ResourcePolicy>(mark, field),
            None => self.of_scope(path, "template"),
        }
    }

    /// Adds to a refusal of the plan the place that it is about.
    pub(crate) fn locate(&self, failure: impl Into<Failure>) -> Failure {
        failure.into().located(|rejection| self.of_rejection(rejection))
    }

    fn of_rejection(&self, rejection: &v1::Rejection) -> Option<String> {
        let quota = |name: &v1::QuotaName| self.of_quota(&name.scope, &name.resource, "policy.limit");
        let named = |origins: &IndexMap<Box<str>, Origin>, name: &str| {
            origins.get(name).map(|origin| self.map.place(origin.mark))
        };
        match rejection.reason.as_ref()? {
            Reason::Malformed(malformed) => self.of_field(&malformed.field),
            Reason::UnknownScopes(unknown) => {
                let scope = unknown.scopes.first()?;
                let below = format!("{scope}/");
                match self.scopes.keys().find(|path| path.starts_with(&below)) {
                    Some(path) => self.of_scope(path, "path"),
                    None => self.within::<v1::AssignmentRule>(*self.rule_scopes.get(scope)?, "scope"),
                }
            }
            Reason::UnknownResources(unknown) => self.within::<v1::ResourcePolicy>(
                *self.resource_uses.get(unknown.resources.first()?)?,
                "resource",
            ),
            Reason::UnknownTemplate(unknown) => match self.template_uses.get(&unknown.template) {
                Some(mark) => self.within::<v1::PlannedScope>(*mark, "template"),
                None => self
                    .within::<v1::AssignmentRule>(*self.rule_templates.get(&unknown.template)?, "template"),
            },
            Reason::Exists(exists) => named(&self.resources, &exists.name),
            Reason::TemplateVersionMismatch(mismatch) => named(&self.templates, &mismatch.template),
            Reason::SchemaConflict(conflict) => self.of_scope(&conflict.scope, ""),
            Reason::LimitConflict(conflict) => conflict.quota.iter().chain(&conflict.other).find_map(quota),
            Reason::ScheduleConflict(conflict) => quota(conflict.quota.as_ref()?),
            Reason::BelowUse(below) => quota(below.taken.as_ref()?.quota.as_ref()?),
            Reason::Uncountable(uncountable) => uncountable.quotas.iter().find_map(quota),
            _ => None,
        }
    }
}
