//! Errors for commands that have no outcome. A command that was attempted may still take effect, so its caller is
//! never told that it did not.

use quorate_ledger::outcome::Verdict;
use quorate_ledger::{Outcome, Rejection};

use crate::{Error, ErrorKind};

/// What a request is answered of which an earlier attempt had no answer. That its id is too old or too new at this
/// attempt does not say that nothing was done, or will be.
pub(super) fn after_an_attempt(result: Result<Outcome, Error>) -> Result<Outcome, Error> {
    let problem_of_id = |verdict: &Verdict| match verdict.as_ref().err().map(|rejection| &**rejection)? {
        Rejection::RequestIdExpired { .. } => Some("its request id has expired"),
        Rejection::Malformed(malformed) if malformed.field == "request_id" => {
            Some("its request id is ahead of the ledger")
        }
        _ => None,
    };
    let outcome = result.map_err(Error::after_an_attempt)?;
    match problem_of_id(&outcome.verdict) {
        Some(problem) => Err(Error::unavailable(problem).after_an_attempt()),
        None => Ok(outcome),
    }
}

/// What so many commands are answered that have no outcome, for what kept the first of them from having one. Those
/// that were tried may take effect; the others never will.
pub(super) fn errors_for_undecided(
    error: &Error,
    tried: usize,
    commands: usize,
) -> impl Iterator<Item = Result<Outcome, Error>> + use<> {
    let of_tried = match error.kind {
        ErrorKind::Unavailable => error.clone(),
        _ => error.clone().after_an_attempt(),
    };
    let of_others = match error.kind {
        ErrorKind::Unavailable if tried > 0 => {
            Error::new(ErrorKind::Untried, "it was not tried: what became of those before it is unknown")
        }
        ErrorKind::Unavailable => Error::new(ErrorKind::Untried, format!("it was not tried: {error}")),
        _ => error.clone(),
    };
    (0..commands)
        .map(move |position| Err(if position < tried { of_tried.clone() } else { of_others.clone() }))
}

#[cfg(test)]
mod tests {
    use quorate_ledger::{Grant, Granted};

    use super::*;

    #[test]
    fn only_what_was_tried_is_of_unknown_outcome() {
        use ErrorKind::{Overloaded, Unavailable, Untried};
        for (kind, tried, told) in [
            (Unavailable, 2, [Unavailable, Unavailable, Untried]),
            (Unavailable, 0, [Untried; 3]),
            (Overloaded, 1, [Unavailable, Overloaded, Overloaded]),
            (Untried, 0, [Untried; 3]),
        ] {
            let error = Error::new(kind, "something is in the way");
            let kinds = errors_for_undecided(&error, tried, 3)
                .map(|result| result.expect_err("it has no outcome").kind);
            assert_eq!(kinds.collect::<Vec<_>>(), told, "{kind:?}, {tried} tried");
        }
    }

    #[test]
    fn after_an_attempt_without_an_answer_no_refusal_says_that_nothing_was_done() {
        let decided = |verdict| Ok(Outcome { revision: 7, replayed: false, verdict });
        let expired = Rejection::RequestIdExpired { oldest_accepted_ms: 1 };
        let no_room = Error::new(ErrorKind::NoRoom { node: 1, free_bytes: 0 }, "no room");
        let ahead = Rejection::Malformed(quorate_ledger::Malformed::new("request_id", "is ahead"));
        for refused in [decided(Err(Box::new(expired))), decided(Err(Box::new(ahead))), Err(no_room)] {
            let told = after_an_attempt(refused).expect_err("nobody knows");
            assert_eq!(told.kind, ErrorKind::Unavailable);
            assert!(told.problem.contains("is unknown"), "{told}");
        }
        for known in [Ok(Grant::plain(Granted::Done)), Err(Box::new(Rejection::UnknownHold(3)))] {
            assert_eq!(after_an_attempt(decided(known.clone())), decided(known));
        }
    }
}
