//! Values that look like a pattern or a list, where they are compared literally.

use crate::problem::excerpt;

const WILDCARDS: [&str; 6] = ["*", "?", "^", "|", ".+", "[0-9"];
const SEPARATORS: [&str; 4] = [",", ";", " / ", " or "];

/// Objects to a label that would match only requests with this very text.
pub fn check_label(key: &str, value: &str) -> Result<(), String> {
    let kind = match value {
        _ if WILDCARDS.iter().any(|wildcard| value.contains(wildcard)) => "pattern",
        _ if SEPARATORS.iter().any(|separator| value.contains(separator)) => "list",
        _ => return Ok(()),
    };
    Err(format!("{}={} looks like a {kind}, but matches only that very text", excerpt(key), excerpt(value)))
}

/// Names of people and companies have commas, so only a `*` is a doubt.
pub fn check_path(path: &str) -> Result<(), String> {
    match path.contains('*') {
        true => Err(format!("{} looks like a pattern, but is the one scope of that name", excerpt(path))),
        false => Ok(()),
    }
}
