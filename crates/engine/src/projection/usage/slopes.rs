//! Delta coalescing: merges consecutive changes of an account that have the same log time and the same sign.
//!
//! The result is the same as without merging. No time passes between the changes, so the average is unaffected, and the
//! amount moves in one direction, so its peak is at the start or the end. A root scope, which changes with each of the
//! thousands of events in a log entry, then needs one backlog note.

use rust_decimal::Decimal;

use crate::projection::{Account, place_among};

/// Of so many accounts at most; each has one place.
const PLACES: usize = if cfg!(test) { 4 } else { 256 };

/// What is taken, and by how much that changed.
type Note = (Decimal, Decimal);

/// The last changes of some accounts, all of one time.
#[derive(Debug, Default)]
pub(super) struct Slopes {
    places: Vec<Option<(Account, Note)>>,
    /// Those that are taken.
    taken: Vec<usize>,
}

impl Slopes {
    /// Adds the next change of an account. What cannot go on is given to `note`, that of each account in its order; so is
    /// a first one unless more are `expected`.
    #[inline(always)]
    pub(super) fn add(
        &mut self,
        account: Account,
        (taken, change): Note,
        expected: bool,
        mut note: impl FnMut(Account, Note),
    ) {
        self.places.resize(PLACES, None);
        let place = place_among(PLACES, account);
        match &mut self.places[place] {
            Some((of, (last, sum))) if *of == account && go_the_same_way(*sum, change) => {
                (*last, *sum) = (taken, sum.saturating_add(change));
            }
            Some(slope) if slope.0 == account || expected => {
                let (of, ended) = std::mem::replace(slope, (account, (taken, change)));
                note(of, ended);
            }
            free @ None if expected => {
                *free = Some((account, (taken, change)));
                self.taken.push(place);
            }
            _ => note(account, (taken, change)),
        }
    }

    /// Gives all to `note`.
    pub(super) fn end(&mut self, mut note: impl FnMut(Account, Note)) {
        let slopes = self.taken.drain(..).filter_map(|place| self.places[place].take());
        slopes.for_each(|(account, ended)| note(account, ended));
    }
}

#[inline]
fn go_the_same_way(one: Decimal, other: Decimal) -> bool {
    !one.is_zero() && !other.is_zero() && one.is_sign_negative() == other.is_sign_negative()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::projection::backlog::Tally as _;
    use crate::projection::usage::Minutes;

    #[test]
    fn a_thousand_steps_up_and_some_down_are_two_notes() {
        let (mut slopes, mut notes) = (Slopes::default(), Vec::new());
        let steps = (1..=1_000).map(|taken| (taken, 1)).chain([(990, -10), (900, -90)]);
        for (taken, change) in steps {
            slopes.add((7, 0), (taken.into(), change.into()), true, |_, note| notes.push(note));
        }
        slopes.end(|_, note| notes.push(note));
        assert_eq!(notes, [(1_000.into(), 1_000.into()), (900.into(), (-100).into())]);
    }

    proptest! {
        #[test]
        fn usage_is_what_it_would_be_with_a_note_for_each_change(
            times in vec(vec((0..6u32, -3..4i64, any::<bool>()), 0..30), 1..5),
        ) {
            let (mut slopes, mut taken) = (Slopes::default(), [Decimal::from(500); 6]);
            let [mut each, mut summed] = <[BTreeMap<Account, Minutes>; 2]>::default();
            for (at, changes) in (0..).step_by(25_000).zip(times) {
                let mut note = |account, note| summed.entry(account).or_default().add(at, note);
                for (scope, change, expected) in changes {
                    let (taken, change) = (&mut taken[scope as usize], Decimal::new(5 * change, 1));
                    *taken += change;
                    each.entry((scope, 0)).or_default().add(at, (*taken, change));
                    slopes.add((scope, 0), (*taken, change), expected, &mut note);
                }
                slopes.end(note);
            }
            let periods = |all: BTreeMap<Account, Minutes>| -> Vec<_> {
                all.into_values().map(|minutes| minutes.after(None).map(|(_, open, over)| (open, over))).collect()
            };
            prop_assert_eq!(periods(summed), periods(each));
        }
    }
}
