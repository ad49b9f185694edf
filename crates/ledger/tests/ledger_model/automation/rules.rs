//! Every scope has the quotas of the rule that wins, as far as hands and other limits allow.

use std::collections::BTreeMap;

use quorate_codec::command::Message;
use quorate_ledger::Rejection;
use quorate_ledger::automation::Source;
use quorate_proto::v1;

use super::run::{Run, is_below, is_done, parent, reserve};
use crate::over_time::run::{is_within, set};
use crate::tally::Tally;

type Word = &'static str;
/// A text for the ledger, and its meaning for the oracle.
type Matcher = (Word, fn(&str) -> bool);

const RESOURCES: [Word; 2] = ["instances", "volumes"];
const TEMPLATES: [Word; 3] = ["t1", "t2", "t3"];
const NAMES: [Word; 3] = ["basic", "default", "extra"];
const PATTERNS: [Matcher; 5] = [
    ("", |_| true),
    ("*", |path| !path.contains('/')),
    ("*/*", |path| path.split('/').count() == 2),
    ("**/x", |path| path == "x" || path.ends_with("/x")),
    ("x*/**", |path| path.starts_with('x')),
];
/// On the label `tier`, which is empty where there is none.
const SELECTORS: [Matcher; 6] = [
    ("", |_| true),
    ("tier=pro", |tier| tier == "pro"),
    ("tier!=pro", |tier| tier != "pro"),
    ("!tier", str::is_empty),
    ("tier in (pro,free)", |tier| tier == "pro" || tier == "free"),
    ("tier,tier notin (pro)", |tier| !tier.is_empty() && tier != "pro"),
];

#[derive(Clone, Copy)]
struct Rule {
    template: Word,
    kind: Word,
    pattern: Matcher,
    selector: Matcher,
    priority: u32,
    auto_create: u32,
}

impl Rule {
    fn matches(&self, relative: &str, node: &Node) -> bool {
        ["", node.kind].contains(&self.kind) && self.pattern.1(relative) && self.selector.1(node.tier)
    }
}

#[derive(Default)]
struct Node {
    kind: Word,
    tier: Word,
    template: Option<Word>,
    rules: BTreeMap<Word, Rule>,
    limits: BTreeMap<Word, u64>,
    sources: BTreeMap<Word, Source>,
}

struct World<'a> {
    run: Run,
    tally: &'a mut Tally,
    /// Each limit must be within those above.
    is_nested: bool,
    nodes: BTreeMap<String, Node>,
    templates: BTreeMap<Word, BTreeMap<Word, u64>>,
}

/// The oracle.
impl World<'_> {
    fn node(&mut self, path: &str) -> &mut Node {
        self.nodes.get_mut(path).unwrap()
    }

    fn subtree(&self, top: &str) -> Vec<String> {
        self.nodes.keys().filter(|path| is_within(path, top)).cloned().collect()
    }

    /// The scope, the name and the template of the first rule that matches, trying them in the documented order.
    fn winner<'p>(&self, path: &'p str) -> Option<(&'p str, Word, Word)> {
        for priority in [1, 0] {
            for (slash, _) in path.rmatch_indices('/') {
                for name in ["basic", "extra", "default"] {
                    if let Some(rule) = self.nodes[&path[..slash]].rules.get(name)
                        && rule.priority == priority
                        && rule.matches(&path[slash + 1..], &self.nodes[path])
                    {
                        return Some((&path[..slash], name, rule.template));
                    }
                }
            }
        }
        None
    }

    /// The least and the most that the other limits allow.
    fn range(&self, path: &str, resource: Word) -> (u64, u64) {
        let (mut least, mut most) = (0, u64::MAX);
        for (other, node) in self.nodes.iter().filter(|_| self.is_nested) {
            match node.limits.get(resource) {
                Some(&limit) if is_below(other, path) => least = least.max(limit),
                Some(&limit) if is_below(path, other) => most = limit,
                _ => {}
            }
        }
        if self.run.state.version() >= 17 {
            // Limits below give way, and the limit above binds anyway.
            return (0, u64::MAX);
        }
        (least, most)
    }

    /// Whether a limit changed.
    fn assign(&mut self, path: &str) -> bool {
        let winner = self.winner(path).map(|(.., template)| template);
        let former = std::mem::replace(&mut self.node(path).template, winner);
        let former = former.filter(|_| former != winner && self.run.state.version() >= 17);
        let Some(template) = winner else { return false };
        let before = self.nodes[path].limits.clone();
        for resource in RESOURCES {
            let (least, most) = self.range(path, resource);
            let node = self.nodes.get_mut(path).unwrap();
            let is_manual = node
                .sources
                .remove(resource)
                .map_or(before.contains_key(resource), |it| it == Source::Manual);
            let old = former.and_then(|former| self.templates[former].get(resource));
            let ends_raise = match (old, before.get(resource), self.templates[template].get(resource)) {
                (Some(old), Some(manual), Some(new)) => {
                    is_manual && ((new < old && new < manual) || (old < manual && manual <= new))
                }
                _ => false,
            };
            if ends_raise {
                self.tally.count("raise ended");
            }
            let source = match self.templates[template].get(resource) {
                None => {
                    if !is_manual && node.limits.remove(resource).is_some() {
                        self.tally.count("deleted by a rule");
                    }
                    continue;
                }
                Some(_) if is_manual && !ends_raise => Source::Manual,
                Some(&wanted) if wanted < least => Source::Blocked,
                Some(&wanted) => {
                    node.limits.insert(resource, wanted.min(most));
                    if wanted > most { Source::Clamped } else { Source::Rule }
                }
            };
            node.sources.insert(resource, source);
            self.tally.count(format!("{source:?}"));
        }
        self.nodes[path].limits != before
    }

    fn assign_after(&mut self, cause: Word, path: &str) {
        if self.assign(path) {
            self.tally.count(cause);
        }
    }

    fn settle(&mut self, top: &str) {
        while self.subtree(top).iter().filter(|path| self.assign(path)).count() > 0 {
            self.tally.count("scanned");
        }
    }

    fn compare(&self) {
        let state = &self.run.state;
        assert_eq!((state.scope_count(), state.next_deadline()), (self.nodes.len(), None));
        for (path, node) in &self.nodes {
            let scope = self.run.scope(path);
            let winner = state.winning_rule(scope).map(|rule| {
                (state.scope(rule.scope).path.as_str(), rule.name.as_str(), rule.value.template.as_str())
            });
            assert_eq!(winner, self.winner(path), "{path}");
            assert!(!state.is_rule_pending(scope), "{path}");
            for resource in RESOURCES {
                let source =
                    state.assignment(scope.id).and_then(|it| it.quotas.get(&self.run.resource(resource)));
                let expected = (node.limits.get(resource).copied(), node.sources.get(resource));
                assert_eq!((self.run.limit(path, resource), source), expected, "{path} {resource}");
            }
        }
    }
}

/// The random commands.
impl World<'_> {
    fn does(&mut self, message: Message) -> bool {
        is_done(&self.run.send(message))
    }

    fn step(&mut self) {
        self.run.now += 60_000;
        let paths = Vec::from_iter(self.nodes.keys().cloned());
        let (path, other) = (self.run.pick(&paths), self.run.pick(&paths));
        let high = if self.run.is(2) { "a" } else { other.as_str() };
        let new = format!("{high}/{}", self.run.pick(&["x", "xy", "y", "z"]));
        match self.run.between(0, 24) {
            0..4 => self.create(&new),
            4..7 => self.relabel(&path),
            7..11 => self.put_rule(high),
            11 => self.delete_rule(high),
            // Among nested limits the order of several changes matters, and none is promised.
            12..15 if !self.is_nested || self.subtree(&path).len() == 1 => self.relocate(&path, &new),
            15 if !self.is_nested => {
                let name = self.run.pick(&TEMPLATES);
                self.put_template(name);
            }
            16 if path != "a" => {
                self.run
                    .must(message!(DeleteScope DeleteScopeRequest { path: path.clone(), recursive: true }));
                self.nodes.retain(|other, _| !is_within(other, &path));
            }
            17 | 18 => self.give_back(&path),
            19..23 if !self.nodes.contains_key(&new) => self.first_reserve(&new),
            _ => self.by_hand(&path),
        }
    }

    fn labels(&mut self) -> (Word, BTreeMap<String, String>) {
        let tier = self.run.pick(&["", "pro", "free"]);
        (tier, BTreeMap::from_iter((!tier.is_empty()).then(|| ("tier".to_owned(), tier.to_owned()))))
    }

    fn create(&mut self, path: &str) {
        let (kind, (tier, labels)) = (self.run.pick(&["team", "user"]), self.labels());
        if self
            .does(message!(CreateScope CreateScopeRequest { path: path.into(), kind: kind.into(), labels }))
        {
            self.nodes.insert(path.into(), Node { kind, tier, ..Node::default() });
            self.assign_after("created", path);
        }
    }

    fn relabel(&mut self, path: &str) {
        let (tier, labels) = self.labels();
        let labels = Some(v1::Labels { labels });
        if self.does(message!(UpdateScope UpdateScopeRequest { path: path.into(), labels })) {
            self.node(path).tier = tier;
            self.assign_after("relabelled", path);
        }
    }

    fn relocate(&mut self, from: &str, to: &str) {
        if !is_within(to, from)
            && !is_within(from, to)
            && self.does(message!(MoveScope MoveScopeRequest { path: from.into(), to: to.into() }))
        {
            for path in self.subtree(from) {
                let node = self.nodes.remove(&path).unwrap();
                self.nodes.insert(path.replacen(from, to, 1), node);
            }
            self.assign_after("moved", to);
            self.settle(to);
        }
    }

    fn put_rule(&mut self, scope: &str) {
        let run = &mut self.run;
        let name = run.pick(&NAMES);
        let rule = Rule {
            template: run.pick(&TEMPLATES),
            kind: run.pick(&["", "", "", "user"]),
            pattern: run.pick(&PATTERNS),
            selector: run.pick(&SELECTORS),
            priority: run.pick(&[0, 0, 1]),
            auto_create: 0,
        };
        let rule = if run.is(3) {
            Rule {
                kind: "",
                pattern: PATTERNS[1],
                selector: SELECTORS[0],
                auto_create: run.pick(&[1, 2, 4]),
                ..rule
            }
        } else {
            rule
        };
        let said = v1::AssignmentRule {
            scope: scope.into(),
            name: name.into(),
            template: rule.template.into(),
            kind: rule.kind.into(),
            pattern: rule.pattern.0.into(),
            selector: rule.selector.0.into(),
            priority: rule.priority,
            auto_create: rule.auto_create,
        };
        run.must(message!(PutRule PutRuleRequest { rule: Some(said) }));
        self.node(scope).rules.insert(name, rule);
        self.settle(scope);
    }

    fn delete_rule(&mut self, scope: &str) {
        let name = self.run.pick(&NAMES);
        let deleted =
            self.does(message!(DeleteRule DeleteRuleRequest { scope: scope.into(), name: name.into() }));
        assert_eq!(deleted, self.node(scope).rules.remove(name).is_some());
        if deleted {
            self.settle(scope);
        }
    }

    fn put_template(&mut self, name: Word) {
        let limits: BTreeMap<_, _> =
            (0..2).map(|_| (self.run.pick(&RESOURCES), self.run.between(1, 20))).collect();
        let quotas = limits.iter().map(|(resource, limit)| {
            let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Amount(limit.to_string())) });
            v1::ResourcePolicy {
                resource: (*resource).into(),
                policy: Some(v1::Policy { limit, ..Default::default() }),
            }
        });
        self.run
            .must(message!(PutTemplate PutTemplateRequest { name: name.into(), quotas: quotas.collect() }));
        self.templates.insert(name, limits);
        self.settle("a");
    }

    fn by_hand(&mut self, path: &str) {
        let resource = self.run.pick(&RESOURCES);
        let limit = (!self.run.is(2)).then(|| self.run.between(1, 20));
        let message = match limit {
            Some(limit) => set(path, resource, limit, v1::Policy::default()),
            None => {
                message!(DeleteQuota DeleteQuotaRequest { scope: path.into(), resource: resource.into() })
            }
        };
        if self.does(message) {
            let node = self.node(path);
            node.limits.remove(resource);
            node.limits.extend(limit.map(|limit| (resource, limit)));
            node.sources.entry(resource).and_modify(|source| *source = Source::Manual);
        }
    }

    fn give_back(&mut self, path: &str) {
        let Some((.., template)) = self.winner(path) else { return };
        let message =
            message!(ApplyTemplate ApplyTemplateRequest { scope: path.into(), template: template.into() });
        if self.run.send(message).outcomes[0].verdict.is_ok() {
            for (resource, limit) in self.templates[template].clone() {
                self.node(path).limits.insert(resource, limit);
                if self.node(path).sources.insert(resource, Source::Rule) == Some(Source::Manual) {
                    self.tally.count("given back");
                }
            }
        }
    }

    fn first_reserve(&mut self, path: &str) {
        let cap =
            self.nodes[parent(path)].rules.values().map(|rule| rule.auto_create).max().unwrap_or(0) as usize;
        let siblings = self.nodes.keys().filter(|other| parent(other) == parent(path)).count();
        let outcome = self.run.send(reserve(path, 1, v1::Mode::Strict)).outcomes.remove(0);
        match outcome.verdict.err().as_deref() {
            Some(Rejection::UnknownScopes(_)) if cap == 0 => self.tally.count("unknown"),
            Some(Rejection::PreconditionFailed { reason, .. }) if cap > 0 && siblings >= cap => {
                self.tally.count(&**reason);
            }
            None if siblings < cap => {
                self.run.must(message!(Release ReleaseRequest { hold_id: outcome.revision }));
                self.nodes.insert(path.into(), Node::default());
                self.assign_after("auto-created", path);
            }
            // The scope stays, although no quota lets the reserve pass.
            Some(Rejection::UnknownQuotas(_)) if siblings < cap => {
                self.nodes.insert(path.into(), Node::default());
                self.assign_after("auto-created", path);
            }
            other => panic!("{path} beside {siblings} of {cap}: {other:?}"),
        }
    }
}

#[test]
fn every_scope_has_what_its_rule_says() {
    let mut tally = Tally::default();
    for seed in 0..40 {
        let is_nested = seed % 8 >= 3;
        let run = Run::new(
            seed,
            if is_nested { v1::ChildPolicy::EachWithinParent } else { v1::ChildPolicy::Unchecked },
        );
        let nodes = BTreeMap::from([("a".to_owned(), Node::default())]);
        let mut world = World { run, tally: &mut tally, is_nested, nodes, templates: BTreeMap::new() };
        for name in TEMPLATES {
            world.put_template(name);
        }
        for _ in 0..150 {
            world.step();
            world.compare();
        }
        world.run.restart();
    }
    tally.assert_reached(&[
        "Rule",
        "Manual",
        "Clamped",
        "Blocked",
        "created",
        "relabelled",
        "moved",
        "scanned",
        "deleted by a rule",
        "given back",
        "raise ended",
        "auto-created",
        "AUTO_CREATE_LIMIT",
        "unknown",
    ]);
}
