//! Statements as CSV. The rows of a statement add up to its amount due.

use quorate_describe::escape::csv_cell;
use quorate_ledger::value::Sum;
use quorate_proto::v1::{Basis, Statement, StatementFormat, StatementLine};

struct Row<'a> {
    statement: &'a Statement,
    line: StatementLine,
    kind: &'static str,
    /// The `ChargeCategory` of FOCUS.
    category: &'static str,
}

/// A column of figures has a `#` before its name.
type Column = (&'static str, fn(&Row<'_>) -> String);

const PLAIN: &[Column] = &[
    ("number", |row| row.statement.number.clone()),
    ("customer", |row| row.statement.scope.clone()),
    ("month", |row| row.statement.month.clone()),
    ("kind", |row| row.kind.into()),
    ("adjusts", |row| row.line.adjusts.clone()),
    ("resource", |row| row.line.resource.clone()),
    ("labels", |row| row.labels()),
    ("#quantity", |row| row.line.quantity.clone()),
    ("#unit_price", |row| row.line.unit_price.clone()),
    ("#amount_usd", |row| row.line.cost.clone()),
];

/// The mandatory columns of FOCUS 1.2, and the others for which a statement has data.
const FOCUS: &[Column] = &[
    ("#BilledCost", |row| row.line.cost.clone()),
    ("BillingAccountId", |row| row.statement.customer_id.to_string()),
    ("BillingAccountName", |row| row.statement.scope.clone()),
    ("BillingCurrency", |_| "USD".into()),
    ("BillingPeriodEnd", |row| time_text(row.statement.end_ms)),
    ("BillingPeriodStart", |row| time_text(row.statement.start_ms)),
    ("ChargeCategory", |row| row.category.into()),
    ("ChargeClass", |row| if row.line.adjusts.is_empty() { "" } else { "Correction" }.into()),
    ("ChargeDescription", |row| {
        format!("{} {} {}", row.kind, row.line.resource, row.labels()).trim_end().into()
    }),
    ("ChargeFrequency", |row| if row.category == USAGE { "Usage-Based" } else { "One-Time" }.into()),
    ("ChargePeriodEnd", |row| time_text(row.statement.end_ms)),
    ("ChargePeriodStart", |row| time_text(row.statement.start_ms)),
    ("#ConsumedQuantity", |row| row.pricing().0),
    ("ConsumedUnit", |row| row.pricing().1),
    ("#ContractedCost", |row| row.line.cost.clone()),
    ("#ContractedUnitPrice", |row| row.pricing().2),
    ("#EffectiveCost", |row| row.line.cost.clone()),
    ("InvoiceId", |row| row.statement.number.clone()),
    ("InvoiceIssuerName", |row| row.tree()),
    ("#ListCost", |row| row.line.cost.clone()),
    ("#ListUnitPrice", |row| row.pricing().2),
    ("#PricingQuantity", |row| row.pricing().0),
    ("PricingUnit", |row| row.pricing().1),
    ("ProviderName", |row| row.tree()),
    ("PublisherName", |row| row.tree()),
    ("ServiceCategory", |_| "Other".into()),
    ("ServiceName", |row| if row.line.resource.is_empty() { row.tree() } else { row.line.resource.clone() }),
    ("Tags", |row| {
        if row.line.labels.is_empty() {
            String::new()
        } else {
            serde_json::json!(row.line.labels).to_string()
        }
    }),
    ("x_Adjusts", |row| row.line.adjusts.clone()),
    ("x_Kind", |row| row.kind.into()),
];

/// FOCUS has no fractions of a second.
fn time_text(ms: u64) -> String {
    quorate_describe::utc(ms).replace(".000Z", "Z")
}

const USAGE: &str = "Usage";

impl Row<'_> {
    fn labels(&self) -> String {
        self.line.labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
    }

    fn tree(&self) -> String {
        self.statement.scope.split('/').next().unwrap_or_default().into()
    }

    /// The quantity, its unit and its price. FOCUS needs them of all usage, so plain cost counts in dollars.
    fn pricing(&self) -> (String, String, String) {
        let StatementLine { resource, quantity, unit_price, per_hour, cost, .. } = self.line.clone();
        match self.category {
            USAGE if quantity.is_empty() || unit_price.is_empty() && cost != "0" => {
                (cost, "USD".into(), "1".into())
            }
            USAGE => {
                // Under a reported cost, quantities have no price of their own.
                let price = if unit_price.is_empty() { "0".into() } else { unit_price };
                (quantity, if per_hour { format!("{resource}-Hours") } else { resource }, price)
            }
            _ => Default::default(),
        }
    }
}

fn rows(statement: &Statement) -> impl Iterator<Item = Row<'_>> {
    let used = statement.lines.iter().cloned().map(move |mut line| {
        line.labels.retain(|_, value| !value.is_empty());
        let kind = match line.basis() {
            Basis::Unspecified if line.resource.is_empty() => "other",
            Basis::Unspecified => "usage",
            Basis::Estimated => "estimate",
            Basis::Forfeited => "forfeited lease",
            Basis::Refunded => "refund",
        };
        Row { statement, line, kind, category: USAGE }
    });
    let negated = |text: &str| Sum::parse(text).map_or_else(String::new, |sum| (-sum).to_string());
    let (payments, discounts) = match statement.discounts.as_str() {
        "" => (&statement.credits_applied, "0"),
        discounts => (&statement.payments, discounts),
    };
    let totals = [
        ("credits applied", "Credit", negated(payments)),
        ("discounts", "Credit", negated(discounts)),
        ("carried in", "Adjustment", statement.carried_in.clone()),
        ("carried out", "Adjustment", negated(&statement.carried_out)),
    ];
    // An empty statement keeps one row, so that the numbers have no gap.
    let totals = totals
        .into_iter()
        .filter(|(kind, _, cost)| cost != "0" || statement.lines.is_empty() && *kind == "carried in");
    used.chain(totals.map(move |(kind, category, cost)| Row {
        statement,
        line: StatementLine { cost, ..Default::default() },
        kind,
        category,
    }))
}

pub(super) fn csv(format: StatementFormat, statements: &[Statement], has_header: bool) -> String {
    let columns = match format {
        StatementFormat::Unspecified => return String::new(),
        StatementFormat::Csv => PLAIN,
        StatementFormat::Focus => FOCUS,
    };
    let header =
        has_header.then(|| columns.iter().map(|(name, _)| name.trim_start_matches('#').to_owned()).collect());
    let cells = |row: Row<'_>| -> Vec<String> {
        columns
            .iter()
            .map(|(name, cell)| if name.starts_with('#') { cell(&row) } else { csv_cell(&cell(&row)) })
            .collect()
    };
    let mut writer = csv::Writer::from_writer(Vec::new());
    for record in header.into_iter().chain(statements.iter().flat_map(rows).map(cells)) {
        writer.write_record(record).expect("it writes to memory");
    }
    String::from_utf8(writer.into_inner().expect("it writes to memory")).expect("all cells are text")
}
