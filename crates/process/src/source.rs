//! The text of a configuration file: reading it, and finding places in it.

use std::fs::File;
use std::io;
use std::path::Path;

use quorate_base::text_file;
use toml::de::DeTable;

const MOST_MIB: u64 = 1;

pub fn read(path: &Path) -> io::Result<String> {
    text_file::read(File::open(path)?, MOST_MIB)
}

/// The parser's message, and the key that a misspelled one most likely means.
pub fn explain(error: &toml::de::Error) -> String {
    // serde says: unknown field `x`, expected one of `a`, `b`
    let mut names = error.message().split('`').skip(1).step_by(2);
    let written = names.next().filter(|_| error.message().starts_with("unknown "));
    match written.and_then(|written| text_file::closest(written, names)) {
        Some(name) => format!("{error}did you mean `{name}`?"),
        None => error.to_string(),
    }
}

/// The line of a key such as `members[0].peer_address`, if the file has it.
pub fn line(text: &str, key: &str) -> Option<usize> {
    let table = DeTable::parse(text).ok()?;
    let mut steps = key.split(['.', '[', ']']).filter(|step| !step.is_empty());
    let mut value = table.get_ref().get(steps.next()?)?;
    for step in steps {
        value = match step.parse::<usize>() {
            Ok(index) => value.get_ref().get(index)?,
            Err(_) => value.get_ref().get(step)?,
        };
    }
    Some(text.get(..value.span().start)?.split('\n').count())
}
