//! A CSV of scope, resource and limit, as spreadsheets save it.

use std::collections::HashMap;
use std::io::Read as _;
use std::path::Path;

use quorate_base::text_file::closest;
use rust_decimal::Decimal;

use super::cell_amount::Notation;
use super::cell_date::DateOrder;
use super::problem::{Position, Problem, excerpt};
use super::tree::{Node, Value};
use crate::arguments;

/// The first three are required; the others are fields of a policy.
const COLUMNS: [&str; 34] = [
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
];
const REQUIRED: usize = 3;
/// Read only beside `guarantee`: older tables may have a `weight` or a `notice` with another meaning.
const SHARING: [&str; 4] = ["guarantee", "lend", "weight", "notice"];
const SYNONYMS: [(&str, &str); 8] = [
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
const TOTALS: [&str; 7] = ["total", "grand total", "totals", "subtotal", "sum", "summe", "gesamt"];
pub(super) const SEPARATORS: [u8; 3] = *b",;\t";

/// A file that begins with one of these keys is YAML, whatever its comments look like.
const YAML_KEYS: [&str; 9] =
    ["scopes", "prices", "rules", "resources", "templates", "apiVersion", "kind", "metadata", "items"];

/// The header is looked for in so many lines.
const TITLE_LINES: usize = 50;

/// Longer than any row, and a bound on the memory of its cells.
const LINE_BYTES: usize = 1 << 20;
const TOTALS_ROW: &str = "skipped a totals row";
const TOO_LONG: &str = "the row is longer than the limit of 1 MiB; is a closing quote missing?";

/// A quota that a row or a manifest sets. Its policy has only the settings that were given.
pub(super) struct Row {
    pub(super) at: Position,
    pub(super) scope: String,
    pub(super) resource: String,
    pub(super) policy: Vec<(&'static str, Node)>,
}

/// Whether a file is a table: by its extension, or else by its first lines.
pub(super) fn is_table(file: &Path, bytes: &[u8]) -> bool {
    let extension = file.extension().and_then(|extension| extension.to_str()).map(str::to_ascii_lowercase);
    match extension.as_deref() {
        Some("csv" | "tsv") => return true,
        Some("yaml" | "yml" | "json") => return false,
        _ => {}
    }
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(16 << 10)]);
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
        && (find_header(&start, &SEPARATORS, is_header).is_some()
            || !is_yaml && first.contains([',', ';', '\t']))
}

/// The rows that are not empty, with their lines and trimmed cells.
pub(super) fn records(
    text: &str,
    separator: u8,
) -> impl Iterator<Item = Result<(Position, Vec<String>), Problem>> {
    let mut builder = csv::ReaderBuilder::new();
    let input = text.as_bytes().take(0);
    let mut reader = builder.has_headers(false).flexible(true).delimiter(separator).from_reader(input);
    let cell = |cell: &str| {
        // After padding, the parser takes quotes for text.
        let trimmed = cell.trim();
        let padded = trimmed.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        padded.filter(|_| cell.starts_with(' ')).unwrap_or(trimmed).trim().to_owned()
    };
    let mut record = csv::ByteRecord::new();
    let rows = std::iter::from_fn(move || {
        // Quoted line breaks could make one row of the whole file, so the parser gets only a little more than a row.
        reader.get_mut().set_limit(2 * LINE_BYTES as u64);
        let is_read = reader
            .read_byte_record(&mut record)
            .expect("the text is in memory, and rows may have any length");
        if !is_read {
            // Blank lines alone can use up the limit too.
            let is_cut =
                std::mem::take(reader.get_mut().get_mut()).iter().any(|byte| !byte.is_ascii_whitespace());
            return is_cut.then(|| Err(Position::new(reader.position().line(), 0).problem(TOO_LONG)));
        }
        let start = record.position().expect("a record that was read has a position");
        // That position is before the blank lines that the parser skipped.
        let rest = &text.as_bytes()[usize::try_from(start.byte()).expect("the text is in memory")..];
        let blank = rest.iter().take_while(|byte| **byte == b'\n').count() as u64;
        let at = Position::new(start.line() + blank, 0);
        Some(match reader.position().byte() - start.byte() > LINE_BYTES as u64 + 1 {
            true => Err(at.problem(TOO_LONG)),
            false => {
                Ok((at, record.iter().map(|bytes| cell(&String::from_utf8_lossy(bytes))).collect::<Vec<_>>()))
            }
        })
    });
    rows.filter(|row| !row.as_ref().is_ok_and(|(_, cells)| cells.iter().all(String::is_empty)))
}

pub(super) fn heading(cell: &str) -> String {
    cell.to_lowercase().replace([' ', '-'], "_")
}

fn column(cell: &str) -> Option<&'static str> {
    let name = heading(cell);
    let synonym = SYNONYMS.iter().find(|(synonym, _)| *synonym == name).map(|(_, column)| *column);
    synonym.or_else(|| COLUMNS.into_iter().find(|column| *column == name))
}

/// Two required names make a header, so that a missing third can be reported.
fn is_header(cells: &[String]) -> bool {
    COLUMNS[..REQUIRED].iter().filter(|name| cells.iter().any(|cell| column(cell) == Some(name))).count() >= 2
}

/// The separator of a first line `sep=;`.
pub(super) fn declared_separator(text: &str) -> Option<u8> {
    match text.lines().next()?.trim_matches(['"', ' ']).as_bytes() {
        [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', separator, ..] if separator.is_ascii() => {
            Some(*separator)
        }
        _ => None,
    }
}

pub(super) fn find_header(
    text: &str,
    separators: &[u8],
    is_header: impl Fn(&[String]) -> bool,
) -> Option<(u8, Position, Vec<String>)> {
    let end = text.match_indices('\n').nth(TITLE_LINES).map_or(text.len(), |(end, _)| end);
    separators.iter().find_map(|&separator| {
        let (at, cells) =
            records(&text[..end], separator).map_while(Result::ok).find(|(_, cells)| is_header(cells))?;
        Some((separator, at, cells))
    })
}

struct Layout {
    separator: u8,
    /// The header, or the `sep=` line; the rows are below.
    skipped_lines: u32,
    columns: Vec<Option<&'static str>>,
    /// The columns that are read, with their positions: a header may have thousands of others.
    known: Vec<(usize, &'static str)>,
    has_header: bool,
}

impl Layout {
    fn new(separator: u8, skipped_lines: u32, columns: Vec<Option<&'static str>>, has_header: bool) -> Self {
        let known = columns.iter().enumerate().filter_map(|(index, name)| Some((index, (*name)?))).collect();
        Self { separator, skipped_lines, columns, known, has_header }
    }

    fn of(text: &str, notes: &mut Vec<Problem>) -> Result<Self, Problem> {
        let declared = declared_separator(text);
        let separators = if declared.is_some() { declared.as_slice() } else { &SEPARATORS };
        if let Some((separator, at, cells)) = find_header(text, separators, is_header) {
            let columns = header(at, &cells, notes)?;
            return Ok(Self::new(separator, at.line, columns, true));
        }
        let skipped_lines = u32::from(declared.is_some());
        // Commas last: they may be decimal commas.
        let layout = separators.iter().rev().find_map(|&separator| {
            let (_, cells) =
                records(text, separator).map_while(Result::ok).find(|(at, _)| at.line > skipped_lines)?;
            let mut columns = vec![None; cells.iter().take_while(|cell| cell.is_empty()).count()];
            columns.extend(COLUMNS[..REQUIRED].iter().copied().map(Some));
            (cells.len() >= columns.len()).then(|| Self::new(separator, skipped_lines, columns, false))
        });
        layout.ok_or_else(|| {
            Position::new(1, 0)
                .problem("expected the columns scope, resource and limit, with or without a header")
        })
    }

    fn cell<'a>(&self, cells: &'a [String], column: &str) -> &'a str {
        let index = self.known.iter().find(|(_, name)| *name == column);
        index.and_then(|(index, _)| cells.get(*index)).map_or("", String::as_str)
    }

    fn notation(&self, text: &str) -> (Notation, DateOrder) {
        let mut dates = DateOrder::default();
        let mut notation = Notation::new(self.separator);
        let rows = records(text, self.separator).map_while(Result::ok);
        for (_, cells) in rows.filter(|(at, _)| at.line > self.skipped_lines) {
            dates.observe(self.cell(&cells, "anchor"));
            let columns = AMOUNTS.into_iter().chain(["autoscale", "autoscale_step"]);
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
        let width = self.columns.len();
        if cells.len() <= width {
            return Ok(());
        }
        let is_group = |cell: &String| {
            cell.split('.')
                .next()
                .is_some_and(|whole| whole.len() == 3 && whole.bytes().all(|byte| byte.is_ascii_digit()))
        };
        let after_limit = self.known.iter().find(|(_, name)| *name == "limit").map_or(0, |(at, _)| at + 1);
        let may_be_split = self.separator == b',' && self.has_header && is_group(&cells[after_limit]);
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
        match next.filter(is_group).filter(|_| self.separator == b',' && (1..=3).contains(&cell.len()) && is_digits(cell)) {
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
        let mut autoscale = Vec::new();
        for &(index, name) in &self.known {
            let cell = cells.get(index).map_or("", String::as_str);
            let is_none = cell.eq_ignore_ascii_case("none");
            let duration = DURATIONS.iter().find(|(duration, _)| *duration == name);
            match (name, duration) {
                _ if cell.is_empty() && COLUMNS[..REQUIRED].contains(&name) => {
                    let problem = "is empty: every row needs a scope, a resource and a limit; fill it in, or \
                                   remove the row if it is a total or a remark";
                    return Err(at.problem(problem).under(name));
                }
                _ if cell.is_empty() => {}
                ("scope", _) => cell.clone_into(&mut row.scope),
                ("resource", _) => cell.clone_into(&mut row.resource),
                _ if name.starts_with("autoscale") => {
                    let fields =
                        autoscale_fields(at, name, cell, notation).map_err(|problem| problem.under(name))?;
                    autoscale
                        .extend(fields.into_iter().map(|(field, text)| (field, Node::from_text(at, &text))));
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
                ("caps", _) => {
                    let caps = caps(at, if is_none { "" } else { cell }, notation)
                        .map_err(|problem| problem.under(name))?;
                    row.policy.push((name, Node { at, value: Value::List(caps.into()) }));
                }
                ("anchor", _) => {
                    let date = dates.iso(cell).map_err(|problem| at.problem(problem).under(name))?;
                    row.policy.push((name, Node::from_text(at, &date)));
                }
                _ => row.policy.push((name, Node::from_text(at, cell))),
            }
        }
        if !autoscale.is_empty() {
            row.policy.push(("autoscale", Node::from_entries(at, autoscale)));
        }
        Ok(row)
    }
}

/// `20/day; 100/week`. A comma or a space separates caps only after a window, since amounts may have them too.
fn caps(at: Position, mut cell: &str, notation: &Notation) -> Result<Vec<Node>, Problem> {
    const BETWEEN: [char; 3] = [',', ';', ' '];
    let mut caps = Vec::new();
    while !cell.is_empty() {
        let (amount, rest) = cell
            .split_once('/')
            .ok_or_else(|| at.problem(format!("\"{}\" is no cap like 20/day", excerpt(cell))))?;
        let (window, rest) = rest.trim().split_once(BETWEEN).unwrap_or((rest.trim(), ""));
        caps.push(Node::from_text(at, &format!("{}/{window}", notation.amount(at, amount.trim())?)));
        cell = rest.trim_start_matches(BETWEEN);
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
            let (min, max) = arguments::range_sides(cell).map_err(|problem| at.problem(problem))?;
            vec![("min", notation.amount(at, min)?), ("max", notation.amount(at, max)?)]
        }
        Some("up") => vec![("up_percent", cell.to_owned())],
        Some("down") => vec![("down_percent", cell.to_owned())],
        Some("step") => vec![("step", notation.amount(at, cell)?)],
        Some(field) => vec![(field, cell.to_owned())],
    })
}

fn header(
    at: Position,
    cells: &[String],
    notes: &mut Vec<Problem>,
) -> Result<Vec<Option<&'static str>>, Problem> {
    let has_guarantees = cells.iter().any(|cell| column(cell) == Some("guarantee"));
    let is_read = |name: &&str| has_guarantees || !SHARING.contains(name);
    let columns: Vec<_> = cells.iter().map(|cell| column(cell).filter(is_read)).collect();
    let mut ignored = Vec::new();
    for (index, cell) in cells.iter().enumerate().filter(|(_, cell)| !cell.is_empty()) {
        if columns[index].is_some() {
            if columns[..index].contains(&columns[index]) {
                return Err(at.problem("is a second column of that meaning: keep one").under(cell));
            }
            continue;
        }
        // Tables from before caps may have a column like `cap` or `maps`, which stays ignored.
        let missing = COLUMNS.into_iter().filter(|name| *name != "caps" && !columns.contains(&Some(name)));
        if let Some(name) = closest(&heading(cell), missing.filter(is_read)) {
            return Err(at.problem(format!("is no known column; did you mean {name}?")).under(cell));
        }
        if ["unit", "units"].contains(&heading(cell).as_str()) {
            let problem =
                "a column of units is not read: remove it, and write units in the amounts, as in 16GB";
            return Err(at.problem(problem).under(cell));
        }
        let hint = if column(cell).is_some() { " (read only beside a column guarantee)" } else { "" };
        ignored.push(format!("{}{hint}", excerpt(cell)));
    }
    if let Some(name) = COLUMNS[..REQUIRED].iter().find(|name| !columns.contains(&Some(name))) {
        return Err(
            at.problem(format!("the header has no column {name}: it needs scope, resource and limit"))
        );
    }
    if !ignored.is_empty() {
        notes.push(at.problem(format!("ignored columns: {}", ignored.join(", "))));
    }
    Ok(columns)
}

/// Whether a cell is the label of a row of sums: `Total`, `Grand total:`.
pub(super) fn is_total(cell: &str) -> bool {
    TOTALS.iter().any(|total| total.eq_ignore_ascii_case(cell.trim_end_matches(':')))
}

pub(super) fn check_text(text: &str) -> Result<(), Problem> {
    if text.trim().is_empty() {
        return Err(super::read::nothing_in_it());
    }
    if let Some(problem) = super::syntax::pasted(text) {
        return Err(problem);
    }
    if let Some(index) = text.lines().position(|line| line.len() > LINE_BYTES) {
        return Err(Position::new(index + 1, 0).problem(TOO_LONG));
    }
    Ok(())
}

pub(super) fn check_closed(text: &str, at: Position, cells: &[String]) -> Result<(), Problem> {
    // The parser lets an open quote swallow the rest of the file.
    if cells.last().is_some_and(|cell| cell.contains('\n') && text.trim_end().ends_with(cell.as_str())) {
        return Err(at.problem("the closing quote of a cell is missing"));
    }
    Ok(())
}

/// Hands out the rows of a table.
pub(super) fn read(
    text: &str,
    notes: &mut Vec<Problem>,
    mut take: impl FnMut(Row) -> Result<(), Problem>,
) -> Result<(), Problem> {
    check_text(text)?;
    let layout = Layout::of(text, notes)?;
    let separator = layout.separator;
    let ((notation, dates), mut sums) = (layout.notation(text), HashMap::<String, Decimal>::new());
    let (mut rows, mut header) = (0, None);
    for record in records(text, separator) {
        let (at, cells) = record?;
        check_closed(text, at, &cells)?;
        // Concatenated tables repeat the header.
        if at.line == layout.skipped_lines {
            header = Some(cells);
        } else if at.line > layout.skipped_lines && header.as_ref() != Some(&cells) {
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
        } else if at.line < layout.skipped_lines
            && cells.iter().filter(|cell| !cell.is_empty()).count() >= REQUIRED
        {
            notes.push(at.problem("skipped a row above the header"));
        }
    }
    if rows == 0 {
        return Err(Position::new(layout.skipped_lines, 0).problem("the table has no rows below its header"));
    }
    Ok(())
}
