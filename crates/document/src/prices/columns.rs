//! The headings and units of a table of prices, as price lists spell them: `Input ($/1M tokens)`.

use quorate_base::table::heading;
use quorate_base::text_file::closest;
use quorate_ledger::money::COST;
use quorate_proto::v1;

use super::unit::Per;
use crate::sheet::{Doubt, has_word, is_amount};

/// The headings that a misspelled one is compared with.
const HEADINGS: [&str; 10] = [
    "resource",
    "price",
    "model",
    "labels",
    "scope",
    "input",
    "output",
    "input_tokens",
    "output_tokens",
    "cached_tokens",
];

pub(super) const PRICE_WORDS: [&str; 5] = ["price", "cost", "amount", "rate", "usd"];
const FILLERS: [&str; 8] = ["per", "in", "us", "1", "token", "tokens", "unit", "units"];

#[derive(PartialEq)]
pub(super) enum Column {
    Resource,
    /// Of this resource, or else of that of the row; with the unit that the heading names.
    Price(Option<String>, Option<Per>),
    Per,
    Label(String),
    Labels,
    Scope,
    Into,
    Currency,
}

impl Column {
    pub(super) fn of(heading: &str, resources: &[v1::Resource]) -> Option<Self> {
        if let Some((word, key)) = heading.split_once(':')
            && word.trim().eq_ignore_ascii_case("label")
        {
            return Some(Self::Label(key.trim().to_owned()));
        }
        let resource = |name: &str| {
            let mut priced = resources.iter().filter(|known| known.name != COST);
            priced.find(|known| known.name == heading || known.name == name).map(|known| known.name.clone())
        };
        let all = words(heading);
        Some(match all.join("_").as_str() {
            "resource" | "resource_name" => Self::Resource,
            "per" | "unit" | "units" | "uom" | "pricing_unit" | "price_unit" | "billing_unit"
            | "unit_of_measure" => Self::Per,
            "model" | "model_name" | "model_id" => Self::Label("model".to_owned()),
            "labels" | "label" => Self::Labels,
            "scope" | "path" => Self::Scope,
            "into" => Self::Into,
            "currency" | "currency_code" => Self::Currency,
            name if resource(name).is_some() => Self::Price(resource(name), None),
            _ => {
                let (per, mut rest) = split_unit(&all);
                let says_price = rest.iter().any(|word| PRICE_WORDS.contains(word));
                rest.retain(|word| !PRICE_WORDS.contains(word));
                let name = rest.join("_");
                let priced =
                    match (name.as_str(), resource(&name).or_else(|| resource(&format!("{name}_tokens")))) {
                        ("", _) => return says_price.then_some(Self::Price(None, per)),
                        (_, Some(known)) => known,
                        ("input" | "prompt", _) => "input_tokens".to_owned(),
                        ("output" | "completion", _) => "output_tokens".to_owned(),
                        ("cached" | "cached_input" | "cache_read", _) => "cached_tokens".to_owned(),
                        _ => return None,
                    };
                Self::Price(Some(priced), per)
            }
        })
    }
}

/// Requests carry the id of a model, not its display name.
pub(super) fn rank(cell: &str) -> u8 {
    match heading(cell).as_str() {
        "model_name" => 0,
        "model_id" => 2,
        _ => 1,
    }
}

/// A similar heading alone is no doubt: `source` is no `resource` where the columns name the resources.
pub(super) fn doubt(cell: &str, read: &[(usize, Column)], resources: &[v1::Resource]) -> Option<Doubt> {
    let has = |wanted: &dyn Fn(&Column) -> bool| read.iter().any(|(_, column)| wanted(column));
    let is_wide = has(&|it| matches!(it, Column::Price(Some(_), _)));
    let is_missing = |name: &&str| match Column::of(name, resources) {
        Some(Column::Resource | Column::Price(None, _)) if is_wide => false,
        Some(Column::Price(of, _)) => !has(&|it| matches!(it, Column::Price(other, _) if *other == of)),
        column => !has(&|it| Some(it) == column.as_ref()),
    };
    let is_text: fn(&str) -> bool = |cell| !is_amount(cell);
    if let Some(name) = closest(&heading(cell), HEADINGS.into_iter().filter(is_missing)) {
        return Some(Doubt::near(
            name,
            match Column::of(name, resources)? {
                Column::Price(..) => is_amount,
                Column::Labels => |cell| cell.contains('='),
                _ => is_text,
            },
        ));
    }
    if has_word(cell, &["quantity", "qty"])
        || ["unit_size", "package_size", "per_units"].contains(&&*heading(cell))
    {
        return Some(Doubt::near("per", |cell| cell != "1"));
    }
    if let Some(name) = ["input", "output"]
        .into_iter()
        .filter(is_missing)
        .find(|name| is_wide && has_word(cell, &[name]) && !has_word(cell, &["max"]))
    {
        return Some(Doubt::near(name, is_amount));
    }
    if ["team", "tenant", "customer", "project"].contains(&&*heading(cell)) && is_missing(&"scope") {
        return Some(Doubt::near("scope", |_| true));
    }
    if has_word(cell, &["note", "notes", "comment", "comments", "source", "description"]) {
        return None;
    }
    // Without a label, a model's price would apply to every request.
    let is_unlabelled = !has(&|it| matches!(it, Column::Label(_) | Column::Labels));
    let may_name_model = has_word(cell, &["model", "engine", "deployment", "llm"])
        || is_wide && !has(&|it| *it == Column::Scope);
    let is_id = ["api_name", "api_id", "api_model", "api_model_name", "slug"].contains(&&*heading(cell));
    (is_unlabelled && may_name_model || is_id).then(|| Doubt::near("model", is_text))
}

/// A text that is only a unit: `million`, `1K tokens`.
pub(super) fn unit(text: &str) -> Option<Per> {
    let all = words(&format!("per {text}"));
    let (per, rest) = split_unit(&all);
    per.filter(|_| rest.iter().all(|word| ["and", "usd", "calls", "requests"].contains(word)))
}

/// Other currency signs than `$` stay words, so that their column is not taken for dollars.
fn words(text: &str) -> Vec<String> {
    let text = text.to_lowercase().replace(',', "").replace('/', " per ").replace('$', " usd ");
    let words = text.split(|c: char| c.is_whitespace() || c.is_ascii_punctuation());
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// The unit among some words, and the other words that mean something.
fn split_unit(words: &[String]) -> (Option<Per>, Vec<&str>) {
    let (mut per, mut rest) = (None, Vec::new());
    for word in words.iter().map(String::as_str).filter(|word| !FILLERS.contains(word)) {
        match (per, word) {
            (None, "million" | "1m" | "m" | "mtok" | "1000000") => per = Some(Per::Million),
            (None, "thousand" | "1k" | "k" | "1000") => per = Some(Per::Thousand),
            (None, "hour" | "hourly" | "hr" | "h") => per = Some(Per::Hour),
            _ => rest.push(word),
        }
    }
    let is_single =
        words.windows(2).any(|pair| pair[0] == "per" && ["1", "token", "unit"].contains(&&*pair[1]));
    (per.or(is_single.then_some(Per::Unit)), rest)
}
