//! Exports with a refund by id.

use super::*;

/// `job` is that of the receipt which the node attaches.
fn records(job: &str) -> Vec<v1::ExportRecord> {
    let mut ledger = Ledger::default();
    let upgrade = v1::UpgradeClusterRequest { version: 15, ..Default::default() };
    let Message::SetQuota(mut budget) = quota("acme", "9") else { unreachable!("it sets a quota") };
    budget.resource = "api_calls".into();
    ledger.entry(vec![Message::UpgradeCluster(upgrade), scope("acme"), Message::SetQuota(budget)]);
    let lines =
        vec![v1::HoldAmount { scope: "acme".into(), resource: "api_calls".into(), amount: "5".into() }];
    ledger.entry(vec![Message::Consume(v1::ConsumeRequest {
        lines,
        job: "real".into(),
        ..Default::default()
    })]);

    let (charge_id, mut spend) = (ledger.size(), ledger.events.last().unwrap().clone());
    let Some(v1::event::Body::Consumed(body)) = &mut spend.body else { panic!("{spend:?}") };
    body.origin.as_mut().unwrap().job = job.into();
    let receipt =
        event::decode(spend, &|id| Some(ledger.state.resource(id).decimals)).unwrap().charge(charge_id);
    let mut refund =
        command::decode(Message::Refund(v1::RefundRequest { charge_id, ..Default::default() })).unwrap();
    for named in refund.named_charges_mut() {
        named.recorded.clone_from(&receipt);
    }
    ledger.requests(vec![refund]);
    ledger.records(1, ledger.size())
}

#[test]
fn a_refund_with_a_forged_receipt_is_found() {
    assert!(check(&records("real")).expect("it verifies").state.is_some());
    assert!(problem(&records("forged")).contains("its receipt is not that of charge 4"));
}
