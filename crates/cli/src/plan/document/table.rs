//! A CSV of scope, resource and limit, as spreadsheets save it.

use std::collections::HashMap;
use std::path::Path;

use quorate_base::table::{declared_separator, heading};
use quorate_base::text_file::closest;
use quorate_base::values::duration;
use quorate_document::literal;
use quorate_document::notation::{DateOrder, Notation, is_future};
use quorate_document::problem::{Position, Problem, excerpt};
use quorate_document::sheet::{
    ColumnArgs, Doubt, Sheet, check_text, has_word, is_amount, is_total, refused_remark, separators,
};
use quorate_document::tree::{Node, Value};
use rust_decimal::Decimal;

use crate::args::values;

/// The first three are required; the others are fields of a policy.
const COLUMNS: [&str; 41] = [
    "scope",
    "resource",
    "limit",
    "soft",
    "grace",
    "burst",
    "max_burst",
    "overcommit",
    "enforcement",
    "on_reduce",
    "default_ttl",
    "max_ttl",
    "allow_transfer",
    "period",
    "anchor",
    "tz",
    "rollover",
    "rate",
    "rate_burst",
    "rate_refund",
    "caps",
    "label_caps",
    "carry_overage",
    "count_denials",
    "autoscale",
    "autoscale_up",
    "autoscale_down",
    "autoscale_for",
    "autoscale_step",
    "autoscale_cooldown",
    "autoscale_shadow",
    "guarantee",
    "lend",
    "weight",
    "notice",
    "max_run",
    "half_life",
    "min_run",
    "shared_priority",
    "auto_approve",
    "auto_approve_for",
];
const REQUIRED: usize = 3;
/// Read only beside `guarantee`: older tables may have a `weight` or a `notice` with another meaning. The exact heading
/// `max_run` has no other.
const SHARING: [&str; 6] = ["guarantee", "lend", "weight", "notice", "max_run", "half_life"];
const SYNONYMS: [(&str, &str); 10] = [
    ("guaranteed", "guarantee"),
    ("cap", "caps"),
    ("path", "scope"),
    ("scope_path", "scope"),
    ("resource_name", "resource"),
    ("hard", "limit"),
    ("hard_limit", "limit"),
    ("quota", "limit"),
    ("soft_limit", "soft"),
    ("burst_limit", "burst"),
];
const AMOUNTS: [&str; 9] =
    ["limit", "soft", "burst", "overcommit", "rollover", "rate_burst", "guarantee", "lend", "weight"];
/// The texts that `none` clears.
const CLEARABLE: [&str; 12] = [
    "soft",
    "burst",
    "overcommit",
    "period",
    "anchor",
    "tz",
    "rollover",
    "rate",
    "rate_burst",
    "guarantee",
    "lend",
    "weight",
];
const DURATIONS: [(&str, &str); 4] = [
    ("grace", "grace_ms"),
    ("max_burst", "max_burst_ms"),
    ("default_ttl", "default_ttl_ms"),
    ("max_ttl", "max_ttl_ms"),
];

/// A file that begins with one of these keys is YAML, whatever its comments look like.
const YAML_KEYS: [&str; 9] =
    ["scopes", "prices", "rules", "resources", "templates", "apiVersion", "kind", "metadata", "items"];

/// Units that would scale bare amounts. Sizes are in GB by default.
const SCALES: [&str; 11] =
    ["thousands", "millions", "k", "cents", "kb", "mb", "tb", "pb", "mib", "gib", "tib"];
const SCALED: &str = "names a unit, which is not read there: write it in the amounts, as in 2TB or 5000";
const TOTALS_ROW: &str = "skipped a totals row";

/// A quota that a row or a manifest sets. Its policy has only the settings that were given.
pub(super) struct Row {
    pub(super) at: Position,
    pub(super) scope: String,
    pub(super) resource: String,
    pub(super) policy: Vec<(&'static str, Node)>,
}

/// Whether a file is a table: by its extension, or else by its first lines.
pub(super) fn is_table(file: &Path, text: &str) -> bool {
    let extension = file.extension().and_then(|extension| extension.to_str()).map(str::to_ascii_lowercase);
    match extension.as_deref() {
        Some("csv" | "tsv") => return true,
        Some("yaml" | "yml" | "json") => return false,
        _ => {}
    }
    let start = &text[..text.floor_char_boundary(16 << 10)];
    let Some(first) = start.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'))
    else {
        return false;
    };
    if first.to_ascii_lowercase().trim_matches('"').starts_with("sep=") {
        return true;
    }
    let first_key = first.split(':').next().unwrap_or_default().trim_matches(['"', '\'', ' ']);
    if first.contains(':') && YAML_KEYS.contains(&first_key) {
        return false;
    }
    let is_yaml =
        first.contains(": ") || first.contains(":\t") || first.contains("\":") || first.ends_with(':');
    !first.starts_with(['{', '[', '-', '%'])
        && (Sheet::find(start, &ColumnArgs::default(), is_required).is_some()
            || !is_yaml && first.contains([',', ';', '\t']))
}

fn column(cell: &str) -> Option<&'static str> {
    let name = heading(cell);
    let synonym = SYNONYMS.iter().find(|(synonym, _)| *synonym == name).map(|(_, column)| *column);
    synonym.or_else(|| COLUMNS.into_iter().find(|column| *column == name))
}

/// Only these mark a header.
fn is_required(cell: &str) -> bool {
    column(cell).is_some_and(|name| COLUMNS[..REQUIRED].contains(&name))
}

struct Layout<'a> {
    sheet: Sheet<'a>,
    width: usize,
    /// The columns that are read, with their positions: a header may have thousands of others.
    known: Vec<(usize, &'static str)>,
}

impl<'a> Layout<'a> {
    fn of(text: &'a str, options: &'a ColumnArgs, notes: &mut Vec<Problem>) -> Result<Self, Problem> {
        if let Some(sheet) = Sheet::find(text, options, is_required) {
            return Ok(Self { known: columns(&sheet, notes)?, width: sheet.header.len(), sheet });
        }
        let at = Position::new(declared_separator(text).is_some(), 0);
        // Commas last: they may be decimal commas.
        let layout = separators(text).into_iter().rev().find_map(|separator| {
            let sheet = Sheet { text, separator, at, header: Vec::new(), options };
            let (_, cells) = sheet.body().next()?;
            let first = cells.iter().take_while(|cell| cell.is_empty()).count();
            let width = first + REQUIRED;
            // A first row without a limit is a header with other names.
            let limit = cells.get(width - 1)?;
            let is_row = limit.contains(|c: char| c.is_ascii_digit())
                || limit.is_empty()
                || has_word(limit, &["unlimited", "inherit"]);
            is_row.then(|| Self { sheet, width, known: (first..width).zip(COLUMNS).collect() })
        });
        let problem = "expected the columns scope, resource and limit, with or without a header; name others with --column THEIRS=OURS";
        layout.ok_or_else(|| Position::new(1, 0).problem(problem))
    }

    fn cell<'c>(&self, cells: &'c [String], column: &str) -> &'c str {
        let index = self.known.iter().find(|(_, name)| *name == column);
        index.and_then(|(index, _)| cells.get(*index)).map_or("", String::as_str)
    }

    fn notation(&self) -> (Notation, DateOrder) {
        let mut dates = DateOrder::default();
        let mut notation = Notation::new(self.sheet.separator);
        for (_, cells) in self.sheet.body() {
            dates.observe(self.cell(&cells, "anchor"));
            let columns = AMOUNTS.into_iter().chain(["autoscale", "autoscale_step", "auto_approve"]);
            columns
                .flat_map(|column| self.cell(&cells, column).split(".."))
                .for_each(|cell| notation.observe(cell));
        }
        (notation, dates)
    }

    /// The reason to skip a row that can be no quota.
    fn skips(&self, cells: &[String]) -> Option<&'static str> {
        let (scope, resource) = (self.cell(cells, "scope"), self.cell(cells, "resource"));
        if cells[0].starts_with("# ") {
            return Some("skipped a row that begins with #");
        }
        let is_labelled =
            cells.iter().find(|cell| !cell.is_empty()).is_some_and(|cell| cell.split(' ').any(is_total));
        (is_labelled && (scope.is_empty() || resource.is_empty())).then_some(TOTALS_ROW)
    }

    fn check_width(&self, at: Position, cells: &[String]) -> Result<(), Problem> {
        let width = self.width;
        if cells.len() <= width {
            return Ok(());
        }
        let is_group = |cell: &String| {
            cell.split('.')
                .next()
                .is_some_and(|whole| whole.len() == 3 && whole.bytes().all(|byte| byte.is_ascii_digit()))
        };
        let after_limit = self.known.iter().find(|(_, name)| *name == "limit").map_or(0, |(at, _)| at + 1);
        let may_be_split =
            self.sheet.separator == b',' && !self.sheet.header.is_empty() && is_group(&cells[after_limit]);
        if may_be_split || cells[width..].iter().any(|cell| !cell.is_empty()) {
            return Err(at.problem(format!(
                "the row has {} cells, and the table {width} columns: write numbers without commas (1000, 0.5), \
                 and name every column in a header",
                cells.len()
            )));
        }
        Ok(())
    }

    /// An unquoted `1,000` is two cells. No number of its own is written `000` or `050`.
    fn check_not_split(&self, at: Position, cell: &str, next: Option<&String>) -> Result<(), Problem> {
        let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let cell = cell.trim_start_matches(|c: char| !c.is_ascii_digit());
        let is_group = |next: &&String| {
            next.split('.')
                .next()
                .is_some_and(|whole| whole.len() == 3 && whole.starts_with('0') && is_digits(whole))
        };
        match next.filter(is_group).filter(|_| self.sheet.separator == b',' && (1..=3).contains(&cell.len()) && is_digits(cell)) {
            Some(next) => Err(at.problem(format!(
                "{cell},{next} may be one number or two cells: write {cell}{next}, or move the next column elsewhere"
            ))),
            None => Ok(()),
        }
    }

    fn row(
        &self,
        at: Position,
        cells: &[String],
        notation: &Notation,
        dates: DateOrder,
    ) -> Result<Row, Problem> {
        self.check_width(at, cells)?;
        let mut row = Row { at, scope: String::new(), resource: String::new(), policy: Vec::new() };
        let (mut autoscale, mut auto_approve) = (Vec::new(), Vec::new());
        let [mut plain_caps, mut label_caps]: [Option<Vec<Node>>; 2] = [None, None];
        for &(index, name) in &self.known {
            let cell = cells.get(index).map_or("", String::as_str);
            let is_none = cell.eq_ignore_ascii_case("none");
            let check_literal = |checked, remedy| {
                self.sheet
                    .options
                    .check_literal(checked, remedy)
                    .map_err(|problem| at.problem(problem).under(name))
            };
            let duration = DURATIONS.iter().find(|(duration, _)| *duration == name);
            match (name, duration) {
                _ if cell.is_empty() && COLUMNS[..REQUIRED].contains(&name) => {
                    let problem = "is empty: every row needs a scope, a resource and a limit; fill it in, or \
                                   remove the row if it is a total or a remark";
                    return Err(at.problem(problem).under(name));
                }
                _ if cell.is_empty() => {}
                ("scope", _) => {
                    check_literal(
                        literal::check_path(cell),
                        "give each scope a row, or use an assignment rule",
                    )?;
                    cell.clone_into(&mut row.scope);
                }
                ("resource", _) => cell.clone_into(&mut row.resource),
                _ if name.starts_with("autoscale") => {
                    let fields =
                        autoscale_fields(at, name, cell, notation).map_err(|problem| problem.under(name))?;
                    autoscale
                        .extend(fields.into_iter().map(|(field, text)| (field, Node::from_text(at, &text))));
                }
                ("auto_approve", _) if is_none => auto_approve.push(("up_to", Node::from_text(at, ""))),
                ("auto_approve", _) => {
                    let amount = notation.amount(at, cell).map_err(|problem| problem.under(name))?;
                    auto_approve.push(("up_to", Node::from_text(at, &amount)));
                }
                ("auto_approve_for", _) => {
                    auto_approve.extend((!is_none).then(|| ("for", Node::from_text(at, cell))));
                }
                _ if is_none && CLEARABLE.contains(&name) => {
                    row.policy.push((name, Node::from_text(at, "")));
                }
                (_, Some((_, in_ms))) if is_none => row.policy.push((in_ms, Node::from_text(at, "0"))),
                _ if AMOUNTS.contains(&name) => {
                    self.check_not_split(at, cell, cells.get(index + 1))
                        .map_err(|problem| problem.under(name))?;
                    let amount = notation.amount(at, cell).map_err(|problem| problem.under(name))?;
                    row.policy.push((name, Node::from_text(at, &amount)));
                }
                ("caps" | "label_caps", _) if is_none => {
                    label_caps.get_or_insert_default();
                    plain_caps = (name == "caps").then(Vec::new).or(plain_caps);
                }
                ("caps" | "label_caps", _) => {
                    for cap in caps(at, cell, notation).map_err(|problem| problem.under(name))? {
                        let label = cap.rsplit_once(',').and_then(|(_, label)| label.split_once('='));
                        if let Some((key, value)) = label.filter(|(_, value)| *value != "*") {
                            check_literal(literal::check_label(key, value), "give each value a cap")?;
                        }
                        let kind = if cap.contains('=') || name != "caps" {
                            &mut label_caps
                        } else {
                            &mut plain_caps
                        };
                        kind.get_or_insert_default().push(Node::from_text(at, &cap));
                    }
                }
                ("anchor", _) => {
                    let date = dates.iso(cell).map_err(|problem| at.problem(problem).under(name))?;
                    row.policy.push((name, Node::from_text(at, &date)));
                }
                _ => row.policy.push((name, Node::from_text(at, cell))),
            }
        }
        for (name, caps) in [("caps", plain_caps), ("label_caps", label_caps)] {
            row.policy.extend(caps.map(|caps| (name, Node { at, value: Value::List(caps.into()) })));
        }
        for (name, entries) in [("autoscale", autoscale), ("auto_approve", auto_approve)] {
            row.policy.extend((!entries.is_empty()).then(|| (name, Node::from_entries(at, entries))));
        }
        Ok(row)
    }
}

/// `20/day; 5/month,model=gpt-4o`. A comma or a space separates caps only after a window, since amounts may have them too.
fn caps(at: Position, mut cell: &str, notation: &Notation) -> Result<Vec<String>, Problem> {
    fn word(text: &str) -> (&str, &str) {
        const BETWEEN: [char; 4] = [',', ';', ' ', '\n'];
        let (word, rest) = text.split_once(BETWEEN).unwrap_or((text, ""));
        (word, rest.trim_start_matches(BETWEEN))
    }
    let mut caps = Vec::new();
    while !cell.is_empty() {
        let no_cap =
            || format!("\"{}\" is not a cap like 20/day; --ignore leaves a column out", excerpt(cell));
        let (amount, rest) = cell.split_once('/').ok_or_else(|| at.problem(no_cap()))?;
        let (window, rest) = word(rest.trim());
        let (selector, rest) = Some(word(rest)).filter(|it| it.0.contains('=')).unwrap_or(("", rest));
        let comma = if selector.is_empty() { "" } else { "," };
        caps.push(format!("{}/{window}{comma}{selector}", notation.amount(at, amount.trim())?));
        cell = rest;
    }
    Ok(caps)
}

/// The fields of `Autoscale` that a cell gives. Empty bounds turn it off.
fn autoscale_fields(
    at: Position,
    column: &'static str,
    cell: &str,
    notation: &Notation,
) -> Result<Vec<(&'static str, String)>, Problem> {
    Ok(match column.strip_prefix("autoscale_") {
        None if cell.eq_ignore_ascii_case("none") => vec![("min", String::new()), ("max", String::new())],
        None => {
            let (min, max) = values::range_sides(cell).map_err(|problem| at.problem(problem))?;
            vec![("min", notation.amount(at, min)?), ("max", notation.amount(at, max)?)]
        }
        Some("up") => vec![("up_percent", cell.to_owned())],
        Some("down") => vec![("down_percent", cell.to_owned())],
        Some("step") => vec![("step", notation.amount(at, cell)?)],
        Some(field) => vec![(field, cell.to_owned())],
    })
}

fn columns(sheet: &Sheet<'_>, notes: &mut Vec<Problem>) -> Result<Vec<(usize, &'static str)>, Problem> {
    for remark in sheet.remarks() {
        let (at, text) = remark?;
        let mut named = text.split(" in ").skip(1).filter_map(|rest| rest.split(' ').next());
        if named.any(|word| has_word(&word.to_lowercase(), &SCALES)) {
            return Err(refused_remark(at, &text, SCALED));
        }
    }
    let (mut known, mut unread) =
        sheet.columns(column, |cell| u8::from(!["cap", "guaranteed"].contains(&&*heading(cell))))?;
    if let Some(cell) = known
        .iter()
        .map(|(index, _)| &sheet.header[*index])
        .find(|cell| has_word(&cell.to_lowercase(), &SCALES))
    {
        return Err(sheet.at.problem(format!("{SCALED}, and take it out of the heading")).under(cell));
    }
    let has_guarantees = known.iter().any(|(_, name)| *name == "guarantee");
    let is_read = |name: &str| has_guarantees || !SHARING[1..].contains(&name);
    let is_dropped = |(index, name): &mut (usize, &str)| {
        let cell = &sheet.header[*index];
        !is_read(name) && !cell.eq_ignore_ascii_case("max_run") && sheet.options.new_name(cell).is_none()
    };
    unread.extend(known.extract_if(.., is_dropped).map(|(index, _)| index));
    unread.sort_unstable();
    let missing: Vec<_> =
        COLUMNS.into_iter().filter(|name| is_read(name) && known.iter().all(|it| it.1 != *name)).collect();
    // Such a heading is no misspelling of another column, as `Max run` might seem of `min_run`.
    let is_unshared = |cell: &str| column(cell).is_some_and(|name| !is_read(name));
    sheet.check_unread(&unread, |cell| if is_unshared(cell) { None } else { doubt(cell, &missing) })?;
    if let Some(name) = missing.iter().find(|name| is_required(name)) {
        let remedy = format!("it needs scope, resource and limit; name one with --column THEIRS={name}");
        return Err(sheet.at.problem(format!("the header has no column {name}: {remedy}")));
    }
    let ignored = unread.iter().map(|index| &sheet.header[*index]).map(|cell| {
        excerpt(cell) + if is_unshared(cell) { " (read only beside a column guarantee)" } else { "" }
    });
    let ignored = ignored.collect::<Vec<_>>().join(", ");
    notes.extend((!ignored.is_empty()).then(|| sheet.at.problem(format!("ignored columns: {ignored}"))));
    Ok(known)
}

/// A similar heading alone is no doubt: `note` is no `notice` unless it has a duration.
fn doubt(cell: &str, missing: &[&'static str]) -> Option<Doubt> {
    if ["unit", "units", "uom", "limit_unit", "unit_of_measure"].contains(&&*heading(cell)) {
        let problem =
            "is in a column of units, which is not read: write units in the amounts, as in 16GB, and"
                .to_owned();
        return Some(Doubt { matters: |_| true, problem, meaning: None });
    }
    let unread = |matters, problem: &str| Some(Doubt { matters, problem: problem.to_owned(), meaning: None });
    match &*heading(cell) {
        "currency" => {
            return unread(
                |cell| !["usd", "$", "us$"].contains(&&*cell.to_lowercase()),
                "is not read: write amounts in the unit of their resource, and",
            );
        }
        "model" => {
            return unread(
                |_| true,
                "is not read, so the limit would cover all models: write a cap like 5/month,model=gpt-4o, or",
            );
        }
        "reset" | "resets" | "interval" | "frequency" | "cycle" if missing.contains(&"period") => {
            return Some(Doubt::near("period", |_| true));
        }
        _ => {}
    }
    let words = ["guarantee", "guaranteed", "cap", "caps", "soft", "burst", "rollover"].into_iter();
    if let Some(name) =
        words.filter(|word| has_word(cell, &[word])).filter_map(column).find(|name| missing.contains(name))
    {
        return Some(Doubt::near(name, is_amount));
    }
    let name = closest(&heading(cell), missing.iter().copied())?;
    Some(Doubt::near(
        name,
        match name {
            "rate" | "caps" => |cell| is_amount(cell) && cell.matches('/').count() != 2 && cell.contains('/'),
            "grace" | "notice" | "max_run" | "min_run" | "half_life" => |cell| duration::parse(cell).is_ok(),
            "anchor" => |cell| is_future(cell).is_some(),
            "tz" => |cell| jiff::tz::TimeZone::get(cell).is_ok(),
            _ if AMOUNTS.contains(&name) => is_amount,
            _ => |_| true,
        },
    ))
}

/// Hands out the rows of a table, and returns its header.
pub(super) fn read(
    text: &str,
    options: &ColumnArgs,
    notes: &mut Vec<Problem>,
    mut take: impl FnMut(Row) -> Result<(), Problem>,
) -> Result<Vec<String>, Problem> {
    check_text(text)?;
    let layout = Layout::of(text, options, notes)?;
    let ((notation, dates), mut sums) = (layout.notation(), HashMap::<String, Decimal>::new());
    let mut rows = 0;
    for record in layout.sheet.rows() {
        let (at, cells) = record?;
        if at.line > layout.sheet.at.line {
            if let Some(why) = layout.skips(&cells) {
                notes.push(at.problem(why));
                continue;
            }
            let row = layout.row(at, &cells, &notation, dates)?;
            let limit = notation.amount(at, layout.cell(&cells, "limit"))?;
            let limit = Decimal::from_str_exact(limit.trim_end_matches(char::is_alphabetic)).ok();
            let sum = sums.entry(row.resource.clone()).or_default();
            // A scope may be called `total`.
            if is_total(&row.scope) && !text.contains(&format!("{}/", row.scope)) {
                if rows > 0 && limit == Some(*sum) {
                    notes.push(at.problem(TOTALS_ROW));
                    continue;
                }
                notes.push(at.problem(format!(
                    "{} is read as a scope: its limit is not the sum of the rows above",
                    excerpt(&row.scope)
                )));
            }
            *sum = sum.saturating_add(limit.unwrap_or_default());
            take(row)?;
            rows += 1;
        } else if cells.iter().filter(|cell| !cell.is_empty()).count() >= REQUIRED {
            notes.push(at.problem("skipped a row above the header"));
        }
    }
    if rows == 0 {
        return Err(layout.sheet.at.problem("the table has no rows below its header"));
    }
    Ok(layout.sheet.header)
}
