//! Indexing, roll-ups and pruning change no answer, at whichever step they are read or restarted.

use super::*;

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

fn step(runner: &mut Runner, source: &Source) -> bool {
    let version = source.state.lock().unwrap().version();
    runner
        .upkeep(usage::Retention([HOUR, 2 * DAY, 0]), true, version, source.now.load(Ordering::SeqCst))
        .expect("upkeep")
}

fn settle(runner: &mut Runner, source: &Source) {
    run(runner);
    // An idle step may only have reset its position.
    while (0..2).any(|_| step(runner, source)) {}
}

fn upgrade(source: &Source, version: u32) {
    source.entry(vec![(
        "",
        Message::UpgradeCluster(v1::UpgradeClusterRequest { version, ..Default::default() }),
    )]);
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
    upgrade(&source, 14);
    source.entry(vec![("", Message::SetQuota(Box::new(set)))]);
    source
}

fn spend(scope: &str) -> Message {
    labelled(scope, &[])
}

fn labelled(scope: &str, labels: &[(&str, String)]) -> Message {
    let labels = labels.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
    let lines = vec![v1::HoldAmount { scope: scope.into(), resource: "cost_usd".into(), amount: "1".into() }];
    Message::Consume(v1::ConsumeRequest { lines, labels, ..Default::default() })
}

fn total(source: &Source, scope: &str, span: (u64, u64)) -> Result<Decimal, ProjectionError> {
    Ok(cost_sums(source, &Path::parse(scope).unwrap(), &costs::Grouping::Scope, span)?.values().sum())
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
        for turn in 0..500 {
            if turn == 500 - seed * 70 {
                upgrade(&source, 15);
            }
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
        let newest = history::revisions(&*source.store, &subject, None, true, None, 20).unwrap();
        (
            spans.map(|span| {
                (
                    total(&source, "acme", span).unwrap(),
                    denials::counts(&*source.store, None, span, |_, _| true).unwrap(),
                )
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

const LABELS: [&str; 3] = ["model", "user", "uid"];

/// Spends 1 about every two hours, and returns when and with which `LABELS`.
fn spend_for(source: &Source, days: u64) -> Vec<(u64, [String; 3])> {
    let spend = |turn| {
        let now = source.now.fetch_add(127 * 60_000, Ordering::SeqCst) + 127 * 60_000;
        let values = [format!("m{}", turn % 2), format!("u{}", turn % 7), format!("pod-{now}")];
        let labels: Vec<_> = LABELS.into_iter().zip(values.clone()).collect();
        source.entry(vec![("", labelled("acme/a", &labels))]);
        (now, values)
    };
    (0..days * 12).map(spend).collect()
}

type Sums = BTreeMap<costs::Group, Decimal>;

fn by_label(source: &Source, label: &str, span: (u64, u64)) -> Result<Sums, ProjectionError> {
    cost_sums(source, &Path::parse("acme").unwrap(), &costs::Grouping::Label(label.into()), span)
}

fn has(key: &[u8], text: &str) -> bool {
    String::from_utf8_lossy(key).contains(text)
}

#[test]
fn aggregates_equal_the_spends_for_any_span_and_label() {
    let (source, mut random) = (with_budget(), SmallRng::seed_from_u64(1));
    let mut runner = runner(&source);
    let mut spends = spend_for(&source, 20);
    settle(&mut runner, &source);
    upgrade(&source, 15);
    spends.extend(spend_for(&source, 45));
    let scope = Path::parse("acme").unwrap();
    let report = costs::Report::new(&*source.store, &scope);
    run(&mut runner);
    for turn in 0..150 {
        match turn {
            40 | 110 => settle(&mut runner, &source),
            80 => compact(&source, &mut runner, 100),
            _ => (0..9).for_each(|_| _ = step(&mut runner, &source)),
        }
        let from = NOW - DAY + random.random_range(0..70 * DAY);
        let to = from + (random.random_range(0..70 * DAY) >> random.random_range(0..6));
        let span = report.rounded(from).unwrap()..report.rounded(to).unwrap();
        let mut expected = Sums::new();
        for (_, values) in spends.iter().filter(|(time, _)| span.contains(time)) {
            *expected.entry(costs::Group::Named(values[turn % 3].clone())).or_default() += Decimal::ONE;
        }
        assert_eq!(by_label(&source, LABELS[turn % 3], (from, to)).unwrap(), expected, "turn {turn}");
    }
}

#[test]
fn packs_and_sweeps_change_no_report() {
    for seed in 0..6 {
        let (source, mut random) = (with_budget(), SmallRng::seed_from_u64(seed));
        upgrade(&source, 15);
        let (mut runner, mut spends, mut paths) = (runner(&source), Vec::new(), ["acme/a", "acme/z"]);
        let scope = Path::parse("acme").unwrap();
        let report = costs::Report::new(&*source.store, &scope);
        for turn in 0..250 {
            source.now.fetch_add(
                random.random_range(0..if turn % 40 == 0 { DAY } else { HOUR / 20 }),
                Ordering::SeqCst,
            );
            let now = source.now.load(Ordering::SeqCst);
            let models = [(); 3].map(|()| format!("m{}", random.random_range(0..3)));
            let path = [paths[0], "acme/ab"][random.random_range(0..2)];
            source.entry(models.clone().map(|model| ("", labelled(path, &[("model", model)]))).into());
            spends.extend(models.map(|model| (now, model)));
            match random.random_range(0..60) {
                0 => runner = self::runner(&source),
                1 | 2 => compact(&source, &mut runner, 3),
                3 => {
                    let [path, to] = paths.map(String::from);
                    source.entry(vec![(
                        "",
                        Message::MoveScope(v1::MoveScopeRequest { path, to, ..Default::default() }),
                    )]);
                    paths.reverse();
                }
                4..8 => settle(&mut runner, &source),
                _ => {}
            }
            run(&mut runner);
            for _ in 0..random.random_range(1..=4) {
                step(&mut runner, &source);
                let [from, to] = [(); 2].map(|()| {
                    now + 120_000 - (random.random_range(0..2 * DAY) >> random.random_range(0..12))
                });
                let (from, to) = (from.min(to), from.max(to));
                let span = report.rounded(from).unwrap()..report.rounded(to).unwrap();
                let mut expected = Sums::new();
                for (_, model) in spends.iter().filter(|(time, _)| span.contains(time)) {
                    *expected.entry(costs::Group::Named(model.clone())).or_default() += Decimal::ONE;
                }
                assert_eq!(
                    by_label(&source, "model", (from, to)).unwrap(),
                    expected,
                    "seed {seed}, turn {turn}"
                );
            }
        }
    }
}

#[test]
fn sums_share_a_record_and_are_aggregated_after_their_quarter_hour() {
    let source = with_budget();
    upgrade(&source, 15);
    let mut runner = runner(&source);
    for _ in 0..2 {
        source.entry(["a", "b"].map(|model| ("", labelled("acme/a", &[("model", model.into())]))).into());
        settle(&mut runner, &source);
    }
    let records = [0, HOUR / 4].map(|wait| {
        source.now.fetch_add(wait, Ordering::SeqCst);
        settle(&mut runner, &source);
        keys_of(&source, costs::ABOUT).iter().filter(|key| key.starts_with(b"\x03")).count()
    });
    assert_eq!(records, [2, 1 + 2 * 4]);
    assert_eq!(total(&source, "acme", (NOW, NOW + 60_000)).unwrap(), 4.into());
}

#[test]
fn only_a_report_by_a_high_cardinality_label_reads_it() {
    let source = with_budget();
    upgrade(&source, 15);
    spend_for(&source, 70);
    settle(&mut runner(&source), &source);
    // By then the sketches tell the labels apart.
    let span = ((NOW / DAY + 40) * DAY + 15 * HOUR, (NOW / DAY + 70) * DAY + 15 * HOUR);
    let answers = || ["model", "user"].map(|label| by_label(&source, label, span).unwrap());
    let (before, mut batch) = (answers(), Batch::default());
    for key in keys_of(&source, costs::ABOUT).iter().filter(|key| has(key, "pod-")) {
        ViewBatch::new(&mut batch, costs::ABOUT).put(key, vec![0xff]);
    }
    source.store.write(batch).unwrap();
    assert_eq!((answers(), before[1].len()), (before, 7));
    assert!(by_label(&source, "uid", span).is_err());
}

#[test]
fn a_dropped_label_is_kept_until_its_roll_up_and_no_cost_is_lost() {
    let source = with_budget();
    upgrade(&source, 15);
    spend_for(&source, 10);
    settle(&mut runner(&source), &source);
    let dropping = all_keeping(usage::Retention::default(), &["uid".to_owned()]);
    let mut runner = Runner::open(Arc::clone(&source) as Arc<dyn Journal>, dropping).unwrap();
    spend_for(&source, 10);
    settle(&mut runner, &source);
    let sums = |label| by_label(&source, label, (0, u64::MAX)).unwrap();
    let by_user = sums("user");
    assert_eq!(sums("uid").len(), 240);
    compact(&source, &mut runner, 12);
    settle(&mut runner, &source);
    assert_eq!((sums("user"), sums("uid")[&costs::Group::Named(String::new())]), (by_user, 228.into()));
    assert_eq!(keys_of(&source, costs::ABOUT).iter().filter(|key| has(key, "pod-")).count(), 12);
}
