//! Kubernetes `ResourceQuota` manifests: which hard limits they have, and what those are in a ledger.

use std::collections::{BTreeSet, HashMap, HashSet};

use quorate_base::text_file::closest;
use quorate_base::values::kubernetes;
use quorate_base::values::kubernetes::{BYTES, unit};
use quorate_base::values::quantity::{Quantity, Target};
use quorate_client::v1;
use quorate_document::problem::{Position, Problem, excerpt};
use quorate_document::syntax::Event;
use quorate_document::tree::{Documents, Key, Node, Value};
use quorate_document::{limits, syntax};
use quorate_ledger::value::MAX_AMOUNT;
use rust_decimal::{Decimal, RoundingStrategy};

use super::kueue;
use super::quota_scopes::QuotaScopes;
use super::read::{expected, text_of};

const KIND: &str = "ResourceQuota";
const MAX_NAME_BYTES: usize = 255;

/// Whether a document that begins with this key is a Kubernetes object. Plans have none of these.
pub(super) fn is_object(first_key: &str) -> bool {
    ["apiVersion", "kind", "metadata", "spec", "items", "status", "data", "aggregationRule"]
        .contains(&first_key)
}

/// The `kind` of each document that has one beside an `apiVersion`, by where it begins. Other keys may come first.
pub(super) fn kinds(text: &str) -> HashMap<Position, String> {
    let mut kinds = HashMap::new();
    if !text.contains("apiVersion") {
        return kinds;
    }
    let (mut depth, mut start, mut key) = (0, Position::default(), None::<String>);
    let (mut kind, mut has_version) = (None, false);
    // Errors are reported when the documents are read.
    for (event, at) in syntax::any(text).map_while(Result::ok) {
        match (depth, &event, key.take_if(|_| depth == 1).as_deref()) {
            (0, ..) => (start, kind, has_version) = (at, None, false),
            (1, Event::End, _) => kinds.extend(kind.take().filter(|_| has_version).map(|kind| (start, kind))),
            (1, Event::Scalar { text, .. }, None) => key = Some(text.clone()),
            (1, Event::Scalar { text, .. }, Some("kind")) => kind = Some(text.clone()),
            (1, _, Some("apiVersion")) => has_version = true,
            _ => {}
        }
        match event {
            _ if depth > limits::SKIPPED_DEPTH => break,
            Event::ListStart(_) | Event::MappingStart(_) => depth += 1,
            Event::End => depth -= 1,
            Event::Scalar { .. } | Event::Alias(_) => {}
        }
    }
    kinds
}

/// An entry of `spec.hard`.
#[derive(Debug)]
pub(super) struct HardLimit {
    pub(super) at: Position,
    pub(super) namespace: Option<String>,
    /// `cpu` is `requests.cpu`, and so on. The quota's scopes follow.
    name: String,
    /// `requests.NAME`, if the name is a bare extended resource.
    as_request: Option<String>,
    /// In bytes, CPUs or objects.
    pub(super) amount: Decimal,
}

/// What the manifests of one file say.
#[derive(Debug, Default)]
pub(super) struct Manifests {
    pub(super) limits: Vec<HardLimit>,
    pub(super) kueue: Vec<kueue::Object>,
    pub(super) notes: Vec<Problem>,
    /// Objects of other kinds: the first, and how many.
    skipped: Option<(Position, String, usize)>,
}

impl Manifests {
    /// Reads the entered document, from this key on. The items of a list come one by one: there may be many.
    pub(super) fn document(
        &mut self,
        documents: &mut Documents<'_>,
        first: Key,
        kind: Option<&str>,
    ) -> Result<(), Problem> {
        let (at, mut next) = (first.at, Some(first));
        let (mut entries, mut is_list) = (Vec::<(Key, Node)>::new(), false);
        while let Some(key) = next {
            if &*key.name == "items" && kind.is_none_or(|kind| kind.ends_with("List")) {
                is_list = true;
                // The API's own lists leave the kind out of their items.
                let kind = kind.or_else(|| entries.iter().find(|(key, _)| &*key.name == "kind")?.1.text());
                let implied = kind.and_then(|kind| kind.strip_suffix("List")).filter(|kind| !kind.is_empty());
                let items = documents.each_item(|item| self.object(item, implied));
                if let Some(other) = items.map_err(|problem| problem.under("items"))?
                    && !matches!(other.value, Value::Null)
                {
                    return Err(expected("a list", &other).under("items"));
                }
            } else {
                let value = documents.value()?;
                if entries.iter().any(|(known, _)| known.name == key.name) {
                    let problem = "is given twice: put a line with --- between two objects";
                    return Err(key.at.problem(problem).under(&key.name));
                }
                if ["apiVersion", "kind", "metadata", "spec"].contains(&&*key.name) {
                    entries.push((key, value));
                }
            }
            next = documents.next_key()?;
        }
        if is_list { Ok(()) } else { self.object(&Node { at, value: Value::Mapping(entries.into()) }, None) }
    }

    fn object(&mut self, object: &Node, implied_kind: Option<&str>) -> Result<(), Problem> {
        let Some(kind) = object.get("kind").and_then(Node::text).or(implied_kind) else {
            return Err(object.at.problem("is missing: a Kubernetes object needs it").under("kind"));
        };
        if let (Some(of), Some(Node { value: Value::List(items), .. })) =
            (kind.strip_suffix("List"), object.get("items"))
        {
            return items.iter().try_for_each(|item| self.object(item, Some(of).filter(|of| !of.is_empty())));
        }
        if let Some(object) = kueue::Object::read(kind, object)? {
            self.kueue.push(object);
            return Ok(());
        }
        // The group of a custom resource has a dot.
        let is_custom =
            object.get("apiVersion").and_then(Node::text).is_some_and(|version| version.contains('.'));
        if kind != KIND || is_custom {
            if !is_custom && closest(kind, ["resourcequota"]).is_some() {
                let problem = format!("is {}; did you mean {KIND}?", excerpt(kind));
                return Err(object.at.problem(problem).under("kind"));
            }
            self.skipped.get_or_insert_with(|| (object.at, excerpt(kind), 0)).2 += 1;
            return Ok(());
        }
        let namespace =
            object.get("metadata").map(namespace).transpose().map_err(|bad| bad.under("metadata"))?;
        match object.get("spec") {
            Some(spec) => self.spec(spec, namespace.flatten()).map_err(|problem| problem.under("spec")),
            None => {
                self.notes.push(object.at.problem("skipped a ResourceQuota without a spec"));
                Ok(())
            }
        }
    }

    fn spec(&mut self, spec: &Node, namespace: Option<&str>) -> Result<(), Problem> {
        check_fields(spec, "a ResourceQuota's spec", &["hard", "scopes", "scopeSelector"])?;
        let scopes = QuotaScopes::of(spec)?;
        let suffix = scopes.suffix();
        let Some(hard) = spec.get("hard") else {
            self.notes.push(spec.at.problem("skipped a ResourceQuota without limits"));
            return Ok(());
        };
        if namespace.is_none() {
            self.notes.push(
                spec.at.problem("a ResourceQuota without a namespace limits the scope of --under itself"),
            );
        }
        for (key, quantity) in entries(hard).map_err(|problem| problem.under("hard"))? {
            let name = match &*key.name {
                name @ ("cpu" | "memory" | "ephemeral-storage") => format!("requests.{name}{suffix}"),
                name if name.starts_with("hugepages-") => format!("requests.{name}{suffix}"),
                name => format!("{name}{suffix}"),
            };
            let is_too_long = !suffix.is_empty() && name.len() > MAX_NAME_BYTES;
            let too_long = is_too_long.then_some("its quota scopes are too long for a resource's name");
            if let Some(reason) = scopes.unsupported.as_deref().or(too_long) {
                let remedy = "keep this ResourceQuota in Kubernetes, and leave it out of the import";
                return Err(key
                    .at
                    .problem(format!("cannot be imported: {reason}; {remedy}"))
                    .under(&key.name)
                    .under("hard"));
            }
            let amount = amount(&name, quantity, &mut self.notes)
                .map_err(|problem| problem.under(&key.name).under("hard"))?;
            if self.limits.len() == limits::PLAN_ITEMS {
                return Err(limits::too_many_items(key.at));
            }
            let as_request = is_extended_resource(&name).then(|| format!("requests.{name}"));
            let namespace = namespace.map(str::to_owned);
            self.limits.push(HardLimit { at: key.at, namespace, name, as_request, amount });
        }
        Ok(())
    }

    /// Notes what was skipped. Call it at the end of the file.
    pub(super) fn finish(&mut self) {
        // First, since only a few notes are shown.
        self.notes.splice(..0, uncounted(&self.limits));
        if let Some((at, kind, count)) = self.skipped.take() {
            let more = if count > 1 { format!(" and {} more objects", count - 1) } else { String::new() };
            self.notes.push(
                at.problem(format!("skipped a {kind}{more}: only {KIND} of v1 is read, and Kueue's quotas")),
            );
        }
    }
}

/// Names the limits that `quorate kube` never counts, or only when it is told to.
fn uncounted(limits: &[HardLimit]) -> Vec<Problem> {
    let (mut never, mut bare, mut optional) = (Vec::new(), Vec::new(), Vec::new());
    let (mut seen, mut kinds) = (HashSet::new(), BTreeSet::new());
    for limit in limits.iter().filter(|limit| seen.insert(&limit.name)) {
        match kubernetes::counted_kind(&limit.name) {
            Some(kind) if kubernetes::DEFAULT_KINDS.contains(&kind) => {}
            Some(kind) => {
                kinds.insert(kind);
                optional.push(limit);
            }
            None if limit.as_request.is_some() => bare.push(limit),
            None => never.push(limit),
        }
    }
    let note = |limits: &[&HardLimit], before: &str, after: &str| {
        let names: Vec<_> = limits.iter().map(|limit| format!("{:.MAX_NAME_BYTES$}", limit.name)).collect();
        limits.first().map(|first| first.at.problem(format!("{before} {}{after}", names.join(", "))))
    };
    let flag = format!(
        " only with --count {} (for the names see: kubectl api-resources)",
        Vec::from_iter(kinds).join(",")
    );
    let notes = [
        note(&never, "nothing will count", ": no object has usage under such a name"),
        note(&bare, "Kubernetes ignores", " without \"requests.\", but quorate kube enforces it"),
        note(&optional, "quorate kube counts", &flag),
    ];
    notes.into_iter().flatten().collect()
}

/// Whether a name is like `nvidia.com/gpu`.
fn is_extended_resource(name: &str) -> bool {
    !name.contains('@')
        && !name.starts_with("requests.")
        && !name.starts_with("limits.")
        && name.split_once('/').is_some_and(|(domain, _)| domain.contains('.') && !domain.ends_with("k8s.io"))
}

pub(super) fn check_fields(node: &Node, subject: &str, fields: &[&str]) -> Result<(), Problem> {
    let Some((key, _)) = entries(node)?.iter().find(|(key, _)| !fields.contains(&&*key.name)) else {
        return Ok(());
    };
    Err(key.at.problem(format!("is an unknown field; {subject} has {}", fields.join(", "))).under(&key.name))
}

/// The entries of a mapping in which no key is repeated.
pub(super) fn entries(node: &Node) -> Result<&[(Key, Node)], Problem> {
    let Value::Mapping(entries) = &node.value else { return Err(expected("a mapping", node)) };
    let mut keys = HashSet::new();
    match entries.iter().find(|(key, _)| !keys.insert(&key.name)) {
        Some((key, _)) => Err(key.at.problem("is given twice").under(&key.name)),
        None => Ok(entries),
    }
}

fn namespace(metadata: &Node) -> Result<Option<&str>, Problem> {
    let is_misspelled = |name: &str| name != "namespace" && closest(name, ["namespace"]).is_some();
    if let Some((key, _)) = entries(metadata)?.iter().find(|(key, _)| is_misspelled(&key.name)) {
        return Err(key.at.problem("is an unknown field; did you mean namespace?").under(&key.name));
    }
    let name =
        metadata.get("namespace").map(text_of).transpose().map_err(|problem| problem.under("namespace"))?;
    Ok(name.filter(|name| !name.is_empty()))
}

pub(super) fn amount(name: &str, node: &Node, notes: &mut Vec<Problem>) -> Result<Decimal, Problem> {
    let text = text_of(node)?.trim();
    let about = |problem: String| node.at.problem(format!("\"{}\" {problem}", excerpt(text)));
    let (unit, decimals) = unit(name);
    let exact = match kubernetes::quantity(text) {
        Some(exact) => exact,
        None => {
            let target = Target { resource: name, unit, decimals: 18 };
            let plain = Quantity::parse(text).and_then(|quantity| quantity.convert(target)).map_err(about)?;
            Decimal::from_str_exact(&plain).map_err(|_| about("has too many digits".to_owned()))?
        }
    };
    let rounded = exact.round_dp_with_strategy(decimals, RoundingStrategy::AwayFromZero).normalize();
    if rounded > MAX_AMOUNT {
        notes.push(about(format!("is lowered to 10^18 {unit}, the largest limit")));
    } else if rounded != exact {
        notes.push(about(format!("is rounded up to {rounded} {unit}")));
    }
    Ok(rounded.min(MAX_AMOUNT))
}

impl HardLimit {
    /// Its resource: one of the ledger by its own name, else the built-in one, else a new one by its own name.
    pub(super) fn resource(&self, is_known: impl Fn(&str) -> bool) -> &str {
        // A new `nvidia.com/gpu` would outrank `concurrent_gpus`, and so switch off its quotas in every scope.
        let counted = self.as_request.as_ref().unwrap_or(&self.name);
        kubernetes::resources(counted).find(|name| is_known(name)).unwrap_or(&self.name)
    }

    /// The resource to register where the ledger has none for it.
    pub(super) fn new_resource(&self) -> v1::Resource {
        let (unit, decimals) = unit(&self.name);
        let kind = v1::ResourceKind::Capacity.into();
        v1::Resource { name: self.name.clone(), unit: unit.to_owned(), decimals, kind }
    }

    /// Its amount for a resource of this unit. The server converts sizes.
    pub(super) fn limit(&self, resource_unit: &str) -> String {
        let suffix = if unit(&self.name).0 == BYTES && resource_unit != BYTES { BYTES } else { "" };
        format!("{}{suffix}", self.amount.normalize())
    }
}
