//! Where in a file the times and the values stand.

use super::{Options, numbers, times};

/// The first of those that find the data wins: a file with semicolons may have decimal commas.
const SEPARATORS: [u8; 4] = *b";\t|,";

/// The data begins within so many rows.
const TITLE_ROWS: usize = 50;

pub(super) struct Row {
    pub line: u64,
    cells: Vec<String>,
}

impl Row {
    fn cell(&self, column: usize) -> &str {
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

    /// A title may have a date, but no number beside it.
    fn is_data(&self) -> bool {
        let has_number = |time| {
            (0..self.cells.len()).any(|at| at != time && numbers::Written::parse(self.cell(at)).is_some())
        };
        self.time_column().is_some_and(has_number)
    }
}

/// Those that are not empty and no comment.
fn rows(text: &str, separator: u8) -> impl Iterator<Item = Row> {
    let mut builder = csv::ReaderBuilder::new();
    let reader = builder.has_headers(false).flexible(true).delimiter(separator).from_reader(text.as_bytes());
    let row = |record: csv::Result<csv::StringRecord>| {
        let record = record.expect("the text is in memory and UTF-8, and rows may have any length");
        let start = record.position().expect("a record that was read has a position");
        // That position is before the blank lines that the parser skipped.
        let rest = &text.as_bytes()[usize::try_from(start.byte()).expect("the text is in memory")..];
        let line = start.line() + rest.iter().take_while(|byte| **byte == b'\n').count() as u64;
        // After padding, the parser takes quotes for text. A spreadsheet marks text with ' or =.
        let cell =
            |cell: &str| cell.trim().trim_start_matches(['\'', '=']).trim_matches('"').trim().to_owned();
        Row { line, cells: record.iter().map(cell).collect() }
    };
    reader.into_records().map(row).filter(|row| row.width() > 0 && !row.cell(0).starts_with('#'))
}

pub(super) struct Layout {
    pub separator: u8,
    /// From the first with a time on.
    pub rows: Vec<Row>,
    header: Option<Row>,
    time: usize,
    /// Of a time of day that has a column of its own.
    clock: Option<usize>,
    value: usize,
}

impl Layout {
    pub(super) fn find(text: &str, options: &Options) -> Result<Self, String> {
        let start_of = |separator| {
            Some((separator, rows(text, separator).take(TITLE_ROWS).position(|row| row.is_data())?))
        };
        let (separator, start) = SEPARATORS.into_iter().find_map(start_of).ok_or(
            "no row has a time and a number; write rows like 2026-01-31T12:00:00Z,42, with an offset for any zone but UTC",
        )?;
        let mut titles: Vec<Row> = rows(text, separator).collect();
        let time = titles[start].time_column().expect("it is data");
        // Values may be missing at first.
        let is_title = |row: &Row| times::Written::parse(row.cell(time)).is_none();
        let rows = titles.split_off(titles[..start].iter().rposition(is_title).map_or(0, |last| last + 1));
        let header = titles.pop().filter(|header| header.width() > 1);
        let mut layout = Self { separator, rows, header, time, clock: None, value: 0 };
        if let Some(name) = &options.time_column {
            layout.time = layout.column(name)?;
        }
        layout.clock = Some(layout.time + 1).filter(|next| times::is_clock(layout.rows[0].cell(*next)));
        layout.value =
            options.value_column.as_ref().map_or_else(|| layout.only_value(), |name| layout.column(name))?;
        layout.check_widths()?;
        Ok(layout)
    }

    /// Its heading, or else its number from 1.
    fn name(&self, column: usize) -> String {
        let heading =
            self.header.as_ref().map(|header| header.cell(column)).filter(|heading| !heading.is_empty());
        heading.map_or_else(|| (column + 1).to_string(), str::to_owned)
    }

    fn columns(&self) -> std::ops::Range<usize> {
        0..self.header.iter().chain(self.rows.iter().take(TITLE_ROWS)).map(Row::width).max().unwrap_or(0)
    }

    fn names(&self, columns: impl Iterator<Item = usize>) -> String {
        columns.take(20).map(|column| format!("{:?}", self.name(column))).collect::<Vec<_>>().join(", ")
    }

    fn column(&self, name: &str) -> Result<usize, String> {
        let named = self.columns().find(|column| self.name(*column).eq_ignore_ascii_case(name));
        named
            .or_else(|| self.columns().find(|column| (column + 1).to_string() == name))
            .ok_or_else(|| format!("there is no column {name:?}; there are {}", self.names(self.columns())))
    }

    fn only_value(&self) -> Result<usize, String> {
        let has_numbers = |column: &usize| {
            let mut cells = self.rows.iter().take(TITLE_ROWS).map(|row| row.cell(*column));
            *column != self.time
                && Some(*column) != self.clock
                && cells.any(|cell| numbers::Written::parse(cell).is_some())
        };
        let columns: Vec<usize> = self.columns().filter(has_numbers).collect();
        let named = columns
            .iter()
            .find(|column| self.name(**column).trim_start_matches('_').eq_ignore_ascii_case("value"));
        match (&columns[..], named) {
            ([only], _) | (_, Some(only)) => Ok(*only),
            ([], _) => Err("no column beside the time has numbers".to_owned()),
            _ => Err(format!(
                "several columns have numbers: {}; choose one with --value-column",
                self.names(columns.into_iter())
            )),
        }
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

    pub(super) fn value_of<'a>(&self, row: &'a Row) -> &'a str {
        row.cell(self.value)
    }
}
