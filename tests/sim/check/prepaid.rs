//! S4, of money: a payment, a call and a refund each count once, no hold is granted beyond the credits or a cap, a
//! lease lies in one window and is spent in full if it expires, and the invoice sums to the counter.

use std::collections::{BTreeMap, BTreeSet};

use quorate::client::v1::Event;
use quorate::client::v1::event::Body;

use super::Verdict;
use crate::gateway::{CAP, COST, GATEWAY, MODEL_CAP, WINDOW_MS};

pub fn check(events: &[Event]) -> Verdict {
    let number = |text: &str| text.parse::<u64>().expect("the gateway has whole amounts and no refunds");
    let (mut payments, mut calls, mut windows) =
        (BTreeSet::new(), BTreeSet::new(), BTreeMap::<u64, u64>::new());
    let (mut leases, mut refunded) = (BTreeMap::new(), BTreeSet::new());
    let mut by_model = BTreeMap::<_, u64>::new();
    let (mut issued, mut paid, mut invoiced) = (0, 0, 0);
    for event in events {
        let wrong = |problem: &str| Err(format!("revision {}: {problem}", event.revision));
        let refund = event.itemization.as_ref().and_then(|it| it.refund.as_ref());
        if refund.is_some_and(|it| it.charge_id != 0 && !refunded.insert(it.charge_id)) {
            return wrong("a charge is refunded twice");
        }
        let mut time = event.log_time_ms;
        // Before the test for a cost: a report may renew a lease without touching one.
        let lease = match &event.body {
            Some(Body::Reserved(it)) if it.lease => Some((it.hold_id, it.expires_at_ms, &it.lines[0])),
            Some(Body::LeaseReported(it)) => {
                it.after.as_ref().map(|to| (it.hold_id, to.expires_at_ms, &to.lines[0]))
            }
            _ => None,
        };
        if let Some((id, end, line)) = lease {
            if (end - 1) / WINDOW_MS != time / WINDOW_MS {
                return wrong("a lease outlasts its window");
            }
            leases.insert(id, (end, number(&line.held)));
        }
        let Some(cost) = event.touched.iter().find(|it| it.scope == GATEWAY && it.resource == COST) else {
            continue;
        };
        let (used, held) = (number(&cost.used), number(&cost.held));
        match &event.body {
            Some(Body::Consumed(spend)) => {
                if let Some((end, rest)) = leases.remove(&spend.hold_id).filter(|(end, _)| time >= *end) {
                    if spend.lines.iter().map(|line| number(&line.used)).sum::<u64>() != rest {
                        return wrong("an expired lease is not spent in full");
                    }
                    time = end - 1;
                } else if event.request_id.is_empty() {
                    return wrong("time spends what is no expired lease");
                }
            }
            Some(Body::Expired(it)) if leases.contains_key(&it.hold_id) => {
                return wrong("a lease is given back");
            }
            _ => {}
        }
        let labels = match &event.body {
            Some(Body::Reserved(it)) => Some(&it.labels),
            Some(Body::Consumed(it)) => Some(&it.labels),
            _ => event.cost.as_ref().map(|it| &it.labels),
        };
        let of_model = by_model.entry((time / WINDOW_MS, labels.and_then(|it| it.get("model")))).or_default();
        let in_window = windows.entry(time / WINDOW_MS).or_default();
        if let Some(itemization) = &event.itemization {
            if itemization.hold_id != 0 && !calls.insert(itemization.hold_id) {
                return wrong("a call is charged twice");
            }
            let charged: u64 =
                itemization.items.iter().map(|item| number(&item.quantity) * number(&item.unit_price)).sum();
            let reported = itemization.reported.as_ref().filter(|_| itemization.hold_id != 0);
            let charged = charged + reported.map_or(0, |it| 2 * number(&it.base));
            invoiced += charged;
            *of_model += charged;
            *in_window += charged;
            paid += itemization.payments.iter().map(|payment| number(&payment.amount)).sum::<u64>();
        }
        match &event.body {
            Some(Body::CreditAdded(credit)) if payments.insert(&credit.name) => {
                issued += number(&credit.amount);
            }
            Some(Body::CreditAdded(_)) => return wrong("a payment is credited twice"),
            Some(Body::Reserved(_)) if paid < used || paid + held > issued => {
                return wrong("a hold lacks credits");
            }
            Some(Body::Reserved(_)) if *in_window + held > CAP => return wrong("a hold exceeds the cap"),
            Some(Body::Reserved(_)) if *of_model + cost.held_change.parse().unwrap_or(0) > MODEL_CAP => {
                return wrong("a hold exceeds the cap of its model");
            }
            _ => {}
        }
        if invoiced != used || paid > used.min(issued) {
            return wrong(&format!("{used} is used, {invoiced} invoiced, and {paid} paid of {issued}"));
        }
    }
    Ok(())
}

#[test]
fn a_second_credit_and_a_hold_without_room_are_found() {
    use quorate::client::v1::{CreditTerms, Touched};
    let event = |body, held: u64| {
        let cost = Touched {
            scope: GATEWAY.into(),
            resource: COST.into(),
            used: "0".into(),
            held: held.to_string(),
            ..Default::default()
        };
        Event { body: Some(body), touched: vec![cost], ..Default::default() }
    };
    let credit = || event(Body::CreditAdded(CreditTerms { amount: "99".into(), ..Default::default() }), 0);
    let hold = |held| event(Body::Reserved(Default::default()), held);
    assert_eq!(check(&[credit(), hold(CAP)]), Ok(()));
    assert_eq!(check(&[credit(), credit()]), Err("revision 0: a payment is credited twice".into()));
    assert_eq!(check(&[hold(1)]), Err("revision 0: a hold lacks credits".into()));
    assert_eq!(check(&[credit(), hold(CAP + 1)]), Err("revision 0: a hold exceeds the cap".into()));
}
