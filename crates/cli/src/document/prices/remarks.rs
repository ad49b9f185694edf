//! Free text around the prices that changes their meaning: `Price per 1000 calls`, `All prices in EUR`.

use super::columns::unit;
use crate::document::cell_date::is_future;
use crate::document::problem::{Problem, excerpt};
use crate::document::sheet::{Sheet, has_word};
use crate::price::unit::Per;

const OTHER_MONEY: [&str; 13] =
    ["eur", "euro", "euros", "gbp", "jpy", "cny", "rmb", "inr", "chf", "cad", "aud", "cent", "cents"];

/// The unit of the prices that name none, or the reason that it is unknown.
pub(super) type DefaultUnit = Result<Option<Per>, String>;

/// The quantities that a text prices; `None` is one that no price can have, like `per 100`.
pub(super) fn units_in(text: &str) -> Vec<Option<Per>> {
    let text = text
        .to_lowercase()
        .replace('/', " / ")
        .replace(",000", "000")
        .replace(".000", "000")
        .replace(" 000", "000");
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '/');
    let words: Vec<_> = words.filter(|word| !["", "1", "one", "a"].contains(word)).collect();
    let is_count = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_digit()) || ["ten", "hundred", "billion"].contains(&word)
    };
    let named = words.windows(2).filter_map(|pair| match (pair[0], unit(pair[1])) {
        ("per" | "/" | "for" | "every" | "each", Some(per @ (Per::Thousand | Per::Million))) => {
            Some(Some(per))
        }
        ("per", None) if is_count(pair[1]) => Some(None),
        _ => None,
    });
    named.collect()
}

/// Reads titles, comments and footers. Only a title is known to cover all rows.
pub(super) fn default_unit(
    sheet: &Sheet<'_>,
    given: Option<Per>,
    is_remark: impl Fn(&[String]) -> bool,
) -> Result<DefaultUnit, Problem> {
    let mut default = Ok(given);
    for (at, cells) in sheet.rows().map_while(Result::ok).take_while(|_| !sheet.options.ignores("titles")) {
        let is_title = at.line < sheet.at.line;
        if !is_title && !is_remark(&cells) {
            continue;
        }
        let text = cells.join(",");
        let quoted = format!("\"{}\"", excerpt(text.trim_matches(',')));
        if text.contains(['€', '£', '¥', '₹', '¢']) || has_word(&text, &OTHER_MONEY) {
            return Err(
                at.problem(format!("{quoted} is not USD: convert the prices, or give --ignore titles"))
            );
        }
        let words: Vec<_> =
            text.split([' ', ',', '(', ')']).filter(|word| !word.is_empty()).take(100).collect();
        let mut phrases = (1..=3).flat_map(|length| words.windows(length)).map(|it| it.join(" "));
        if has_word(&text, &["effective", "from", "starting", "as", "valid"])
            && phrases.any(|it| is_future(it.trim_end_matches('.')) == Some(true))
        {
            let remedy = "schedule prices with `price set --at`, or give --ignore titles";
            return Err(
                at.problem(format!("{quoted} has a later date, and a file takes effect now: {remedy}"))
            );
        }
        for per in units_in(&text) {
            default = match default {
                Ok(None) if is_title && per.is_some() => Ok(per),
                Ok(known) if known != per || per.is_none() => Err(format!(
                    "the price has no unit of its own, and line {} says {quoted}: give that unit with --per or in a \
                     column \"per\", or give --ignore titles",
                    at.line
                )),
                settled => settled,
            };
        }
    }
    Ok(default)
}
