use std::sync::Arc;

use quorate_base::values::kubernetes::quantity;
use quorate_client::{ClientError, v1};

use super::inventory::{Item, shards};
use crate::admission::validate::answer_failure;
use crate::api::cache::{Cache, View};
use crate::common::error::Error;
use crate::ledger::plan::{Desired, Step, next_step};
use crate::model::kind::Kind;
use crate::model::object::{Object, Reference};
use crate::model::usage::Amounts;

/// From `NAME=QUANTITY …`.
fn amounts(text: &str) -> Amounts {
    let pairs = text.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, amount)| (name.to_owned(), quantity(amount).unwrap())).collect()
}

/// Holds are scope, held and used, and are numbered from 1. The object is in `acme`.
fn step(desired: &str, holds: &[(&str, u32, u32)]) -> Option<Step> {
    let holds = holds.iter().zip(1..).map(|(&(scope, held, used), hold_id)| {
        let state = if held > 0 { v1::HoldState::Held } else { v1::HoldState::Committed };
        let line = v1::HoldLine {
            scope: scope.to_owned(),
            resource: "vcpus".to_owned(),
            held: held.to_string(),
            used: used.to_string(),
        };
        v1::Hold { hold_id, state: state.into(), lines: vec![line], ..Default::default() }
    });
    next_step(
        &Desired { scope: "acme".to_owned(), amounts: amounts(desired), defer_cost: false },
        &holds.collect::<Vec<_>>(),
    )
    .unwrap()
}

#[test]
fn only_the_growth_that_was_stored_is_committed() {
    let holds = [("acme", 0, 1), ("acme", 5, 0), ("acme", 2, 0)];
    assert_eq!(step("vcpus=1", &holds), None);
    assert_eq!(step("vcpus=3", &holds), Some(Step::Commit(3)));
    assert_eq!(step("vcpus=3", &holds[..1]), Some(Step::Force(amounts("vcpus=2"))));
    assert_eq!(step("", &holds[1..]), None);
}

#[test]
fn a_surplus_is_given_back_from_the_newest_hold() {
    let holds = [("acme", 0, 2), ("acme", 0, 2)];
    let line =
        v1::HoldAmount { scope: "acme".to_owned(), resource: "vcpus".to_owned(), amount: "1".to_owned() };
    assert_eq!(step("vcpus=3", &holds), Some(Step::Shrink(2, vec![line])));
    assert_eq!(step("vcpus=2", &holds), Some(Step::Release(2)));
}

#[test]
fn a_remapped_object_is_counted_in_its_new_scope_before_it_leaves_the_old() {
    assert_eq!(step("vcpus=2", &[("old", 0, 2)]), Some(Step::Force(amounts("vcpus=2"))));
    assert_eq!(step("vcpus=2", &[("old", 0, 2), ("acme", 0, 2)]), Some(Step::Release(1)));
}

#[test]
fn a_list_replaces_only_its_own_kind() {
    let cache = Cache::default();
    cache.update(&Kind::Pod, &Object::default(), false);
    cache.update(&Kind::Claim, &Object::default(), false);
    cache.replace(&Kind::Pod, View::default());
    let kinds: Vec<_> = cache.snapshot().objects.keys().map(|object| object.kind.clone()).collect();
    assert_eq!(kinds, [Kind::Claim]);
    assert_eq!(cache.listed_at(&Kind::Claim), None);
}

#[test]
fn only_a_large_inventory_is_sharded() {
    let object = Arc::new(Reference::new(&Kind::Pod, &Object::default()));
    let items: Vec<_> = (0..200_000).map(|_| Item { object: Arc::clone(&object), desired: None }).collect();
    assert_eq!(shards(&items[..0]), [""]);
    assert_eq!(shards(&items[..50_000]).concat(), "0123456789abcdef");
    assert_eq!(shards(&items).len(), 256);
}

#[test]
fn only_an_outage_fails_open() {
    let silence = Error::Ledger(ClientError::Unavailable { last: String::new() });
    assert_eq!(answer_failure(&silence, true, true).1["allowed"], true);
    assert_eq!(answer_failure(&silence, true, false).1["status"]["code"], 503);
    assert_eq!(answer_failure(&silence, false, true).1["status"]["code"], 429);
    let refusal = ClientError::Rejected { status: tonic::Status::unauthenticated(""), rejection: None };
    assert_eq!(answer_failure(&refusal.into(), true, true).1["status"]["code"], 403);
}
