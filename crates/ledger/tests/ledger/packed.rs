//! The size and the format of a gateway user's lots and open month.

use quorate_ledger::State;
use quorate_ledger::money::{BookRow, OpenMonth, PackedLots};
use quorate_ledger::state::Row;
use quorate_ledger::value::version::NEWEST;

use super::driver::{Ledger, MINUTE_MS};

const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

/// Each user has called each model.
fn gateway(users: usize, models: usize) -> Ledger {
    let mut ledger = Ledger::at(15);
    ledger.grant("quota acme api_calls unlimited");
    ledger.grant("invoice enable acme each_child");
    for model in 0..models {
        ledger.grant(&format!("price api_calls 0.00{model}5 label.model=m{model}"));
    }
    for user in 0..users {
        ledger.grant(&format!("scope acme/{user}"));
        ledger.grant(&format!("quota acme/{user} cost_usd 300 period=month caps=200/day"));
        for model in 0..models {
            ledger.grant(&format!("consume acme/{user}@api_calls=1234 label.model=m{model}"));
        }
    }
    ledger
}

/// With an allowance, a credit, a debt and a refund.
fn varied_rows() -> Vec<BookRow> {
    let mut ledger = gateway(1, 2);
    for line in [
        "quota acme/0 cost_usd 3 period=month",
        "credit acme/0 cost_usd gift 1",
        "consume acme/0@api_calls=2000 label.model=m1 force",
        "refund acme/0@api_calls=4 label.model=m0",
    ] {
        ledger.grant(line);
    }
    ledger.state.rows().filter_map(|row| if let Row::Book(it) = row { Some(*it) } else { None }).collect()
}

fn packed(row: &BookRow) -> Option<&[u8]> {
    match row {
        BookRow::Lots(_, lots) => Some(lots.as_bytes()),
        BookRow::Month(_, month) => Some(month.lines()),
        _ => None,
    }
}

#[test]
fn a_user_of_twenty_models_takes_little_memory() {
    let [few, many] = [10, 60].map(|users| {
        let ledger = gateway(users, 20);
        let rows = ledger.state.rows().filter(|row| !matches!(row, Row::Request(..)));
        let (rows, mut loaded): (Vec<_>, _) = (rows.collect(), None);
        allocation_counter::measure(|| loaded = State::from_rows(rows.clone()).ok()).bytes_current
    });
    assert!((1_000..3_500).contains(&((many - few) / 50)), "{few} and {many} bytes");
}

/// One user, who has called on each of so many days under a daily cap.
fn aged_user(version: u32, days: usize) -> Ledger {
    let mut ledger = gateway(1, 1);
    ledger.grant(&format!("upgrade {version}"));
    for _ in 0..days {
        ledger.now += DAY_MS;
        ledger.grant("consume acme/0@api_calls=1000 label.model=m0");
    }
    ledger
}

#[test]
fn a_daily_cap_adds_a_lot_for_each_month_and_not_for_each_day() {
    let bytes = |version, days| {
        let rows: Vec<_> = aged_user(version, days).state.rows().collect();
        let books = rows.iter().filter_map(|row| if let Row::Book(it) = row { Some(&**it) } else { None });
        books
            .filter(|row| matches!(row, BookRow::Lots(..)))
            .filter_map(packed)
            .map(<[u8]>::len)
            .sum::<usize>()
    };
    let first_day = bytes(NEWEST, 0);
    let lots = [bytes(NEWEST, 25), bytes(NEWEST, 45), bytes(16, 45)].map(|bytes| bytes / first_day);
    assert!(lots[0] <= 2 && lots[1] <= 3 && lots[2] > 20, "{lots:?}");
}

#[test]
fn a_refund_from_joined_lots_frees_the_month_and_only_its_own_day() {
    let mut ledger = aged_user(NEWEST, 10);
    ledger.grant("quota acme/0 cost_usd 6.117 period=month caps=1/day");
    let fits = |ledger: &mut Ledger, amount| {
        ledger.ask(&format!("consume acme/0@cost_usd={amount}")).verdict.is_ok()
    };
    // The month has used 5.617, and today 0.5.
    ledger.grant("refund acme/0@api_calls=4000 spent=5d_ago");
    assert!(!fits(&mut ledger, "0.51") && fits(&mut ledger, "0.5"));
    for _ in 0..2 {
        ledger.now += DAY_MS;
        assert!(fits(&mut ledger, "1"));
    }
    ledger.now += DAY_MS;
    assert!(!fits(&mut ledger, "0.01"));
}

#[test]
fn the_refund_of_an_earlier_day_takes_nothing_from_the_correction_of_a_hold() {
    let mut ledger = aged_user(NEWEST, 0);
    ledger.now += DAY_MS;
    let hold = ledger.grant("reserve acme/0@api_calls=1000 label.model=m0 commit");
    ledger.now += DAY_MS;
    ledger.grant("consume acme/0@api_calls=1000 label.model=m0");
    ledger.grant("refund acme/0@api_calls=1234 spent=2d_ago");
    ledger.grant(&format!("resize {hold} acme/0@api_calls=200"));
    ledger.grant("quota acme/0 cost_usd 0.7 period=month");
    ledger.grant("consume acme/0@cost_usd=0.1");
}

#[test]
fn a_refund_frees_a_cap_that_was_removed_and_set_again() {
    let mut ledger = aged_user(NEWEST, 0);
    ledger.now += DAY_MS;
    let charge = ledger.grant("consume acme/0@api_calls=400000 label.model=m0");
    ledger.grant("quota acme/0 cost_usd 300 period=month");
    ledger.grant("consume acme/0@api_calls=1000 label.model=m0");
    ledger.grant("quota acme/0 cost_usd 300 period=month caps=200/day");
    assert!(ledger.ask("consume acme/0@cost_usd=1").verdict.is_err());
    ledger.grant(&format!("refund charge={charge}"));
    ledger.grant("consume acme/0@cost_usd=200");
}

#[test]
fn a_refund_by_time_finds_a_single_spend_within_the_joined_lot_of_another_model() {
    let mut ledger = aged_user(NEWEST, 0);
    ledger.grant("price api_calls 0.002 label.model=rare");
    for day in 1..=10 {
        ledger.now += DAY_MS;
        ledger.grant("consume acme/0@api_calls=1000 label.model=m0");
        if day == 5 {
            ledger.grant("consume acme/0@api_calls=100 label.model=rare");
        }
    }
    ledger.grant("refund acme/0@api_calls=100 spent=5d_ago");
    assert!(ledger.ask("refund acme/0@api_calls=1 label.model=rare").verdict.is_err());
}

#[test]
fn the_quotas_of_one_tier_share_their_terms() {
    let state = gateway(2, 0).state;
    let quotas = state.rows().filter_map(|row| if let Row::Account(_, it) = row { it.quota } else { None });
    let quotas: Vec<_> = quotas.filter(|quota| quota.policy.has_terms()).collect();
    assert!(std::ptr::eq(quotas[0].policy.terms(), quotas[1].policy.terms()));
}

#[test]
fn the_format_is_stable() {
    let rows = varied_rows();
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
    let lines: Vec<_> = rows.iter().filter_map(packed).map(hex).collect();
    assert_eq!(
        lines,
        std::fs::read_to_string("tests/ledger/packed.hex").unwrap().lines().collect::<Vec<_>>()
    );
}

#[test]
fn cut_bytes_are_refused_and_damaged_ones_cause_no_panic() {
    for row in varied_rows() {
        let Some(bytes) = packed(&row) else { continue };
        let parses = |bytes: &[u8]| match &row {
            BookRow::Lots(place, _) => PackedLots::parse(*place, bytes).is_some(),
            BookRow::Month(_, it) => OpenMonth::parse(it.window, it.credits, it.discounts, bytes).is_some(),
            _ => unreachable!(),
        };
        assert!(parses(bytes));
        for at in 0..bytes.len() {
            assert!(!parses(&bytes[..at]), "cut at {at}");
            (0..=255).for_each(|byte| _ = parses(&[&bytes[..at], &[byte], &bytes[at + 1..]].concat()));
        }
    }
}
