//! Plain wording for the sentences that the ledger stores. Events must verify, so those sentences cannot change, and
//! are reworded when they are shown.

/// A stored phrase and its replacement, applied in this order. No replacement contains a stored phrase, because a
/// client rewords the text of a node again.
const PHRASES: &[(&str, &str)] = &[
    ("is no permission; there are:", "is not a permission; use one of:"),
    ("is no principal:", "is not a principal:"),
    ("is no sibling of", "is not a sibling of"),
    ("is no lease:", "is not a lease:"),
    ("is no customer;", "is not a customer;"),
    ("which is no budget", "which is not a budget"),
    ("which is no time zone", "which is not a time zone"),
    (" is there already", " already exists"),
    (" is invoiced already", " is already invoiced"),
    ("is shipped, and", "is built in, and"),
    ("is past: ", "is in the past: "),
    (" is past, and", " is in the past, and"),
    (", which is the most at once", ", which is the maximum for one command"),
    (", which is the most", ", which is the maximum"),
    (" a second time", " twice"),
    (" does not go with ", " cannot be combined with "),
    (" do not go with ", " cannot be combined with "),
    (" is for a period, and there is none", " needs a period"),
    (" is for a rate, and there is none", " needs a rate"),
    (" is for a soft limit, and there is none", " needs a soft limit"),
    (" is for a burst, and there is none", " needs a burst"),
    (" is for a guarantee, and there is none", " needs a guarantee"),
    (" is for a limit of its own, not for INHERIT", " needs a numeric limit"),
    (" is for a limit that is an amount", " needs a numeric limit"),
    (" is for the root of a tree, and ", " can be set only on a root scope, and "),
    (" is for a", " applies only to a"),
    (" is for capacities", " applies only to capacities"),
    (" is for budgets", " applies only to budgets"),
    (" is for holds", " applies only to holds"),
    (" is for the overdraft", " applies only to the overdraft"),
    (" is for reservations", " applies only to reservations"),
    ("is zero; it must be more", "must be greater than zero"),
    ("is negative; it must be more than zero", "must be greater than zero"),
    ("decimals, the resource allows", "decimals, but the resource allows"),
    ("has 1 decimals", "has 1 decimal"),
    (" names nothing", " is empty"),
    ("is missing, and so is everything else that could be changed", "and all other changes are missing"),
    ("; one that has ended is forgotten", ", or it has ended"),
    (
        "last administrator at the top; make another first",
        "last cluster-wide administrator; add another first",
    ),
    (" at the top (/)", " at / (the whole cluster)"),
    ("has waiters: release them", "has queued requests: release them"),
    ("it has waiters; release them", "it has queued requests; release them"),
    (" waiters; release some", " queued requests; release some"),
    ("are earmarked for a waiter", "are kept for a queued request"),
    (
        "borrowers have the room until their notice ends",
        "borrowers keep this capacity until their notice ends",
    ),
    ("a booking is firm,", "a booking cannot be preempted,"),
    ("firm holds", "non-preemptible holds"),
    ("has its notice, so its run time", "is being preempted, so its time limit"),
    ("what lies below ", "the sum of the limits below "),
    ("or raise that bound first", "or raise the limit or guarantee above it first"),
    ("names the request that helps", "shows which limit to raise"),
    (" cannot be passed on", " cannot be transferred"),
    ("has a level that has ", "has a level with "),
    ("has itself spent", "has spent only"),
    ("where its maker has it", "where its creator has it"),
];

/// A stored sentence, or the predicate of one, in plain words.
pub(crate) fn reworded(text: &str) -> String {
    let plain = |part: &str| {
        PHRASES.iter().fold(part.to_owned(), |part, (stored, plain)| part.replace(stored, plain))
    };
    // The space lets a phrase match whole words at the start too. Every second part is the user's text, in quotes.
    let spaced = format!(" {text}");
    let parts = spaced
        .split('"')
        .enumerate()
        .map(|(at, part)| if at % 2 == 0 { plain(part) } else { part.to_owned() });
    parts.collect::<Vec<_>>().join("\"").split_off(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_sentence_is_shown_in_plain_words() {
        for (stored, shown) in [
            ("the API key ci is there already", "the API key ci already exists"),
            ("is for a burst, and there is none", "needs a burst"),
            ("is for a preemptible hold", "applies only to a preemptible hold"),
            (
                "acme has 64 rules, which is the most at one scope",
                "acme has 64 rules, which is the maximum at one scope",
            ),
            ("is \"x is for all\", not a period", "is \"x is for all\", not a period"),
            ("hold 7 is preempted, and cannot grow", "hold 7 is preempted, and cannot grow"),
        ] {
            assert_eq!(reworded(stored), shown);
        }
    }

    #[test]
    fn rewording_twice_changes_nothing_more() {
        for (stored, _) in PHRASES {
            let once = reworded(&format!("acme{stored}"));
            assert_eq!(reworded(&once), once);
        }
    }
}
