//! Free text around the prices that changes their meaning: `Price per 1000 calls`, `All prices in EUR`.

use super::columns::{PRICE_WORDS, unit};
use super::unit::Per;
use crate::problem::{Problem, excerpt};
use crate::sheet::{Sheet, has_word, refused_remark};

const OTHER_MONEY: [&str; 24] = [
    "eur", "euro", "euros", "gbp", "jpy", "yen", "cny", "rmb", "yuan", "inr", "rupees", "chf", "francs",
    "sek", "nok", "dkk", "pln", "czk", "huf", "krw", "zar", "aed", "cent", "cents",
];
/// These are written with `$` too.
const OTHER_DOLLARS: [&str; 9] = ["cad", "aud", "nzd", "sgd", "hkd", "twd", "mxn", "brl", "pesos"];
const PRICED: [&str; 9] =
    ["call", "calls", "request", "requests", "token", "tokens", "units", "images", "searches"];

/// The unit of the prices that name none, or the reason that it is unknown.
pub(super) type DefaultUnit = Result<Option<Per>, String>;

pub(super) fn names_other_money(text: &str) -> bool {
    text.contains(['€', '£', '¥', '₹', '¢']) || has_word(text, &OTHER_MONEY) || has_word(text, &OTHER_DOLLARS)
}

/// Lower-case words, after an empty one that marks the start.
fn words_of(text: &str) -> Vec<String> {
    let text = text
        .to_lowercase()
        .replace('/', " / ")
        .replace('$', " usd ")
        .replace(",000", "000")
        .replace(".000", "000")
        .replace(" 000", "000");
    let words = text
        .split(|c: char| !c.is_alphanumeric() && c != '/')
        .filter(|word| !["", "one", "a", "are", "is"].contains(word));
    [""].into_iter().chain(words).map(str::to_owned).collect()
}

/// Whether a text may give a unit in a phrase that `units_in` does not know: `Cost of 1000 calls`, `Price (1K)`.
fn names_quantity(text: &str) -> bool {
    let words = words_of(text);
    has_word(text, &["1k", "1m", "mtok", "thousand", "thousands", "million", "millions"])
        || words.windows(2).any(|it| ["1000", "1000000"].contains(&&*it[0]) && PRICED.contains(&&*it[1]))
}

/// The quantities that a text prices, each with whether it is of all prices, as in `USD per 1M` but not `0.50 per 1M`.
/// `None` is a quantity that no price can have, like `per 100`.
pub(super) fn units_in(text: &str) -> Vec<(Option<Per>, bool)> {
    let words = words_of(text);
    let mut words: Vec<_> = words.iter().map(String::as_str).collect();
    words.dedup_by(|next, last| *next == "1" && ["per", "/", "for"].contains(last));
    let is_count = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_digit()) || ["ten", "hundred", "billion"].contains(&word)
    };
    let named = words.windows(3).filter_map(|it| {
        let is_general =
            ["", "pricing"].contains(&it[0]) || PRICE_WORDS.contains(&it[0].trim_end_matches('s'));
        let per = unit(it[2]).filter(|per| matches!(per, Per::Thousand | Per::Million));
        let names_unit = match it[1] {
            "per" | "pro" | "je" | "par" | "por" => per.is_some() || is_count(it[2]),
            "/" if per.is_some() => true,
            // Not a year, as in "Prices for 2026".
            "/" | "for" | "every" => is_general && (per.is_some() || it[2].starts_with("10")),
            _ => false,
        };
        names_unit.then_some((per, is_general))
    });
    named.collect()
}

/// Where every price has a `$`, a remark about euros is not about them.
pub(super) fn check_currency(sheet: &Sheet<'_>, has_dollars: bool) -> Result<(), Problem> {
    for remark in sheet.remarks() {
        let (at, text) = remark?;
        if names_other_money(&text) && !has_dollars || has_word(&text, &OTHER_DOLLARS) {
            return Err(refused_remark(at, &text, "is not USD: convert the prices"));
        }
    }
    Ok(())
}

/// For the prices of tokens, or else for the others. Only a plain title is read: any other unit needs `--per`.
pub(super) fn default_unit(
    sheet: &Sheet<'_>,
    given: Option<Per>,
    of_tokens: bool,
) -> Result<DefaultUnit, Problem> {
    let (mut default, mut doubt) = (Ok(given), None);
    for remark in sheet.remarks() {
        let (at, text) = remark?;
        let (tokens, others) =
            (has_word(&text, &["token", "tokens"]), has_word(&text, &["calls", "requests"]));
        let applies = tokens == of_tokens || tokens == others;
        let refusal = |remedy: &str| {
            let (line, text) = (at.line, excerpt(&text));
            format!(
                "the price has no unit of its own, and line {line} says \"{text}\": {remedy}, or give --ignore titles"
            )
        };
        if at.line < sheet.at.line && applies && names_quantity(&text) {
            doubt.get_or_insert_with(|| refusal("give its unit with --per"));
        }
        for (per, is_general) in units_in(&text).into_iter().filter(|_| applies) {
            let is_plain = is_general && at.line < sheet.at.line;
            let remedy = match default {
                Ok(None) if is_plain && per.is_some() => {
                    default = Ok(per);
                    continue;
                }
                Ok(known) if known == per && per.is_some() || given.is_some() && !is_plain => continue,
                Ok(None) if per.is_some() => "give its unit with --per",
                Ok(_) => "write it per unit, thousand or million, like 2/1K",
                Err(_) => continue,
            };
            default = Err(refusal(remedy));
        }
    }
    Ok(match (default, doubt) {
        (Ok(None), Some(doubt)) => Err(doubt),
        (default, _) => default,
    })
}
