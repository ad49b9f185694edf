//! The error of a value or a command that is not well-formed.

/// Bad input: which field, and what is wrong with it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field} {problem}")]
pub struct Malformed {
    /// As in the protocol: "lines[1].amount".
    pub field: String,
    /// Reads after the field.
    pub problem: String,
}

impl Malformed {
    /// A problem of a field. Both may repeat what a client said, which may be long: they are cut to
    /// what fits into an answer.
    pub fn new(field: impl Into<String>, problem: impl ToString) -> Self {
        Self { field: cut(field.into(), MOST_OF_FIELD), problem: cut(problem.to_string(), MOST_OF_PROBLEM) }
    }
}

/// Most characters of the name of a field that is at fault.
const MOST_OF_FIELD: usize = 100;

/// Most characters of what is wrong with it.
const MOST_OF_PROBLEM: usize = 500;

fn cut(mut text: String, most: usize) -> String {
    if let Some((end, _)) = text.char_indices().nth(most)
        && let Some((last, _)) = text[..end].char_indices().next_back()
    {
        text.truncate(last);
        text.push('…');
    }
    text
}

/// Rows that do not make a state.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the rows do not make a state: {0}")]
pub struct BadRows(pub(crate) String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_client_said_is_repeated_in_part_when_it_is_long() {
        let long = "ä".repeat(100_000);
        let malformed = Malformed::new(format!("labels[{long}]"), format!("names {long}"));
        assert_eq!(malformed.field.chars().count(), MOST_OF_FIELD);
        assert_eq!(malformed.problem.chars().count(), MOST_OF_PROBLEM);
        assert!(malformed.field.starts_with("labels[ä") && malformed.field.ends_with("ä…"));
        let again = Malformed::new(malformed.field.clone(), malformed.problem.clone());
        assert_eq!(again, malformed);
        let short = Malformed::new("a".repeat(MOST_OF_FIELD), "is long");
        assert_eq!(short.field.len(), MOST_OF_FIELD);
    }
}
