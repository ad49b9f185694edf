//! Free text around the prices that changes their meaning: `Price per 1000 calls`, `All prices in EUR`.

use super::columns::{PRICE_WORDS, unit};
use super::unit::Per;
use crate::problem::{Problem, excerpt};
use crate::sheet::{Sheet, has_word, refused_remark};

const OTHER_MONEY: [&str; 13] =
    ["eur", "euro", "euros", "gbp", "jpy", "cny", "rmb", "inr", "chf", "cad", "aud", "cent", "cents"];

/// The unit of the prices that name none, or the reason that it is unknown.
pub(super) type DefaultUnit = Result<Option<Per>, String>;

pub(super) fn names_other_money(text: &str) -> bool {
    text.contains(['€', '£', '¥', '₹', '¢']) || has_word(text, &OTHER_MONEY)
}

/// The quantities that a text prices, each with whether it is of all prices, as in `USD per 1M` but not `0.50 per 1M`.
/// `None` is a quantity that no price can have, like `per 100`.
pub(super) fn units_in(text: &str) -> Vec<(Option<Per>, bool)> {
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
    let mut words: Vec<_> = [""].into_iter().chain(words).collect();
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

/// For the prices of tokens, or else for the others. Only a plain title is read: any other unit needs `--per`.
pub(super) fn default_unit(
    sheet: &Sheet<'_>,
    given: Option<Per>,
    of_tokens: bool,
) -> Result<DefaultUnit, Problem> {
    let (mut default, has_dollars) = (Ok(given), sheet.text.contains('$'));
    for remark in sheet.remarks() {
        let (at, text) = remark?;
        if names_other_money(&text) && !has_dollars {
            return Err(refused_remark(at, &text, "is not USD: convert the prices"));
        }
        let (tokens, others) =
            (has_word(&text, &["token", "tokens"]), has_word(&text, &["calls", "requests"]));
        for (per, is_general) in
            units_in(&text).into_iter().filter(|_| tokens == of_tokens || tokens == others)
        {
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
            let (line, text) = (at.line, excerpt(&text));
            default = Err(format!(
                "the price has no unit of its own, and line {line} says \"{text}\": {remedy}, or give --ignore titles"
            ));
        }
    }
    Ok(default)
}
