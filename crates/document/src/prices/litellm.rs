//! LiteLLM's `model_prices_and_context_window.json`: an object with an entry for each model.

use indexmap::IndexMap;
use quorate_ledger::Labels;
use quorate_proto::v1;

use super::Import;
use super::unit::{MILLION, cost_decimals, decimal};
use crate::problem::{Problem, excerpt};
use crate::tree::{Documents, Key, Node, Value};
use crate::{literal, syntax};

const INPUT: &str = "input_cost_per_token";

/// The first field that a model has prices the resource. Without a discount, cached tokens cost as much as other input.
const FIELDS: [(&str, &[&str]); 3] = [
    ("input_tokens", &[INPUT]),
    ("output_tokens", &["output_cost_per_token"]),
    ("cached_tokens", &["cache_read_input_token_cost", "input_cost_per_token_cache_hit", INPUT]),
];

/// The entry that documents the format, with prices of 0.
const SAMPLE: &str = "sample_spec";

pub(super) fn read(text: &str, resources: &[v1::Resource]) -> Result<Import, Problem> {
    let (mut documents, mut models) = (Documents::new(syntax::json(text), text.len()), IndexMap::new());
    while let Some(at) = documents.next_document()? {
        if !documents.enter_mapping()? {
            return Err(at.problem("expected an object with an entry for each model"));
        }
        // As in LiteLLM, the last entry of a name wins.
        while let Some(key) = documents.next_key()? {
            models.insert(key.name, documents.value()?);
        }
    }
    let (mut import, decimals) = (Import::default(), cost_decimals(resources));
    for (name, entry) in models.iter().filter(|(name, _)| &***name != SAMPLE) {
        let target = entry.get("alias_of").and_then(Node::text).and_then(|target| models.get(target));
        let entry = target.filter(|_| entry.get(INPUT).is_none()).unwrap_or(entry);
        if let Err(remark) = add_model(&mut import, name, entry, decimals) {
            import.note(remark, excerpt(name));
        }
    }
    for (name, _) in FIELDS.iter().filter(|(name, _)| resources.iter().all(|known| known.name != *name)) {
        import.prices.retain(|(_, price)| price.resource != *name);
        import.note(
            "skipped the resources that the ledger lacks (see: quorate resource register --help)",
            *name,
        );
    }
    Ok(import)
}

/// Adds all prices of a model, or gives the reason for adding none.
fn add_model(import: &mut Import, name: &str, entry: &Node, decimals: u32) -> Result<(), &'static str> {
    let label = [("model".to_owned(), name.to_owned())];
    Labels::new("labels", label.clone()).map_err(|_| "skipped the models whose name is not a valid label")?;
    literal::check_label("model", name)
        .map_err(|_| "skipped the models whose name is a pattern or a list")?;
    let (mut prices, mut is_rounded) = (Vec::new(), false);
    for (resource, fields) in FIELDS {
        let Some(node) = fields.iter().find_map(|field| entry.get(field)) else { continue };
        let exact = node.text().and_then(decimal).and_then(|price| price.checked_mul(MILLION));
        let exact = exact.ok_or("skipped the models with a price that is negative or no number")?;
        let amount = exact.round_dp(decimals).normalize();
        if amount.is_zero() && !exact.is_zero() {
            return Err("skipped the models with a price that the decimals of cost_usd would round to 0");
        }
        is_rounded |= amount != exact;
        let price = v1::PlannedPrice {
            resource: resource.to_owned(),
            amount: amount.to_string(),
            per_million: true,
            labels: label.clone().into(),
            ..Default::default()
        };
        prices.push((node.at, price));
    }
    let (tiers, others): (Vec<_>, Vec<_>) = unread_costs(entry).partition(|field| is_tier(field));
    match (prices.is_empty(), tiers.is_empty()) {
        (true, true) => return Err("skipped the models without a price per token"),
        (true, false) => return Err("skipped the models that have only tiered prices"),
        (false, false) => {
            import.note("skipped the context-length tiers, and took the base price, of", excerpt(name));
        }
        (false, true) => {}
    }
    if !others.is_empty() {
        import.note(
            "skipped other costs, such as those of images, audio, batches or cache writes, of",
            excerpt(name),
        );
    }
    if is_rounded {
        import.note("rounded a price per million to the decimals of cost_usd, of", excerpt(name));
    }
    import.prices.append(&mut prices);
    Ok(())
}

fn unread_costs(entry: &Node) -> impl Iterator<Item = &str> {
    let fields: &[(Key, Node)] = if let Value::Mapping(fields) = &entry.value { fields } else { &[] };
    fields.iter().map(|(key, _)| &*key.name).filter(|name| {
        ["cost", "pricing", "multiplier"].iter().any(|word| name.contains(word))
            && FIELDS.iter().all(|(_, read)| !read.contains(name))
    })
}

fn is_tier(field: &str) -> bool {
    field == "tiered_pricing" || field.split_once("_above_").is_some_and(|(_, size)| size.contains("_tokens"))
}
