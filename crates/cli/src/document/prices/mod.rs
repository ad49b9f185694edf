//! The file of `price import`, as a plan of prices.

mod columns;
mod litellm;
mod remarks;
mod table;

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use quorate_client::v1;

use super::plan_files::{LoadedPlan, note, text_of};
use super::problem::Position;
use super::read::Encoder;
use super::sheet::ColumnArgs;
use super::tree::Node;
use super::{bytes_of, merge, name_of};
use crate::output::descriptor;
use crate::price::unit::Per;
use crate::{Failure, arguments};

/// A note names so many entries.
const MOST_NAMED: usize = 5;

#[derive(Debug, Args)]
pub(crate) struct PriceFile {
    /// A CSV, or LiteLLM's model_prices_and_context_window.json; '-' is standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// The scope of the prices that name none [default: every tree]
    #[arg(long, value_parser = arguments::wanted)]
    scope: Option<String>,
    /// The unit of the prices of a CSV that name none
    #[arg(long, value_enum, value_name = "UNIT")]
    per: Option<Per>,
    #[command(flatten)]
    columns: ColumnArgs,
    /// Name every entry in the notes, not only the first five
    #[arg(long)]
    show_skipped: bool,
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

impl PriceFile {
    pub(crate) fn load(&self, resources: &[v1::Resource]) -> Result<LoadedPlan, Failure> {
        let (name, bytes) = (name_of(&self.file), bytes_of(&self.file)?);
        let (is_table, mut notes) = (!bytes.trim_ascii_start().starts_with(b"{"), Vec::new());
        let text = text_of(&self.file, bytes, is_table, &mut notes)?;
        notes.iter().for_each(|problem| note(&problem.in_file(&name).to_string()));
        let import = if is_table {
            table::read(&text, resources, self.per, &self.columns)
        } else {
            litellm::read(&text, resources)
        };
        let Import { prices, notes, header } = import.map_err(|problem| problem.in_file(&name))?;
        self.columns.check_used(&header)?;
        for (remark, entries) in &notes {
            let shown = if self.show_skipped { entries.len() } else { entries.len().min(MOST_NAMED) };
            let more = match entries.len() - shown {
                0 => String::new(),
                more => format!(" and {more} more (--show-skipped names them)"),
            };
            note(&format!("{name}: {remark}: {}{more}", entries[..shown].join(", ")));
        }
        if prices.is_empty() {
            return Err(Position::default().problem("it has no price to import").in_file(&name));
        }
        let field = descriptor::<v1::Plan>()?.get_field_by_name("prices").expect("a plan has prices");
        let mut encoder = Encoder::default();
        encoder.map.enter_file(&name);
        for (at, price) in prices {
            // As documents of their own, rows may repeat a price but not contradict it.
            encoder.documents += 1;
            encoder
                .top_level_item(&field, &self.node(at, &price))
                .map_err(|problem| problem.in_file(&name))?;
        }
        let (plan, places) = merge::merge(encoder).map_err(|(file, problem)| problem.in_file(&file))?;
        Ok(LoadedPlan { plan, places, source: None })
    }

    fn node(&self, at: Position, price: &v1::PlannedPrice) -> Node {
        let v1::PlannedPrice { resource, scope, amount, per_hour, into, per_million, labels } = price;
        let text = |text: &str| Node::from_text(at, text);
        let scope = self.scope.as_ref().filter(|_| scope.is_empty()).unwrap_or(scope);
        let fields = [
            ("resource", text(resource)),
            ("scope", text(scope)),
            ("amount", text(amount)),
            ("into", text(into)),
            ("per_hour", text(&per_hour.to_string())),
            ("per_million", text(&per_million.to_string())),
            ("labels", Node::from_entries(at, labels.iter().map(|(key, value)| (key.as_str(), text(value))))),
        ];
        Node::from_entries(at, fields)
    }
}
