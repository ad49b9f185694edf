//! Where in a file the times and the values stand.

use std::borrow::Borrow;

use quorate_base::table::{self, TITLE_ROWS, Unreadable, heading};

use super::{Options, listed, numbers, times};

/// The first of those that find the data wins: a file with semicolons may have decimal commas.
const SEPARATORS: [u8; 4] = *b";\t|,";

/// A header of times has so many; a title may have two.
const LEAST_DATES: usize = 3;

/// Whether a heading or a label names a sum: `Total costs($)`, `Service total`, but not `requests_total`.
pub(super) fn is_total(cell: &str) -> bool {
    let mut words = cell.split(|c: char| c.is_whitespace() || "(:".contains(c));
    words.any(|word| ["total", "totals", "subtotal"].iter().any(|total| word.eq_ignore_ascii_case(total)))
}

pub(super) struct Row {
    /// In a file with a time in each column, the number of the column.
    pub line: u64,
    cells: Vec<String>,
}

impl Row {
    pub(super) fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    fn width(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1)
    }

    /// A date goes before a number that could be one.
    fn time_column(&self) -> Option<usize> {
        let times = (0..self.cells.len()).filter(|at| times::Written::parse(self.cell(*at)).is_some());
        times.min_by_key(|at| times::is_number(self.cell(*at)))
    }

    pub(super) fn is_total(&self) -> bool {
        self.cells.iter().any(|cell| is_total(cell))
    }

    fn dates(&self) -> usize {
        self.cells
            .iter()
            .filter(|cell| !times::is_number(cell) && times::Written::parse(cell).is_some())
            .count()
    }

    /// A title may have a date, but no number beside it.
    fn is_data(&self) -> bool {
        let has_number = |time| {
            (0..self.cells.len()).any(|at| at != time && numbers::Written::parse(self.cell(at)).is_some())
        };
        self.time_column().is_some_and(has_number)
    }
}

/// Those that are not empty and no comment.
fn rows(text: &str, separator: u8) -> impl Iterator<Item = Result<Row, Unreadable>> {
    // A spreadsheet marks text with ' or =.
    let cell = |cell: &String| cell.trim_start_matches(['\'', '=']).trim_matches('"').trim().to_owned();
    let rows = table::rows(text, separator)
        .map(move |row| row.map(|(line, cells)| Row { line, cells: cells.iter().map(cell).collect() }));
    rows.filter(|row| !row.as_ref().is_ok_and(|row| row.width() == 0 || row.cell(0).starts_with('#')))
}

/// The columns as rows, if the times are in the header, as cost explorers and pivot tables have them.
fn transposed(text: &str, separator: u8) -> Option<Vec<Row>> {
    let start = rows(text, separator)
        .map_while(Result::ok)
        .take(TITLE_ROWS)
        .position(|row| row.dates() >= LEAST_DATES)?;
    let table: Vec<Row> = rows(text, separator).skip(start).collect::<Result<_, _>>().ok()?;
    let width = table[0].width();
    // Short rows under a long header must not multiply the size of the file.
    let is_wide = table.get(1)?.dates() == 0 && width.saturating_mul(table.len()) <= text.len();
    let first_date = table[0].cells.iter().position(|cell| times::Written::parse(cell).is_some())?;
    let is_kept = |at: &usize| *at == 0 || *at >= first_date;
    let column = |at: usize| Row {
        line: at as u64 + 1,
        cells: table.iter().map(|row| row.cell(at).to_owned()).collect(),
    };
    (is_wide && table.iter().all(|row| row.width() <= width))
        .then(|| (0..width).filter(is_kept).map(column).collect())
}

/// The first row with its time where most have theirs: a sum above the data may look like a serial date.
fn first_data(rows: impl Iterator<Item = impl Borrow<Row>>) -> Option<usize> {
    let kinds = rows.map(|row| (row.borrow().time_column(), row.borrow().is_data())).enumerate();
    // A series may begin with any number of times without a value.
    let head: Vec<_> =
        kinds.filter(|(_, (time, is_data))| *is_data || time.is_none()).take(TITLE_ROWS).collect();
    let data = head.iter().filter(|(_, (_, is_data))| *is_data);
    Some(data.min_by_key(|(_, kind)| head.iter().filter(|(_, other)| other != kind).count())?.0)
}

/// The last title, unless that is a row of sums or units below the headings.
fn header(mut titles: Vec<Row>, time: usize) -> Option<Row> {
    while let [above @ .., last] = &titles[..]
        && above.iter().any(|row| row.width() >= last.width() && !row.cell(time).is_empty())
        && (numbers::is_missing(last.cell(time)) || last.cells.iter().any(|cell| numbers::is_number(cell)))
    {
        titles.pop();
    }
    titles.pop().filter(|header| header.width() > 1)
}

pub(super) struct Layout {
    is_transposed: bool,
    pub separator: u8,
    /// From the first with a time on.
    pub rows: Vec<Row>,
    header: Option<Row>,
    time: usize,
    /// Of a time of day that has a column of its own.
    clock: Option<usize>,
}

impl Layout {
    pub(super) fn find(text: &str, options: &Options) -> Result<Self, String> {
        let table = |separator| {
            let columns = transposed(text, separator);
            let is_transposed = columns.is_some();
            let head = || first_data(rows(text, separator).map_while(Result::ok));
            let start = columns.as_deref().map_or_else(head, |rows| first_data(rows.iter()))?;
            Some((
                separator,
                is_transposed,
                start,
                columns.map_or_else(|| rows(text, separator).collect(), Ok),
            ))
        };
        let mut separators = table::declared_separator(text).into_iter().chain(SEPARATORS);
        let (separator, is_transposed, start, titles) = separators.find_map(table).ok_or(
            "no row has a time and a number; write rows like 2026-01-31T12:00:00Z,42, with an offset for any zone but UTC",
        )?;
        let mut titles: Vec<Row> = titles.map_err(|error: Unreadable| error.to_string())?;
        let time = titles[start].time_column().expect("it is data");
        // Values may be missing at first.
        let is_title = |row: &Row| times::Written::parse(row.cell(time)).is_none();
        let rows = titles.split_off(titles[..start].iter().rposition(is_title).map_or(0, |last| last + 1));
        let header = header(titles, time);
        let mut layout = Self { separator, rows, header, time, clock: None, is_transposed };
        layout.ignore(&options.ignored)?;
        if let Some(name) = &options.time_column {
            layout.time = layout.column(name)?;
        }
        layout.clock = Some(layout.time + 1).filter(|next| times::is_clock(layout.rows[0].cell(*next)));
        layout.check_widths()?;
        Ok(layout)
    }

    fn ignore(&mut self, names: &[String]) -> Result<(), String> {
        for column in names.iter().flat_map(|name| self.column(name)).collect::<Vec<_>>() {
            let rows = self.header.iter_mut().chain(&mut self.rows);
            rows.filter_map(|row| row.cells.get_mut(column)).for_each(String::clear);
            if column == self.time {
                self.time = self.rows[0].time_column().ok_or("the only column with times is ignored")?;
            }
        }
        Ok(())
    }

    /// Its heading, or else its number from 1.
    pub(super) fn name(&self, column: usize) -> String {
        let heading =
            self.header.as_ref().map(|header| header.cell(column)).filter(|heading| !heading.is_empty());
        heading.map_or_else(|| (column + 1).to_string(), str::to_owned)
    }

    fn columns(&self) -> std::ops::Range<usize> {
        0..self.header.iter().chain(&self.rows).map(Row::width).max().unwrap_or(0)
    }

    pub(super) fn names(&self, columns: impl Iterator<Item = usize>) -> String {
        listed(columns.map(|column| self.name(column)))
    }

    pub(super) fn column(&self, name: &str) -> Result<usize, String> {
        let named = self.columns().find(|column| heading(&self.name(*column)) == heading(name));
        named
            .or_else(|| self.columns().find(|column| (column + 1).to_string() == name))
            .ok_or_else(|| format!("there is no column {name:?}; there are {}", self.names(self.columns())))
    }

    /// The columns beside the time that are not empty: those with mostly numbers, and those with text.
    pub(super) fn numbers_and_labels(&self) -> (Vec<usize>, Vec<usize>) {
        // Per column, its first cells that are present, and the numbers among them. A series may begin late.
        let mut counts = vec![(0, 0); self.columns().end];
        for row in self.rows.iter().filter(|row| !self.is_header(row)) {
            for ((present, numeric), cell) in counts.iter_mut().zip(&row.cells) {
                if *present < TITLE_ROWS && !numbers::is_missing(cell) {
                    *present += 1;
                    *numeric += usize::from(numbers::is_number(cell));
                }
            }
        }
        let columns =
            self.columns().filter(|at| *at != self.time && Some(*at) != self.clock && counts[*at].0 > 0);
        columns.partition(|at| counts[*at].1 * 2 >= counts[*at].0)
    }

    pub(super) fn place(&self, row: &Row) -> String {
        format!("{} {}", if self.is_transposed { "column" } else { "line" }, row.line)
    }

    pub(super) fn problem(&self, row: &Row, cell: &str, problem: &str) -> String {
        format!("{}: {:?} {problem}", self.place(row), cell.chars().take(60).collect::<String>())
    }

    /// An unquoted comma in a number would cut it silently.
    fn check_widths(&self) -> Result<(), String> {
        let most = self.header.as_ref().unwrap_or(&self.rows[0]).cells.len();
        match self.rows.iter().find(|row| row.width() > most) {
            Some(row) => Err(format!(
                "line {}: it has {} cells, not {most}; put quotes around a number with a comma",
                row.line,
                row.width()
            )),
            None => Ok(()),
        }
    }

    pub(super) fn is_header(&self, row: &Row) -> bool {
        self.header.as_ref().is_some_and(|header| header.cells == row.cells)
    }

    pub(super) fn time_of(&self, row: &Row) -> String {
        let date = row.cell(self.time);
        self.clock.map_or_else(|| date.to_owned(), |clock| format!("{date} {}", row.cell(clock)))
    }
}
