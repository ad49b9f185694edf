//! The comparison, without a node.

use quorate_ledger::{Name, Path};

use super::compare::{Amounts, Entry, LiveHold, Skip, Step, base_key, compare};

/// From words like `cpu=4 ram=8`.
fn amounts(text: &str) -> Amounts {
    let mut amounts = Amounts::default();
    for (name, amount) in text.split(' ').filter_map(|word| word.split_once('=')) {
        amounts.add(&(Path::parse("a").unwrap(), Name::parse(name).unwrap()), amount.parse().unwrap());
    }
    amounts
}

fn entry(holds: &[&str], item: &str) -> Entry {
    let holds =
        (1..).zip(holds).map(|(id, text)| LiveHold { id, capacity: amounts(text), ..LiveHold::default() });
    Entry {
        item: (!item.is_empty()).then(Box::default),
        wanted: amounts(item),
        holds: holds.collect(),
        ..Entry::default()
    }
}

fn mass_release(entries: Vec<Entry>) -> String {
    compare(('a'..).map(String::from).zip(entries).collect(), Default::default()).1.mass_release
}

#[test]
fn only_a_numbered_suffix_is_taken_off_a_key() {
    assert_eq!(base_key("vm#r12", false), "vm");
    for key in ["vm", "vm#r", "vm#rx", "vm#1", "#r1"] {
        assert_eq!(base_key(key, false), key);
    }
}

#[test]
fn a_surplus_is_taken_from_the_last_holds() {
    let steps = entry(&["cpu=4", "cpu=2 ram=1", "cpu=1"], "cpu=5").steps();
    assert_eq!(steps, [Step::Shrink(2, amounts("cpu=1 ram=0")), Step::Release(3, amounts("cpu=1"))]);
}

#[test]
fn a_hold_grows_in_place_unless_it_lacks_a_line() {
    let steps = entry(&["cpu=4 ram=8"], "cpu=6 ram=2").steps();
    assert_eq!(steps, [Step::Shrink(1, amounts("ram=2")), Step::Grow(1, amounts("cpu=6"), amounts("cpu=2"))]);
    assert_eq!(entry(&["cpu=4"], "cpu=4.0 ram=2").steps(), [Step::Reserve(amounts("ram=2"))]);
}

#[test]
fn more_than_half_by_count_or_by_amount_is_a_mass_release() {
    let (kept, leaked) = (|| entry(&["cpu=4"], "cpu=4"), |held: &str| entry(&[held], ""));
    assert_eq!(mass_release(vec![kept(), leaked("cpu=4")]), "");
    assert!(mass_release(vec![kept(), leaked("cpu=1"), leaked("cpu=1")]).ends_with("2 of 3 holds"));
    assert!(mass_release(vec![kept(), kept(), leaked("cpu=9")]).ends_with("9 of 17 cpu"));
    assert!(mass_release(vec![entry(&["cpu=4"], "cpu=1")]).ends_with("3 of 4 cpu"));
}

#[test]
fn newer_holds_count_against_a_mass_release_only_if_they_are_listed() {
    let with = |item: &str| {
        mass_release(vec![
            entry(&["cpu=1"], ""),
            Entry { skip: Some(Skip::Newer), ..entry(&["cpu=9"], item) },
        ])
    };
    assert!(with("").ends_with("1 of 1 holds"));
    assert_eq!(with("cpu=9"), "");
}
