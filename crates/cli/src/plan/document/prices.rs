//! The file of `price import`, as a plan of prices.

use quorate_document::limits::FILE_MIB;
use std::path::PathBuf;

use clap::Args;
use quorate_client::v1;
use quorate_document::prices::PriceReader;
use quorate_document::prices::unit::Per;
use quorate_document::problem::Position;
use quorate_document::sheet::ColumnArgs;
use quorate_document::tree::Node;

use super::plan_files::{LoadedPlan, note};
use super::read::Encoder;
use super::{InFile as _, merge, name_of, text_of};
use crate::args::values;
use crate::call::failure::Failure;
use crate::render::output::descriptor;

#[derive(Debug, Args)]
pub(crate) struct PriceFile {
    /// A CSV, or LiteLLM's model_prices_and_context_window.json; '-' is standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// The scope of the prices that name none [default: every tree]
    #[arg(long, value_parser = values::wanted)]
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

impl PriceFile {
    pub(crate) fn load(&self, resources: &[v1::Resource]) -> Result<LoadedPlan, Failure> {
        let (name, text) = (name_of(&self.file), text_of(&self.file, FILE_MIB)?);
        let reader = PriceReader {
            name: &name,
            scope: self.scope.as_deref().unwrap_or_default(),
            per: self.per,
            columns: &self.columns,
            show_skipped: self.show_skipped,
            resources,
        };
        let prices = reader.read(&text, |text| note(&text)).map_err(Failure::Usage)?;
        let field = descriptor::<v1::Plan>()?.get_field_by_name("prices").expect("a plan has prices");
        let mut encoder = Encoder::default();
        encoder.map.enter_file(&name);
        for (at, price) in prices {
            // As documents of their own, rows may repeat a price but not contradict it.
            encoder.documents += 1;
            encoder
                .top_level_item(&field, &Self::node(at, &price))
                .map_err(|problem| problem.in_file(&name))?;
        }
        let (plan, places) = merge::merge(encoder).map_err(|(file, problem)| problem.in_file(&file))?;
        Ok(LoadedPlan { plan, places, source: None })
    }

    fn node(at: Position, price: &v1::PlannedPrice) -> Node {
        let v1::PlannedPrice { resource, scope, amount, per_hour, into, per_million, labels } = price;
        let text = |text: &str| Node::from_text(at, text);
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
