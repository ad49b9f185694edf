//! Reads an uploaded price list into a plan, with the reader of `quorate price import`.

use std::collections::BTreeSet;

use prost::Message as _;
use quorate_base::text_file;
use quorate_codec::view;
use quorate_document::limits::FILE_MIB;
use quorate_document::prices::PriceReader;
use quorate_document::prices::unit::Per;
use quorate_document::sheet::{ColumnArgs, renaming};
use quorate_ledger::Malformed;
use quorate_ledger::access::Permission;
use quorate_proto::rest::v1 as rest;
use quorate_proto::v1;

use crate::service::access::Need;
use crate::service::{Caller, Failure, Service};

impl Service {
    pub(crate) async fn parse_prices(
        &self,
        caller: &Caller,
        request: rest::ParsePricesRequest,
    ) -> Result<rest::ParsedPrices, Failure> {
        self.authorize(caller, Need::Top(Permission::Resources), None).await?;
        let resources: Vec<_> = self
            .view(caller, None)
            .await?
            .catalogue()
            .map(|(_, resource)| view::resource(resource))
            .collect();
        Ok(parse(request, &resources)?)
    }
}

fn parse(
    request: rest::ParsePricesRequest,
    resources: &[v1::Resource],
) -> Result<rest::ParsedPrices, Malformed> {
    let per = match request.per() {
        rest::PriceUnit::Unspecified => None,
        rest::PriceUnit::Unit => Some(Per::Unit),
        rest::PriceUnit::Thousand => Some(Per::Thousand),
        rest::PriceUnit::Million => Some(Per::Million),
        rest::PriceUnit::Hour => Some(Per::Hour),
    };
    // Every price gets a copy of the scope.
    if !request.scope.is_empty() {
        quorate_codec::command::path("scope", &request.scope)?;
    }
    let renamed: Result<_, _> = request.columns.iter().map(|text| renaming(text)).collect();
    let renamed = renamed.map_err(|problem| Malformed::new("columns", format!("is not valid: {problem}")))?;
    let reader = PriceReader {
        name: if request.file_name.is_empty() { "file" } else { &request.file_name },
        scope: &request.scope,
        per,
        columns: &ColumnArgs { renamed, ignored: request.ignore },
        show_skipped: request.show_skipped,
        resources,
    };
    let text = text_file::read(&request.content[..], FILE_MIB).map_err(|error| {
        Malformed::new("content", format!("cannot be imported: {}: {error}", reader.name))
    })?;
    let mut notes = Vec::new();
    let prices = reader
        .read(&text, |note| notes.push(note))
        .map_err(|problem| Malformed::new("content", format!("cannot be imported: {problem}")))?;
    // A file may repeat a price, and a plan may not. Applying the plan refuses a contradiction.
    let mut seen = BTreeSet::new();
    let distinct = prices.into_iter().filter(|(_, price)| seen.insert(price.encode_to_vec()));
    let (line_numbers, prices) = distinct.map(|(at, price)| (at.line, price)).unzip();
    Ok(rest::ParsedPrices { prices, line_numbers, notes })
}
