//! The units of prices, and the decimals that they need.

use clap::ValueEnum;
use quorate_base::values::quantity::Quantity;
use quorate_ledger::money::COST;
use quorate_ledger::value::MAX_DECIMALS;
use quorate_proto::v1;
use rust_decimal::Decimal;

pub const MILLION: Decimal = Decimal::from_parts(1_000_000, 0, 0, false, 0);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Per {
    Unit,
    Thousand,
    Million,
    Hour,
}

impl Per {
    /// An amount as the API takes it, and whether that is per million.
    pub fn convert(self, amount: String) -> Result<(String, bool), String> {
        if self != Self::Thousand || amount == "inherit" {
            return Ok((amount, self == Self::Million));
        }
        let amount = decimal(&amount).ok_or("a price per thousand must be a number without a suffix")?;
        Ok((amount.saturating_mul(Decimal::ONE_THOUSAND).normalize().to_string(), true))
    }

    pub fn text(self) -> &'static str {
        match self {
            Self::Unit => "",
            Self::Thousand => " per thousand",
            Self::Million => " per million",
            Self::Hour => " per hour",
        }
    }
}

/// A number that is not negative, such as `2.5e-06`.
pub fn decimal(text: &str) -> Option<Decimal> {
    let plain = Quantity::parse(text).ok().filter(|quantity| !quantity.has_suffix())?.number().ok()?;
    Some(plain.parse::<Decimal>().ok()?.normalize()).filter(Decimal::is_sign_positive)
}

/// Without `cost_usd` nothing is rounded: the server rejects the price.
pub fn cost_decimals(resources: &[v1::Resource]) -> u32 {
    resources.iter().find(|resource| resource.name == COST).map_or(MAX_DECIMALS.into(), |cost| cost.decimals)
}

/// Warns if one unit at any of these prices per million has more decimals than `cost_usd`.
pub fn rounding_warning<'a>(
    resources: &[v1::Resource],
    prices: impl IntoIterator<Item = &'a str>,
) -> Option<String> {
    let needed =
        prices.into_iter().filter_map(decimal).map(|price| (price / MILLION).normalize().scale()).max()?;
    let (needed, decimals) = (needed.min(MAX_DECIMALS.into()), cost_decimals(resources));
    (needed > decimals).then(|| {
        format!(
            "{COST} has {decimals} decimals, so each line of a call is rounded up to a multiple of {}; for exact \
             costs: quorate resource update {COST} --decimals {needed}",
            Decimal::new(1, decimals)
        )
    })
}
