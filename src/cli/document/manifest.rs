//! Kubernetes `ResourceQuota` manifests: which hard limits they have, and what those are in a ledger.

use std::collections::HashSet;

use quorate_base::text_file::closest;
use quorate_base::values::kubernetes;
use quorate_base::values::kubernetes::{BYTES, unit};
use quorate_base::values::quantity::{Quantity, Target};
use quorate_client::v1;
use rust_decimal::Decimal;

use super::limits;
use super::problem::{Position, Problem, excerpt};
use super::read::{expected, text_of};
use super::tree::{Documents, Key, Node, Value};

const KIND: &str = "ResourceQuota";

/// Whether a document that begins with this key is a Kubernetes object. Plans have none of these.
pub(super) fn is_object(first_key: &str) -> bool {
    ["apiVersion", "kind", "metadata", "spec", "items", "status", "data", "aggregationRule"]
        .contains(&first_key)
}

/// An entry of `spec.hard`.
#[derive(Debug)]
pub(super) struct HardLimit {
    pub(super) at: Position,
    pub(super) namespace: Option<String>,
    /// `cpu` is `requests.cpu`, and so on.
    name: String,
    /// In bytes, CPUs or objects.
    pub(super) amount: Decimal,
}

/// What the manifests of one file say.
#[derive(Debug, Default)]
pub(super) struct Manifests {
    pub(super) limits: Vec<HardLimit>,
    pub(super) notes: Vec<Problem>,
    /// Objects of other kinds: the first, and how many.
    skipped: Option<(Position, String, usize)>,
}

impl Manifests {
    /// Reads the entered document, from this key on. The items of a list come one by one: there may be many.
    pub(super) fn document(&mut self, documents: &mut Documents<'_>, first: Key) -> Result<(), Problem> {
        let (at, mut next) = (first.at, Some(first));
        let (mut entries, mut is_list) = (Vec::<(Key, Node)>::new(), false);
        while let Some(key) = next {
            if &*key.name == "items" {
                is_list = true;
                // The API's own lists leave the kind out of their items.
                let is_typed = entries.iter().any(|(_, value)| value.text() == Some("ResourceQuotaList"));
                let items = documents.each_item(|item| self.object(item, is_typed.then_some(KIND)));
                if let Some(other) = items.map_err(|problem| problem.under("items"))?
                    && !matches!(other.value, Value::Null)
                {
                    return Err(expected("a list", &other).under("items"));
                }
            } else {
                let value = documents.value()?;
                if entries.iter().any(|(known, _)| known.name == key.name) {
                    let problem = "is said twice: put a line with --- between two objects";
                    return Err(key.at.problem(problem).under(&key.name));
                }
                if ["kind", "metadata", "spec"].contains(&&*key.name) {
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
        if kind != KIND {
            if closest(kind, ["resourcequota"]).is_some() {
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
            None => Err(object.at.problem("is missing: a ResourceQuota has its limits there").under("spec")),
        }
    }

    fn spec(&mut self, spec: &Node, namespace: Option<&str>) -> Result<(), Problem> {
        const FIELDS: [&str; 3] = ["hard", "scopes", "scopeSelector"];
        if let Some((key, _)) = entries(spec)?.iter().find(|(key, _)| !FIELDS.contains(&&*key.name)) {
            let problem = "is no field of a ResourceQuota's spec, which has hard, scopes, scopeSelector";
            return Err(key.at.problem(problem).under(&key.name));
        }
        let selector = spec.get("scopeSelector").and_then(|selector| selector.get("matchExpressions"));
        let is_empty = |node: &Node| matches!(&node.value, Value::List(items) if items.is_empty());
        if let Some(scopes) = spec.get("scopes").into_iter().chain(selector).find(|node| !is_empty(node)) {
            let note = "skipped a ResourceQuota with scopes: it limits only some pods of its namespace";
            self.notes.push(scopes.at.problem(note));
            return Ok(());
        }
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
                name @ ("cpu" | "memory" | "ephemeral-storage") => format!("requests.{name}"),
                name if name.starts_with("hugepages-") => format!("requests.{name}"),
                name => name.to_owned(),
            };
            let amount = amount(&name, quantity).map_err(|problem| problem.under(&key.name).under("hard"))?;
            if self.limits.len() == limits::PLAN_ITEMS {
                return Err(limits::too_many_items(key.at));
            }
            self.limits.push(HardLimit { at: key.at, namespace: namespace.map(str::to_owned), name, amount });
        }
        Ok(())
    }

    /// Notes what was skipped. Call it at the end of the file.
    pub(super) fn finish(&mut self) {
        if let Some((at, kind, count)) = self.skipped.take() {
            let more = if count > 1 { format!(" and {} more objects", count - 1) } else { String::new() };
            self.notes.push(at.problem(format!("skipped a {kind}{more}: only {KIND} is read")));
        }
    }
}

/// The entries of a mapping in which no key is repeated.
fn entries(node: &Node) -> Result<&[(Key, Node)], Problem> {
    let Value::Mapping(entries) = &node.value else { return Err(expected("a mapping", node)) };
    let mut keys = HashSet::new();
    match entries.iter().find(|(key, _)| !keys.insert(&key.name)) {
        Some((key, _)) => Err(key.at.problem("is said twice").under(&key.name)),
        None => Ok(entries),
    }
}

fn namespace(metadata: &Node) -> Result<Option<&str>, Problem> {
    let is_misspelled = |name: &str| name != "namespace" && closest(name, ["namespace"]).is_some();
    if let Some((key, _)) = entries(metadata)?.iter().find(|(key, _)| is_misspelled(&key.name)) {
        return Err(key.at.problem("is no field of metadata; did you mean namespace?").under(&key.name));
    }
    let name =
        metadata.get("namespace").map(text_of).transpose().map_err(|problem| problem.under("namespace"))?;
    Ok(name.filter(|name| !name.is_empty()))
}

fn amount(name: &str, node: &Node) -> Result<Decimal, Problem> {
    let text = text_of(node)?;
    let bad = |problem: String| node.at.problem(format!("\"{}\" {problem}", excerpt(text)));
    let (unit, _) = unit(name);
    // The API server writes 1.2Gi as 1288490188800m: thousandths of a byte.
    let is_canonical_fraction = unit == BYTES && text.ends_with('m') && text.len() > "1000000m".len();
    let target =
        Target { resource: name, unit: if is_canonical_fraction { "object" } else { unit }, decimals: 18 };
    let plain = Quantity::parse(text).and_then(|quantity| quantity.convert(target)).map_err(bad)?;
    let amount = Decimal::from_str_exact(&plain).map_err(|_| bad("has too many digits".to_owned()))?;
    // Usage is in whole bytes, so the fraction of one admits nothing more.
    Ok(if unit == BYTES { amount.floor() } else { amount })
}

impl HardLimit {
    /// Its resource: one of the ledger by its own name, else the built-in one, else a new one by its own name.
    pub(super) fn resource(&self, is_known: impl Fn(&str) -> bool) -> &str {
        kubernetes::resources(&self.name).find(|name| is_known(name)).unwrap_or(&self.name)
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
