//! A price list: a CSV, or LiteLLM's price file.

mod columns;
mod litellm;
mod remarks;
mod table;
pub mod unit;

use std::collections::BTreeMap;

use quorate_proto::v1;

use self::unit::{Per, rounding_warning};
use crate::problem::Position;
use crate::sheet::ColumnArgs;

/// A note names so many entries.
const MOST_NAMED: usize = 5;

pub struct PriceReader<'a> {
    /// The name of the file in messages.
    pub name: &'a str,
    /// The scope of the prices that name none.
    pub scope: &'a str,
    /// The unit of the prices of a CSV that name none.
    pub per: Option<Per>,
    pub columns: &'a ColumnArgs,
    /// Notes name every entry, not only the first five.
    pub show_skipped: bool,
    pub resources: &'a [v1::Resource],
}

/// The content of a file.
#[derive(Default)]
struct Import {
    header: Vec<String>,
    prices: Vec<(Position, v1::PlannedPrice)>,
    /// The entries that each remark concerns.
    notes: BTreeMap<&'static str, Vec<String>>,
}

impl Import {
    fn note(&mut self, remark: &'static str, entry: impl Into<String>) {
        self.notes.entry(remark).or_default().push(entry.into());
    }
}

impl PriceReader<'_> {
    /// The prices in the order of the file, repeats included. `note` is told of everything that is skipped or rounded.
    pub fn read(
        &self,
        text: &str,
        mut note: impl FnMut(String),
    ) -> Result<Vec<(Position, v1::PlannedPrice)>, String> {
        let Self { name, scope, per, columns, show_skipped, resources } = *self;
        let import = if text.trim_ascii_start().starts_with('{') {
            litellm::read(text, resources)
        } else {
            table::read(text, resources, per, columns)
        };
        let Import { mut prices, notes, header } = import.map_err(|problem| problem.located(name))?;
        columns.check_used(&header)?;
        for (remark, entries) in &notes {
            let shown = if show_skipped { entries.len() } else { entries.len().min(MOST_NAMED) };
            let more = match entries.len() - shown {
                0 => String::new(),
                more => format!(" and {more} more (--show-skipped names them)"),
            };
            note(format!("{name}: {remark}: {}{more}", entries[..shown].join(", ")));
        }
        if prices.is_empty() {
            return Err(format!("{name}: it has no price to import"));
        }
        for (_, price) in prices.iter_mut().filter(|(_, price)| price.scope.is_empty()) {
            scope.clone_into(&mut price.scope);
        }
        let per_million = prices.iter().filter(|(_, price)| price.per_million);
        if let Some(warning) =
            rounding_warning(resources, per_million.map(|(_, price)| price.amount.as_str()))
        {
            note(warning);
        }
        Ok(prices)
    }
}
