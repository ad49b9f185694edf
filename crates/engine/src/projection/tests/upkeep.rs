//! Indexing, roll-ups and pruning change no answer, at whichever step they are read or restarted.

use super::*;

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

fn step(runner: &mut Runner, source: &Source) -> bool {
    runner
        .upkeep(usage::Retention([HOUR, 2 * DAY, 0]), true, source.now.load(Ordering::SeqCst))
        .expect("upkeep")
}

fn settle(runner: &mut Runner, source: &Source) {
    run(runner);
    // An idle step may only have reset its position.
    while (0..2).any(|_| step(runner, source)) {}
}

fn with_budget() -> Arc<Source> {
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
    let upgrade = v1::UpgradeClusterRequest { version: 14, ..Default::default() };
    source.entry(vec![("", Message::UpgradeCluster(upgrade))]);
    source.entry(vec![("", Message::SetQuota(Box::new(set)))]);
    source
}

fn spend(scope: &str) -> Message {
    let lines = vec![v1::HoldAmount { scope: scope.into(), resource: "cost_usd".into(), amount: "1".into() }];
    Message::Consume(v1::ConsumeRequest { lines, ..Default::default() })
}

fn total(source: &Source, scope: &str, span: (u64, u64)) -> Result<Decimal, ProjectionError> {
    Ok(costs::Report::open(&*source.store, &Path::parse(scope).unwrap())?
        .sums(&costs::Grouping::Scope, span)?
        .values()
        .sum())
}

fn keys_of(source: &Source, about: About) -> Vec<Vec<u8>> {
    let mut keys = Vec::new();
    Views::new(&*source.store, about)
        .scan(&[], &[0xfe], &mut |key, _| {
            keys.push(key.to_vec());
            true
        })
        .unwrap();
    keys
}

fn compact(source: &Source, runner: &mut Runner, kept: u64) {
    let through_revision = source.head() - kept;
    source.entry(vec![(
        "",
        Message::CompactEvents(v1::CompactEventsRequest { through_revision, ..Default::default() }),
    )]);
    run(runner);
    source.remove_events();
}

#[test]
fn costs_equal_the_counters_after_every_step() {
    for seed in 0..8 {
        let (source, mut random) = (with_budget(), SmallRng::seed_from_u64(seed));
        let mut runner = runner(&source);
        for _ in 0..500 {
            source.now.fetch_add(random.random_range(0..HOUR), Ordering::SeqCst);
            let [path, to] = [(); 2].map(|()| {
                ["acme/p", "acme/p/x", "acme/pq", "acme/pq/x", "acme/p/x/y"][random.random_range(0..5)]
                    .to_owned()
            });
            let message = match random.random_range(0..12) {
                0 => Message::DeleteScope(v1::DeleteScopeRequest {
                    path,
                    recursive: true,
                    ..Default::default()
                }),
                1..4 => Message::MoveScope(v1::MoveScopeRequest { path, to, ..Default::default() }),
                4 | 5 => Message::CreateScope(v1::CreateScopeRequest { path, ..Default::default() }),
                _ => spend(&path),
            };
            if command::decode(message.clone()).is_ok() {
                source.entry(vec![("", message)]);
            }
            run(&mut runner);
            match random.random_range(0..20) {
                0 => runner = self::runner(&source),
                1 => compact(&source, &mut runner, 3),
                2 => source.busy.store(1, Ordering::SeqCst),
                _ => {}
            }
            for _ in 0..random.random_range(0..=1 + seed / 2) {
                step(&mut runner, &source);
            }
            let state = source.state.lock().unwrap();
            let cost = state.resource_id(&ledger::Name::parse("cost_usd").unwrap()).unwrap();
            for scope in state.trees().flat_map(|root| state.subtree(root.id)) {
                let used = scope.account(cost).map_or(Decimal::ZERO, |account| account.used.number());
                assert_eq!(
                    total(&source, scope.path.as_str(), (0, u64::MAX)).unwrap(),
                    used,
                    "{} of seed {seed}",
                    scope.path
                );
            }
        }
    }
}

#[test]
fn a_report_reads_no_sum_of_another_scope() {
    let source = with_budget();
    source.entry(["acme", "acme/a/x", "acme/ab"].map(|scope| ("", spend(scope))).into());
    settle(&mut runner(&source), &source);
    let mut batch = Batch::default();
    for key in keys_of(&source, costs::ABOUT)
        .iter()
        .filter(|key| key.len() > 1 && !key.starts_with(b"\x03acme\x01a\x01"))
    {
        ViewBatch::new(&mut batch, costs::ABOUT).put(key, vec![0xff]);
    }
    source.store.write(batch).unwrap();
    assert_eq!(total(&source, "acme/a", (0, u64::MAX)).unwrap(), 1.into());
    assert!(total(&source, "acme/ab", (0, u64::MAX)).is_err());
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

        let state = source.state.lock().unwrap();

        let subject = Subject::Quota(
            state.scope_at(&Path::parse("acme").unwrap()).unwrap().id,
            state.resource_id(&ledger::Name::parse("cost_usd").unwrap()).unwrap(),
        );
        let newest = history::revisions(&*source.store, &subject, true, None, 20).unwrap();
        (
            spans.map(|span| {
                (total(&source, "acme", span).unwrap(), denials::counts(&*source.store, None, span).unwrap())
            }),
            roots,
            newest,
        )
    };
    settle(&mut runner, &source);
    let (before, runs) = (answers(), keys_of(&source, history::ABOUT).len());
    assert_eq!(sizes(), [480, 120, 5]);
    compact(&source, &mut runner, 40);
    settle(&mut runner, &source);
    assert_eq!(answers(), before);
    // The first 48 quarter hours of the month, three days, 43 hours, the 20 retained spends and the cursor; three days and 48 hours.
    assert_eq!(sizes(), [48 + 3 + 43 + 20 + 1, 3 + 48, 3]);
    assert!(keys_of(&source, history::ABOUT).len() < runs / 5);
}
