//! A table with a header, as plans and prices have it. A column is read, ignored with a note, or refused if leaving it
//! out could change a meaning.

use clap::Args;
use quorate_base::table::{self, TITLE_ROWS, declared_separator, heading};

use super::limits::COLUMNS;
use super::notation::{is_future, is_future_year};
use super::problem::{Position, Problem, excerpt};

const TOTALS: [&str; 7] = ["total", "grand total", "totals", "subtotal", "sum", "summe", "gesamt"];
const BLANKS: [&str; 6] = ["", "-", "–", "—", "n/a", "na"];
const STARTS: [&str; 8] = ["effective", "valid", "from", "start", "starts", "starting", "since", "begins"];
const ENDS: [&str; 8] = ["until", "to", "through", "end", "ends", "expires", "expiry", "expiration"];

#[derive(Debug, Default, Args)]
pub struct ColumnArgs {
    /// Read a column of a CSV under another name, like 'Team=scope'; may be repeated
    #[arg(long = "column", value_name = "THEIRS=OURS", value_parser = renaming)]
    pub renamed: Vec<(String, String)>,
    /// Leave this column of a CSV out; may be repeated. 'patterns' takes values that look like patterns literally
    #[arg(long = "ignore", value_name = "COLUMN")]
    pub ignored: Vec<String>,
}

pub fn renaming(text: &str) -> Result<(String, String), &'static str> {
    let names =
        text.rsplit_once('=').map(|(theirs, ours)| (theirs.trim().to_owned(), ours.trim().to_owned()));
    names
        .filter(|it| !it.0.is_empty() && !it.1.is_empty())
        .ok_or("write the file's heading, =, and its meaning")
}

impl ColumnArgs {
    pub fn ignores(&self, cell: &str) -> bool {
        self.ignored.iter().any(|name| heading(name) == heading(cell))
    }

    /// Refuses a value that looks like a pattern or a list, unless it is meant literally.
    pub fn check_literal(&self, checked: Result<(), String>, remedy: &str) -> Result<(), String> {
        match checked {
            Err(problem) if !self.ignores("patterns") => {
                Err(format!("{problem}: {remedy}, or give --ignore patterns"))
            }
            _ => Ok(()),
        }
    }

    pub fn new_name(&self, cell: &str) -> Option<&str> {
        self.renamed
            .iter()
            .find(|(theirs, _)| heading(theirs) == heading(cell))
            .map(|(_, ours)| ours.as_str())
    }

    /// Refuses a `--column` that is in none of the headers.
    pub fn check_used(&self, headings: &[String]) -> Result<(), String> {
        match self
            .renamed
            .iter()
            .find(|(theirs, _)| headings.iter().all(|cell| heading(cell) != heading(theirs)))
        {
            Some((theirs, ours)) => Err(format!("--column {theirs}={ours}: no table has a column {theirs}")),
            None => Ok(()),
        }
    }
}

pub struct Sheet<'a> {
    pub text: &'a str,
    pub separator: u8,
    /// The header, or without one the line before the rows.
    pub at: Position,
    pub header: Vec<String>,
    pub options: &'a ColumnArgs,
}

/// The columns that are read, by position, and the positions of the others.
pub type Columns<C> = (Vec<(usize, C)>, Vec<usize>);

pub fn separators(text: &str) -> Vec<u8> {
    declared_separator(text).map_or_else(|| b",;\t".to_vec(), |declared| vec![declared])
}

impl<'a> Sheet<'a> {
    /// The header is the first row with two known columns, so that a missing third can be reported.
    pub fn find(text: &'a str, options: &'a ColumnArgs, is_known: impl Fn(&str) -> bool) -> Option<Self> {
        separators(text).into_iter().find_map(|separator| {
            let is_known = |cell: &&String| options.new_name(cell).is_some() || is_known(cell);
            let mut head = table::rows(text, separator).map_while(Result::ok).take(TITLE_ROWS + 1);
            let (line, header) = head.find(|(_, cells)| cells.iter().filter(is_known).count() >= 2)?;
            Some(Self { text, separator, at: Position::new(line, 0), header, options })
        })
    }

    /// All but the header, which concatenated tables repeat.
    pub fn rows(&self) -> impl Iterator<Item = Result<(Position, Vec<String>), Problem>> {
        table::rows(self.text, self.separator).filter_map(|row| match row {
            Ok((line, cells)) if line == u64::from(self.at.line) || cells == self.header => None,
            Ok((line, cells)) => Some(Ok((Position::new(line, 0), cells))),
            Err(error) => Some(Err(Position::new(error.line, 0).problem(error.problem))),
        })
    }

    /// The readable rows below the header.
    pub fn body(&self) -> impl Iterator<Item = (Position, Vec<String>)> {
        self.rows().map_while(Result::ok).filter(|(at, _)| at.line > self.at.line)
    }

    /// The text of titles, comments and footers. One with a later date is refused.
    pub fn remarks(&self) -> impl Iterator<Item = Result<(Position, String), Problem>> {
        let is_remark = |(at, cells): &(Position, Vec<String>)| {
            at.line < self.at.line
                || cells[0].starts_with("# ")
                || cells.iter().filter(|cell| !cell.is_empty()).count() == 1
        };
        let is_read = !self.options.ignores("titles");
        self.rows().map_while(Result::ok).take_while(move |_| is_read).filter(is_remark).map(|(at, cells)| {
            let text = cells.join(",").trim_matches(',').to_owned();
            let is_start = has_word(&text, &STARTS);
            let words = text.split([' ', ',', '(', ')']).filter(|word| !["", "of"].contains(word));
            let words: Vec<_> = words.take(100).collect();
            // Two words are a month, which a title may name in advance.
            let lengths = [1, 2, 3].into_iter().filter(|length| {
                is_start || *length != 2 && at.line < self.at.line && !text.starts_with('#')
            });
            let mut phrases = lengths.flat_map(|length| words.windows(length)).map(|it| it.join(" "));
            if phrases.any(|it| is_future(it.trim_end_matches('.')) == Some(true))
                || starts_in_later_year(&words)
            {
                return Err(refused_remark(
                    at,
                    &text,
                    "has a later date, and a file takes effect now: schedule its rows with `set --at`",
                ));
            }
            Ok((at, text))
        })
    }

    /// Of two columns with one meaning, a renamed one wins, and then that of the higher rank.
    pub fn columns<C: PartialEq>(
        &self,
        meaning: impl Fn(&str) -> Option<C>,
        rank: impl Fn(&str) -> u8,
    ) -> Result<Columns<C>, Problem> {
        let precedence = |index: usize| {
            self.options.new_name(&self.header[index]).map_or(rank(&self.header[index]), |_| u8::MAX)
        };
        let (mut read, mut unread): Columns<C> = Default::default();
        for (index, cell) in
            self.header.iter().enumerate().filter(|(_, it)| !it.is_empty() && !self.options.ignores(it))
        {
            let (new_name, wrong) =
                (self.options.new_name(cell), |problem: String| Err(self.at.problem(problem).under(cell)));
            let column = match (meaning(new_name.unwrap_or(cell)), new_name) {
                (Some(column), _) => column,
                (None, Some(ours)) => {
                    return wrong(format!("--column names {}, which is not a known column", excerpt(ours)));
                }
                (None, None) => {
                    unread.push(index);
                    continue;
                }
            };
            match read.iter_mut().find(|(_, earlier)| *earlier == column) {
                None => read.push((index, column)),
                Some((first, _)) if precedence(*first) == precedence(index) => {
                    return wrong("is a second column of that meaning: leave one out with --ignore".into());
                }
                Some((first, _)) if precedence(*first) < precedence(index) => {
                    unread.push(std::mem::replace(first, index));
                }
                Some(_) => unread.push(index),
            }
        }
        Ok((read, unread))
    }

    /// Refuses the first unread column with a cell that could change a meaning.
    pub fn check_unread(
        &self,
        unread: &[usize],
        doubt: impl Fn(&str) -> Option<Doubt>,
    ) -> Result<(), Problem> {
        let of_column = |&index: &usize| {
            [date_doubt(&self.header[index]), doubt(&self.header[index])].map(|it| Some((index, it?)))
        };
        let doubts: Vec<_> = unread.iter().flat_map(of_column).flatten().collect();
        for (at, cells) in self.body().take_while(|_| !doubts.is_empty()) {
            for (index, Doubt { matters, problem, meaning }) in &doubts {
                let Some(cell) = cells.get(*index).filter(|cell| !is_blank(cell) && matters(cell)) else {
                    continue;
                };
                let name = excerpt(&self.header[*index]);
                let read = meaning
                    .map(|ours| format!("read it with --column '{name}={ours}', or "))
                    .unwrap_or_default();
                let text = format!(
                    "\"{}\" {problem} {read}leave the column out with --ignore '{name}'",
                    excerpt(cell)
                );
                return Err(at.problem(text).under(&self.header[*index]));
            }
        }
        Ok(())
    }
}

/// `Effective 2099`, but not `from 2048 tokens`.
fn starts_in_later_year(words: &[&str]) -> bool {
    words.windows(2).enumerate().any(|(index, pair)| {
        let may_be_count = pair[0].eq_ignore_ascii_case("from")
            && words.get(index + 2).is_some_and(|next| !next.starts_with("on"));
        has_word(pair[0], &STARTS) && !may_be_count && is_future_year(pair[1].trim_end_matches(['.', ':']))
    })
}

pub fn refused_remark(at: Position, text: &str, problem: &str) -> Problem {
    at.problem(format!("\"{}\" {problem}, or give --ignore titles", excerpt(text)))
}

/// The reason not to ignore a column.
pub struct Doubt {
    /// Whether a cell confirms it.
    pub matters: fn(&str) -> bool,
    pub problem: String,
    /// The column that it may be.
    pub meaning: Option<&'static str>,
}

impl Doubt {
    pub fn near(name: &'static str, matters: fn(&str) -> bool) -> Self {
        Self {
            matters,
            problem: format!("is in an unknown column; did you mean {name}? Then"),
            meaning: Some(name),
        }
    }
}

/// A file takes effect now, and has no end.
fn date_doubt(name: &str) -> Option<Doubt> {
    let later = "is not a past date, and a file takes effect now: schedule the row with the --at of `price set` or `quota set`, or";
    let (matters, problem): (fn(&str) -> bool, _) = if has_word(name, &ENDS) {
        (|cell| is_future(cell).is_some(), "is an end, and a file's values stay until they are changed:")
    } else if ["effective", "effective_from", "effective_date", "valid_from"].contains(&&*heading(name)) {
        (|cell| is_future(cell) != Some(false), later)
    } else if has_word(name, &STARTS) || ["date", "as_of", "month"].contains(&&*heading(name)) {
        (|cell| is_future(cell) == Some(true), later)
    } else {
        return None;
    };
    Some(Doubt { matters, problem: problem.to_owned(), meaning: None })
}

/// Also within `camelCase`.
pub fn has_word(text: &str, words: &[&str]) -> bool {
    let parts =
        text.as_bytes().chunk_by(|one, next| !(one.is_ascii_lowercase() && next.is_ascii_uppercase()));
    let mut found = parts.flat_map(|part| part.split(|byte| !byte.is_ascii_alphanumeric()));
    found.any(|word| words.iter().any(|wanted| wanted.as_bytes().eq_ignore_ascii_case(word)))
}

pub fn is_blank(cell: &str) -> bool {
    BLANKS.iter().any(|blank| blank.eq_ignore_ascii_case(cell))
}

pub fn is_amount(cell: &str) -> bool {
    cell.trim_start_matches(['$', '€', '£', '.', ' ']).starts_with(|c: char| c.is_ascii_digit())
}

/// Whether a cell is the label of a row of sums: `Total`, `Grand total:`.
pub fn is_total(cell: &str) -> bool {
    TOTALS.iter().any(|total| total.eq_ignore_ascii_case(cell.trim_end_matches(':')))
}

pub fn check_text(text: &str) -> Result<(), Problem> {
    if text.trim().is_empty() {
        return Err(super::problem::nothing_in_it());
    }
    if let Some(Err(error)) = table::rows(text, b',').next() {
        return Err(Position::new(error.line, 0).problem(error.problem));
    }
    super::syntax::pasted(text).map_or(Ok(()), Err)?;
    let head = |separator| table::rows(text, separator).map_while(Result::ok).take(TITLE_ROWS + 1);
    separators(text).into_iter().flat_map(head).find(|(_, cells)| cells.len() > COLUMNS).map_or(
        Ok(()),
        |(line, _)| {
            Err(Position::new(line, 0)
                .problem(format!("the row has more columns than the limit of {COLUMNS}")))
        },
    )
}
