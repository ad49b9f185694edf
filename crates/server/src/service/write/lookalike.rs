//! Warns of a new scope or resource whose name differs from another only in letter case. Advice of the edge: it
//! needs Unicode's tables, and decides nothing.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::time::Duration;

use quorate_base::long_work::aside_if;
use quorate_base::panics::isolate;
use quorate_ledger::command::{Action, Plan};
use quorate_ledger::{Command, Name, Path, Revision, State};
use quorate_node::Read;
use tokio::time::Instant;

use crate::service::Service;

/// Most warnings of one response.
const MAX_WARNINGS: usize = 32;

/// Most lookups for one name, however many of its siblings begin alike.
const MAX_LOOKUPS: usize = 2_048;

/// So many names are checked under one lock of the state.
const TOGETHER: usize = 64;

/// How long a follower waits to apply the command itself. After that it warns by what it has.
const MAX_WAIT: Duration = Duration::from_millis(500);

enum NewName {
    Scope(Path),
    Resource(Name),
}

/// The names that commands make, each with the position of its command.
#[derive(Default)]
pub(in crate::service) struct NewNames(Vec<(usize, NewName)>);

/// Each with the position of its command, ascending.
#[derive(Debug, Default)]
pub(in crate::service) struct NameWarnings(Vec<(usize, String)>);

impl NameWarnings {
    /// Takes out those of one command.
    #[inline]
    pub(in crate::service) fn take(&mut self, position: usize) -> Self {
        if self.0.is_empty() {
            return Self::default();
        }
        Self(self.0.extract_if(.., |(of, _)| *of == position).collect())
    }

    pub(in crate::service) fn texts(&self) -> Vec<String> {
        self.0.iter().map(|(_, text)| text.clone()).collect()
    }
}

impl NewNames {
    /// Keeps those of the commands that were carried out.
    pub(in crate::service) fn retain(&mut self, is_done: impl Fn(usize) -> bool) {
        self.0.retain(|(position, _)| is_done(*position));
    }

    /// `state` is that after the commands.
    pub(super) fn warnings(&self, state: &State) -> NameWarnings {
        let mut search = Search::default();
        search.add(state, &self.0);
        search.warnings
    }
}

impl Service {
    /// Asked before the commands are decided. The parts of an atomic batch have their own positions.
    pub(super) fn new_names<'a>(&self, commands: impl IntoIterator<Item = &'a Command>) -> NewNames {
        let mut names = Vec::new();
        for (position, command) in commands.into_iter().enumerate() {
            match &command.action {
                Action::CreateScope(command) => names.push((position, NewName::Scope(command.path.clone()))),
                Action::MoveScope(command) => names.push((position, NewName::Scope(command.to.clone()))),
                Action::RegisterResource(new) => names.push((position, NewName::Resource(new.name.clone()))),
                Action::Batch(batch) => names.extend(self.new_names(batch.commands()).0),
                Action::ApplyPlan(plan) => names.extend(self.planned_names(position, plan)),
                _ => {}
            }
        }
        NewNames(names)
    }

    fn planned_names(&self, position: usize, plan: &Plan) -> Vec<(usize, NewName)> {
        let state = self.node.state();
        let resources = plan.resources.iter().map(|resource| &resource.name);
        let resources = resources.filter(|name| state.resource_id(name).is_none());
        let scopes = plan.scopes.iter().map(|scope| &scope.path);
        let scopes = scopes.filter(|path| state.scope_at(path).is_none());
        let new = resources.cloned().map(NewName::Resource).chain(scopes.cloned().map(NewName::Scope));
        new.map(|name| (position, name)).collect()
    }

    /// The warnings for names that were made up to a revision.
    pub(super) async fn name_warnings(
        &self,
        names: NewNames,
        revision: Revision,
        deadline: Instant,
    ) -> NameWarnings {
        if names.0.is_empty() {
            return NameWarnings::default();
        }
        // The command is done in any case, so its answer must not miss the deadline for this.
        let now = Instant::now();
        let until = now + MAX_WAIT.min(deadline.saturating_duration_since(now) / 4);
        drop(Box::pin(self.node.reach(Read::AtLeast(revision), until)).await);
        let mut search = Search::default();
        let run = || names.0.chunks(TOGETHER).for_each(|names| search.add(&self.node.state(), names));
        // Advice only: after a panic the answer goes out with the warnings found so far.
        drop(isolate("the search for look-alike names", || aside_if(names.0.len() > TOGETHER, run)));
        search.warnings
    }
}

#[derive(Default)]
struct Search {
    warnings: NameWarnings,
    /// The names that a warning gives as the other one: two new names that look alike get one warning.
    named: BTreeSet<(&'static str, String)>,
}

impl Search {
    fn add(&mut self, state: &State, names: &[(usize, NewName)]) {
        for (position, new) in names {
            if self.warnings.0.len() == MAX_WARNINGS {
                return;
            }
            let (what, name, other) = match new {
                NewName::Scope(path) => ("scope", path.as_str(), scope_like(state, path)),
                NewName::Resource(name) => {
                    let first_from = |text: &str| state.resource_from(text).map(Name::as_str);
                    ("resource", name.as_str(), lookalike(name.as_str(), first_from))
                }
            };
            if let Some(other) = other.filter(|_| !self.named.contains(&(what, name.to_owned()))) {
                let text = format!(
                    "{name} differs from the {what} {other} only in letter case; they are two {what}s"
                );
                self.warnings.0.push((*position, text));
                self.named.insert((what, other));
            }
        }
    }
}

fn scope_like(state: &State, path: &Path) -> Option<String> {
    let Some(parent) = path.parent() else {
        return lookalike(path.name(), |text| state.trees_from(text).next().map(|root| root.path.as_str()));
    };
    let siblings = &state.scope_at(&parent)?.children;
    let first_from = |text: &str| {
        siblings.range::<str, _>((Bound::Included(text), Bound::Unbounded)).next().map(|(name, _)| &**name)
    };
    lookalike(path.name(), first_from).map(|name| format!("{parent}/{name}"))
}

/// Another spelling of `name` among sorted names, of which `first_from` gives the least that is not before a text.
/// Walks them as a trie: a spelling is followed only as long as some name begins with it.
fn lookalike<'a>(name: &str, mut first_from: impl FnMut(&str) -> Option<&'a str>) -> Option<String> {
    let mut lookups = 0;
    let mut prefixes = vec![String::new()];
    for c in name.chars() {
        let cases = cases(c);
        if cases.len() == 1 {
            prefixes.iter_mut().for_each(|prefix| prefix.push(c));
            continue;
        }
        let longer =
            prefixes.iter().flat_map(|prefix| cases.iter().map(move |case| [prefix.as_str(), case].concat()));
        prefixes = longer.take(MAX_LOOKUPS - lookups).collect();
        lookups += prefixes.len();
        prefixes.retain(|prefix| first_from(prefix).is_some_and(|first| first.starts_with(prefix.as_str())));
    }
    prefixes.into_iter().find(|other| other != name && first_from(other) == Some(other))
}

/// A character in each letter case, itself included.
fn cases(c: char) -> Vec<String> {
    let upper = c.to_uppercase().to_string();
    let mut cases = vec![c.to_string(), c.to_lowercase().to_string(), upper.to_lowercase(), upper];
    cases.sort();
    cases.dedup();
    cases
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(names: &BTreeSet<String>, name: &str) -> (Option<String>, usize) {
        let mut lookups = 0;
        let found = lookalike(name, |text| {
            lookups += 1;
            names.range::<str, _>((Bound::Included(text), Bound::Unbounded)).next().map(String::as_str)
        });
        (found, lookups)
    }

    #[test]
    fn only_a_whole_name_in_another_case_looks_alike() {
        let names = ["ACME", "acme", "Acme-2", "MÜLLER", "ml", "aCmX"].map(String::from).into();
        for (name, other) in [("ACME", "acme"), ("acme-2", "Acme-2"), ("Müller", "MÜLLER"), ("acmx", "aCmX")]
        {
            assert_eq!(find(&names, name).0.as_deref(), Some(other));
        }
        for alone in ["ml", "acm", "acme-", "Muller", "17"] {
            assert_eq!(find(&names, alone).0, None, "{alone}");
        }
    }

    #[test]
    fn the_lookups_do_not_grow_with_the_siblings() {
        let names = (0..200_000).map(|number| format!("tenant-{number}")).collect();
        assert_eq!(find(&names, "Tenant-123456"), (Some("tenant-123456".to_owned()), 13));
        let spelling = |bits: u32| (0..12).map(|at| if bits >> at & 1 == 0 { 'a' } else { 'A' }).collect();
        assert!(find(&(0..4_096).map(spelling).collect(), &"a".repeat(255)).1 <= MAX_LOOKUPS);
    }
}
