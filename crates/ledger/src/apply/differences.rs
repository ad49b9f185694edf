//! The comparison of a quota's policies before and after an edit. Each difference that its command does not name
//! becomes a note.

use std::collections::{BTreeMap, BTreeSet};

use crate::automation::Source;
use crate::decide::quota::exceptions::keeps_tier;
use crate::decide::quota::limit_text;
use crate::event::{AutomationEvent, RuleApplied};
use crate::outcome::{MAX_NOTES, Note};
use crate::tree::{Planned, PolicyField};
use crate::value::{span_text, time_text};
use crate::{Body, Cause, Event, Limit, Name, Path, Place, Policy, Scope, State};

/// One setting, or one cap, in words; `None` where a policy lacks it.
struct Difference {
    field: PolicyField,
    before: Option<String>,
    after: Option<String>,
}

fn differences(old: &Policy, new: &Policy) -> Vec<Difference> {
    let changed = PolicyField::named().filter(|(field, _)| !old.agrees_on(new, field));
    let of_field = |(field, name): (PolicyField, &str)| {
        let [before, after] = [old, new].map(|policy| settings(policy, &field, name));
        let ids: BTreeSet<_> = before.keys().chain(after.keys()).copied().collect();
        let each = ids.into_iter().map(move |id| Difference {
            field: field.clone(),
            before: before.get(&id).cloned(),
            after: after.get(&id).cloned(),
        });
        each.filter(|it| !is_list(&it.field) || it.before != it.after)
    };
    changed.flat_map(of_field).collect()
}

fn is_list(field: &PolicyField) -> bool {
    matches!(field, PolicyField::Caps | PolicyField::LabelCaps)
}

/// The caps of a list by their ids, or else the one setting. The main settings come with their values.
fn settings(policy: &Policy, field: &PolicyField, name: &str) -> BTreeMap<u64, String> {
    let own = policy.only(std::slice::from_ref(field));
    let (timing, pacing) = (own.timing(), own.pacing());
    if is_list(field) {
        let plain = pacing.caps.iter().map(|cap| format!("cap {}/{}", cap.amount, cap.every));
        let labelled = pacing
            .label_caps
            .iter()
            .map(|it| format!("cap {}/{},{}", it.cap.amount, it.cap.every, it.selector));
        return pacing.cap_ids().zip(plain.chain(labelled)).collect();
    }
    let amounts =
        [own.effective(), own.terms().soft, own.terms().burst, own.sharing().guarantee, timing.rollover];
    let value = (amounts.into_iter().flatten().next().map(|amount| amount.to_string()))
        .or_else(|| (own.limit == Limit::Unlimited).then(|| "unlimited".into()))
        .or_else(|| timing.period.map(|every| every.to_string()))
        .or_else(|| timing.rate.map(|rate| format!("{}/{}", rate.amount, span_text(rate.per_ms))));
    let text = value.map_or_else(|| name.to_owned(), |value| format!("{name} {value}"));
    (own != Policy::inheriting()).then_some((0, text)).into_iter().collect()
}

/// The settings that a command takes away without naming them, with the way to keep them. Each new value is its own.
pub(super) fn unnamed(
    old: &Policy,
    new: &Policy,
    patched: Option<&[PolicyField]>,
) -> Option<(String, &'static str)> {
    let named = patched.unwrap_or_default();
    let is_cleared = |field: &PolicyField| {
        *field == PolicyField::Limit || named.contains(field) && new.agrees_on(&Policy::inheriting(), field)
    };
    let single_caps: Vec<_> = named.iter().filter(|field| field.single_cap().is_some()).cloned().collect();
    let mut lost = differences(&old.changed(new, Some(&single_caps)), new);
    lost.retain(|it| it.after.is_none() && !is_cleared(&it.field));
    let hint = if patched.is_none() { "; a patch keeps the settings that it does not name" } else { "" };
    let names: Vec<_> = lost.into_iter().filter_map(|it| it.before).collect();
    (!names.is_empty()).then(|| (format!("these settings: {}", names.join(", ")), hint))
}

/// All differences; `None` without any.
pub(super) fn summary(old: Option<&Policy>, new: Option<&Policy>) -> Option<String> {
    let none = Policy::inheriting();
    let all = differences(old.unwrap_or(&none), new.unwrap_or(&none));
    let part = |verb: &str, text: fn(&Difference) -> Option<String>| {
        let texts: Vec<_> = all.iter().filter_map(text).collect();
        (!texts.is_empty()).then(|| format!("{verb} {}", texts.join(", ")))
    };
    let parts = [
        part("has", |it| match (&it.before, &it.after) {
            (Some(before), Some(after)) if before == after => Some(format!("another {after}")),
            (Some(before), Some(after)) => Some(format!("{after} (was {})", before.split_once(' ')?.1)),
            (_, after) => after.clone(),
        }),
        part(if new.is_some() { "lost" } else { "lost its quota, with" }, |it| {
            it.before.clone().filter(|_| it.after.is_none())
        }),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join(", and "))
}

/// Notes with equal texts, which a rule gives many scopes, are one.
#[derive(Default)]
struct Groups<'a> {
    /// With the first scope and the number of the others.
    texts: Vec<(String, &'a Path, usize)>,
    omitted: usize,
    most: usize,
}

impl<'a> Groups<'a> {
    fn add(&mut self, path: &'a Path, text: String) {
        if let Some((.., others)) = self.texts.iter_mut().find(|(known, ..)| *known == text) {
            *others += 1;
        } else if self.texts.len() < self.most {
            self.texts.push((text, path, 0));
        } else {
            self.omitted += 1;
        }
    }

    fn notes(self) -> impl Iterator<Item = Note> {
        let rest = format!("rules made {} more changes, which the events show", self.omitted);
        let notes = self.texts.into_iter().map(|(text, path, others)| {
            let text = if others == 0 {
                format!("{path} {text}")
            } else {
                format!("{path} (and {others} more) {text}")
            };
            Note { scope: Some(path.clone()), text }
        });
        notes.chain((self.omitted > 0).then_some(Note { scope: None, text: rest }))
    }
}

/// The changes that rules made after a request, and the parts of their templates that they could not apply. A new scope
/// has no policy to compare with.
pub(super) fn by_rules(state: &State, events: &[Event], room: usize) -> Vec<Note> {
    let (mut created, mut applied) = (BTreeSet::new(), BTreeMap::new());
    let mut changes = BTreeMap::<Place, [Option<&Policy>; 2]>::new();
    for event in events {
        let (place, before, after) = match &event.body {
            Body::ScopeCreated { path, .. } => {
                created.insert(path);
                continue;
            }
            _ if event.cause != Cause::Time => continue,
            Body::Automation(it) if let AutomationEvent::RuleApplied(it) = &**it => {
                applied.insert(&it.scope, it);
                continue;
            }
            Body::QuotaSet { scope, resource, policy, previous, .. } => {
                ((*scope, *resource), previous.as_ref(), Some(policy))
            }
            Body::QuotaDeleted { scope, resource, previous, .. } => {
                ((*scope, *resource), Some(previous), None)
            }
            _ => continue,
        };
        changes.entry(place).or_insert([before, None])[1] = after;
    }
    // The scopes of one tier have equal changes, which are compared once.
    let (mut groups, mut compared) =
        (Groups { most: room.saturating_sub(1), ..Groups::default() }, Vec::new());
    for (path, applied) in applied.into_iter().filter(|(path, _)| !created.contains(path)) {
        let Some(scope) = state.scope_at(path) else { continue };
        for ((_, resource), policies) in changes.range(crate::tree::places_at(scope.id)) {
            let known =
                compared.iter().find(|(known, _)| *known == policies).map(|(_, text)| Option::clone(text));
            let text = known.unwrap_or_else(|| {
                let text = summary(policies[0], policies[1]);
                compared.extend((compared.len() < MAX_NOTES).then(|| (policies, text.clone())));
                text
            });
            let name = &state.resource(*resource).name;
            text.into_iter().for_each(|text| groups.add(path, format!("{name} by its rule {text}")));
        }
        departures(state, scope, applied)
            .chain(additions(state, scope, applied))
            .for_each(|text| groups.add(path, text));
    }
    groups.notes().take(room).collect()
}

/// The quotas that do not follow the template in full.
fn departures(state: &State, scope: &Scope, applied: &RuleApplied) -> impl Iterator<Item = String> {
    applied.quotas.iter().filter_map(|(name, source): &(Name, Source)| {
        let (_, template, _) = applied.rule.as_ref()?;
        let quota = scope.quota(state.resource_id(name)?);
        let text = match source {
            Source::Manual => {
                format!("is set by hand, and does not follow the template {template} until that is applied")
            }
            Source::Blocked => {
                format!("is blocked from following the template {template}; see: quorate rule explain")
            }
            Source::Rule | Source::Clamped => {
                let (policy, exceptions) = (&quota?.policy, quota?.exceptions()?);
                let names = exceptions.fields.iter().zip(exceptions.names()).map(|(field, name)| {
                    if policy.agrees_on(&exceptions.values, field) {
                        name
                    } else {
                        format!("{name} (dormant)")
                    }
                });
                format!(
                    "keeps these exceptions to the template {template}: {}",
                    names.collect::<Vec<_>>().join(", ")
                )
            }
        };
        Some(format!("{name} {text}"))
    })
}

/// The overrides, scheduled changes and raises that stay beside the policy of a template.
fn additions(state: &State, scope: &Scope, applied: &RuleApplied) -> impl Iterator<Item = String> {
    let quotas =
        applied.quotas.iter().filter_map(|(name, _)| Some((name, scope.quota(state.resource_id(name)?)?)));
    quotas.filter_map(|(name, quota)| {
        let scheduled = quota.schedule().iter().map(|item| match &item.plan {
            Planned::Override { limit, end, .. } => {
                format!("override {} to {} until {}", item.id, limit_text(*limit), time_text(*end))
            }
            Planned::Change { fields, .. } => {
                let effect = if keeps_tier(state, fields.as_deref()) { "" } else { " that ends the tier" };
                format!("change {} at {}{effect}", item.id, time_text(item.start))
            }
        });
        let raises = quota
            .approved_increases()
            .filter_map(|it| Some(format!("raise {} to {}", it.id, it.target.text(it.approved?))));
        let all: Vec<_> = scheduled.chain(raises).collect();
        (!all.is_empty()).then(|| format!("{name} keeps {}; see: quorate quota cancel", all.join(", ")))
    })
}
