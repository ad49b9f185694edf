//! The number of times that a request fits. Knows nothing of the ledger.

use rust_decimal::Decimal;

const MAX_COUNT: u32 = 1_000_000;

/// The probes that follow estimates, before the search falls back on bisection.
const GUIDED_PROBES: u32 = 5;

#[derive(Default)]
pub(super) struct Count {
    pub(super) times: u32,
    pub(super) is_lower_bound: bool,
}

impl Count {
    pub(super) fn of(times: u32) -> Self {
        Self { times, is_lower_bound: times == MAX_COUNT }
    }
}

/// The outcome of trying a multiple.
pub(super) enum Probe {
    Fits,
    TooMany { estimate: u32 },
}

/// The whole times that `amount` goes into `room`, from 0 to [`MAX_COUNT`].
pub(super) fn quotient(room: Decimal, amount: Decimal) -> u32 {
    let room = room.max(Decimal::ZERO);
    // Without the remainder, since a division rounds its last digit up.
    let whole = room.checked_rem(amount).and_then(|rest| (room - rest).checked_div(amount));
    whole.and_then(|whole| u32::try_from(whole).ok()).map_or(MAX_COUNT, |whole| whole.min(MAX_COUNT))
}

/// The largest multiple up to `most` that fits, given that 1 does. Each probe takes one from `budget`.
pub(super) fn search(most: u32, budget: &mut usize, probe: &dyn Fn(u32) -> Probe) -> Count {
    let (mut fitting, mut too_many, mut guess, mut probes) = (1, most + 1, most, 0);
    while fitting + 1 < too_many {
        if *budget == 0 {
            return Count { times: fitting, is_lower_bound: true };
        }
        *budget -= 1;
        let times = match probes < GUIDED_PROBES {
            true => guess.clamp(fitting + 1, too_many - 1),
            false => u32::midpoint(fitting, too_many),
        };
        probes += 1;
        match probe(times) {
            Probe::Fits => fitting = times,
            Probe::TooMany { estimate } => (too_many, guess) = (times, estimate),
        }
    }
    Count::of(fitting)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The count, whether it is a lower bound, and the probes taken.
    fn searched(truth: u32, estimate: u32, budget: usize) -> (u32, bool, usize) {
        let mut left = budget;
        let probe = |times: u32| if times <= truth { Probe::Fits } else { Probe::TooMany { estimate } };
        let count = search(MAX_COUNT, &mut left, &probe);
        (count.times, count.is_lower_bound, budget - left)
    }

    #[test]
    fn a_right_estimate_is_confirmed_in_three_probes() {
        assert_eq!(searched(417, 417, 100), (417, false, 3));
    }

    #[test]
    fn a_wrong_estimate_costs_probes_but_not_exactness() {
        for truth in [1, 2, 417, MAX_COUNT - 1] {
            for estimate in [0, truth - 1, truth + 1, MAX_COUNT] {
                let (times, is_lower_bound, _) = searched(truth, estimate, 25);
                assert_eq!((times, is_lower_bound), (truth, false), "estimate {estimate}");
            }
        }
    }

    #[test]
    fn a_search_that_stops_early_says_so_and_never_overstates() {
        assert_eq!(searched(417, 400, 0), (1, true, 0));
        assert_eq!(searched(417, 400, 2), (400, true, 2));
        assert_eq!(searched(u32::MAX, 0, 9), (MAX_COUNT, true, 1));
    }

    #[test]
    fn a_quotient_is_rounded_down_and_bounded() {
        for (room, amount, times) in [
            ("10", "2.5", 4),
            ("9.99", "2.5", 3),
            ("-1", "1", 0),
            ("26999999999.999999999999999999", "3000000000", 8),
            ("1000000000000000000", "0.000000000000000001", MAX_COUNT),
            ("1", "0", MAX_COUNT),
        ] {
            assert_eq!(quotient(room.parse().unwrap(), amount.parse().unwrap()), times, "{room} / {amount}");
        }
    }
}
