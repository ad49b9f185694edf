//! The terms of the overdraft mode, as events, rows and answers have them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_ledger::hold::{ByResource, Overdraft, Pricing, QueuedOverdraft};
use quorate_ledger::{Malformed, Name};
use quorate_proto::v1;

use crate::{Corrupt, command, number};

const WHAT: &str = "the terms of an overdraft";

pub fn encode(terms: &Overdraft) -> v1::Overdraft {
    let pricing = match terms.pricing {
        Pricing::Unpriced => v1::Pricing::Unpriced,
        Pricing::ListPrices => v1::Pricing::ListPrices,
        Pricing::ReportedCost => v1::Pricing::ReportedCost,
    };
    v1::Overdraft {
        minimums: encode_amounts(&terms.minimums),
        covered: encode_amounts(&terms.covered),
        pricing: pricing.into(),
    }
}

pub(crate) fn decode(message: &v1::Overdraft) -> Result<Arc<Overdraft>, Corrupt> {
    let pricing = match message.pricing() {
        v1::Pricing::Unpriced => Pricing::Unpriced,
        v1::Pricing::ListPrices => Pricing::ListPrices,
        v1::Pricing::ReportedCost => Pricing::ReportedCost,
        v1::Pricing::Unspecified => return Err(Corrupt::new(WHAT, "the pricing is missing")),
    };
    let (minimums, covered) = (decode_amounts(&message.minimums)?, decode_amounts(&message.covered)?);
    Ok(Arc::new(Overdraft { minimums, covered, pricing }))
}

pub(crate) fn encode_queued(terms: &QueuedOverdraft) -> v1::QueuedOverdraft {
    v1::QueuedOverdraft {
        minimums: encode_amounts(&terms.minimums),
        cost: terms.cost.map(number::write).unwrap_or_default(),
        minimum_cost: terms.minimum_cost.map(number::write).unwrap_or_default(),
        optional_resources: encode_optional(&terms.optional),
    }
}

pub(crate) fn decode_queued(message: &v1::QueuedOverdraft) -> Result<Arc<QueuedOverdraft>, Corrupt> {
    let corrupt = Corrupt::from_malformed(WHAT);
    let cost = |text: &str| (!text.is_empty()).then(|| number::parse("cost", text)).transpose();
    Ok(Arc::new(QueuedOverdraft {
        minimums: decode_amounts(&message.minimums)?,
        cost: cost(&message.cost).map_err(&corrupt)?,
        minimum_cost: cost(&message.minimum_cost).map_err(&corrupt)?,
        optional: decode_optional(&message.optional_resources).map_err(&corrupt)?,
    }))
}

pub(crate) fn encode_optional(resources: &[Name]) -> Vec<String> {
    resources.iter().map(Name::to_string).collect()
}

pub(crate) fn decode_optional(resources: &[String]) -> Result<Vec<Name>, Malformed> {
    resources.iter().map(|name| command::name("optional_resources", name)).collect()
}

pub(crate) fn encode_amounts(amounts: &ByResource) -> BTreeMap<String, String> {
    amounts.iter().map(|(name, amount)| (name.to_string(), number::write(*amount))).collect()
}

fn decode_amounts(amounts: &BTreeMap<String, String>) -> Result<ByResource, Corrupt> {
    let decoded = amounts
        .iter()
        .map(|(name, amount)| Ok((command::name("resource", name)?, number::parse("amount", amount)?)));
    decoded.collect::<Result<_, Malformed>>().map_err(Corrupt::from_malformed(WHAT))
}
