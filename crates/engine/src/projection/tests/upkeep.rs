//! Roll-ups and pruning change no answer.

use super::*;

pub(super) const HOUR: u64 = 3_600_000;
pub(super) const DAY: u64 = 24 * HOUR;

pub(super) fn step(runner: &mut Runner, source: &Source) -> bool {
    let version = source.state.lock().unwrap().version();
    runner
        .upkeep(usage::Retention([HOUR, 2 * DAY, 0]), true, version, source.now.load(Ordering::SeqCst))
        .expect("upkeep")
}

pub(super) fn settle(runner: &mut Runner, source: &Source) {
    run(runner);
    // An idle step may only have reset its position.
    while (0..2).any(|_| step(runner, source)) {}
}

pub(super) fn upgrade(source: &Source, version: u32) {
    source.entry(vec![(
        "",
        Message::UpgradeCluster(v1::UpgradeClusterRequest { version, ..Default::default() }),
    )]);
}

pub(super) fn with_budget() -> Arc<Source> {
    let source = Source::new();
    Story::begin(&source, 1);
    let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Unlimited(Default::default())) });
    let policy = Some(v1::Policy { limit, ..Default::default() });
    let set = v1::SetQuotaRequest {
        scope: "acme".into(),
        resource: "cost_usd".into(),
        policy,
        ..Default::default()
    };
    upgrade(&source, 14);
    source.entry(vec![("", Message::SetQuota(Box::new(set)))]);
    source
}

fn spend(scope: &str) -> Message {
    labelled(scope, &[])
}

pub(super) fn labelled(scope: &str, labels: &[(&str, String)]) -> Message {
    let labels = labels.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
    let lines = vec![v1::HoldAmount { scope: scope.into(), resource: "cost_usd".into(), amount: "1".into() }];
    Message::Consume(v1::ConsumeRequest { lines, labels, ..Default::default() })
}

pub(super) fn keys_of(source: &Source, about: About) -> Vec<Vec<u8>> {
    let mut keys = Vec::new();
    Views::new(&*source.store, about)
        .scan(&[], &[0xfe], &mut |key, _| {
            keys.push(key.to_vec());
            true
        })
        .unwrap();
    keys
}

pub(super) fn compact(source: &Source, runner: &mut Runner, kept: u64) {
    let through_revision = source.head() - kept;
    source.entry(vec![(
        "",
        Message::CompactEvents(v1::CompactEventsRequest { through_revision, ..Default::default() }),
    )]);
    run(runner);
    source.remove_events();
}

#[test]
fn only_the_records_of_removed_events_are_rolled_up_and_pruned() {
    let source = with_budget();
    let mut runner = runner(&source);
    for _ in 0..5 * 24 * 4 {
        source.entry(vec![("", spend("acme/a")), ("", spend("unknown"))]);
        source.now.fetch_add(HOUR / 4, Ordering::SeqCst);
    }
    let sizes = || [costs::ABOUT, denials::ABOUT, proofs::ABOUT].map(|about| keys_of(&source, about).len());
    let answers = || {
        let spans =
            [(NOW + DAY, NOW + 2 * DAY), (NOW + 4 * DAY + HOUR, NOW + 5 * DAY - HOUR / 4), (0, u64::MAX)];
        let roots = [100, 512, 900].map(|size| Tree::open(&*source.store).unwrap().root(size).unwrap());

        let subject = {
            let state = source.state.lock().unwrap();
            Subject::Quota(
                state.scope_at(&Path::parse("acme").unwrap()).unwrap().id,
                state.resource_id(&ledger::Name::parse("cost_usd").unwrap()).unwrap(),
            )
        };
        let newest = history::revisions(&*source.store, &subject, None, true, None, 20).unwrap();
        (
            spans.map(|span| {
                (
                    cost_reports::total(&source, "acme", span.0..span.1),
                    denials::counts(&*source.store, None, span, |_, _| true).unwrap(),
                )
            }),
            roots,
            newest,
        )
    };
    settle(&mut runner, &source);
    let (before, runs) = (answers(), keys_of(&source, history::ABOUT).len());
    // Two scopes with 480 minutes, 120 hours, five days and a month; their placements, and the built-in budgets.
    let others = sizes()[0] - 2 * (480 + 120 + 5 + 1);
    assert_eq!((others < 20, &sizes()[1..]), (true, &[120, 5][..]));
    compact(&source, &mut runner, 40);
    settle(&mut runner, &source);
    assert_eq!(answers(), before);
    // The minutes of the month's first 12 hours and of the 20 retained spends, and the hours of its first day and of the last
    // two; and the cursor. Of the denials, three days and 48 hours.
    assert_eq!(sizes(), [2 * (48 + 20 + 24 + 48 + 5 + 1) + others + 1, 3 + 48, 3]);
    assert!(keys_of(&source, history::ABOUT).len() < runs / 5);
}
