//! Cost reports against a list of the charges.

use quorate_ledger::ScopeId;

use super::upkeep::{DAY, HOUR, compact, keys_of, labelled, settle, step, upgrade, with_budget};
use super::*;
use crate::projection::costs::migration::SOURCE;
use crate::projection::costs::{Article, LabelSettings, Query, Report};

const LABELS: [&str; 3] = ["model", "user", "uid"];

/// By child and by the values of some labels: the cost and the calls.
type Rows = BTreeMap<(Option<ScopeId>, Vec<String>), (Decimal, Decimal)>;

fn id_of(source: &Source, path: &str) -> Option<ScopeId> {
    Some(source.state.lock().unwrap().scope_at(&Path::parse(path).unwrap())?.id)
}

/// Also returns up to when a label has expired.
fn report(
    source: &Source,
    scope: ScopeId,
    span: std::ops::Range<u64>,
    (by_child, labels): (bool, &[&str]),
) -> Result<(Rows, u64), ProjectionError> {
    let mut rows = Rows::new();
    let query = Query { span, labels, by_child, next_cut: &|time| (time / DAY + 1) * DAY };
    let expired = Report::new(&*source.store, scope).scan(&query, &mut |entry| {
        let row =
            rows.entry((entry.child, entry.values.iter().map(ToString::to_string).collect())).or_default();
        for (article, figures) in entry.lines {
            row.0 += figures.cost.approximate();
            if *article == Article::AllCalls {
                row.1 += figures.calls.approximate();
            }
        }
    })?;
    rows.retain(|_, row| *row != Default::default());
    Ok((rows, expired))
}

pub(super) fn total(source: &Source, path: &str, span: std::ops::Range<u64>) -> Decimal {
    let (rows, _) = report(source, id_of(source, path).unwrap(), span, (false, &[])).unwrap();
    rows.values().map(|row| row.0).sum()
}

/// The cost of `acme` by the values of one label.
pub(super) fn by_label(source: &Source, label: &str) -> Result<BTreeMap<String, Decimal>, ProjectionError> {
    let (rows, _) = report(source, id_of(source, "acme").unwrap(), 0..u64::MAX, (false, &[label]))?;
    Ok(rows.into_iter().map(|((_, values), (cost, _))| (values.concat(), cost)).collect())
}

fn at_version_17() -> Arc<Source> {
    let source = with_budget();
    upgrade(&source, 17);
    source
}

fn run_command(source: &Source, message: Message) -> bool {
    let before = source.head();
    if command::decode(message.clone()).is_ok() {
        source.entry(vec![("", message)]);
    }
    source.head() > before && !matches!(source.events().pop().unwrap().body, Some(Body::Rejected(_)))
}

fn relocation(path: &str, to: &str) -> Message {
    Message::MoveScope(v1::MoveScopeRequest { path: path.into(), to: to.into(), ..Default::default() })
}

fn deletion(path: &str) -> Message {
    Message::DeleteScope(v1::DeleteScopeRequest { path: path.into(), recursive: true, ..Default::default() })
}

struct Charge {
    time: u64,
    lineage: Vec<ScopeId>,
    values: [String; 3],
}

fn expected(charges: &[&Charge], scope: ScopeId, by_child: bool, labels: &[usize]) -> Rows {
    let mut rows = Rows::new();
    for charge in charges {
        if let Some(depth) = charge.lineage.iter().position(|above| *above == scope) {
            let child = charge.lineage.get(depth + 1).copied().filter(|_| by_child);
            let values = labels.iter().map(|label| charge.values[*label].clone()).collect();
            let row = rows.entry((child, values)).or_default();
            *row = (row.0 + Decimal::ONE, row.1 + Decimal::ONE);
        }
    }
    rows
}

#[test]
fn every_report_equals_the_charges_made_under_its_scope() {
    const PATHS: [&str; 6] = ["acme", "acme/p", "acme/p/x", "acme/pq", "acme/pq/x", "acme/p/x/y"];
    let mut has_met_expired_labels = false;
    for seed in 0..6 {
        let (source, mut random) = (at_version_17(), SmallRng::seed_from_u64(seed));
        let (mut runner, mut charges) = (runner(&source), Vec::new());
        for turn in 0..600 {
            let pause = random.random_range(0..DAY) >> random.random_range(0..8);
            let now = source.now.fetch_add(pause, Ordering::SeqCst) + pause;
            let [path, to] = [(); 2].map(|()| PATHS[random.random_range(1..PATHS.len())]);
            match random.random_range(0..30) {
                0 => _ = run_command(&source, deletion(path)),
                1..4 => _ = run_command(&source, relocation(path, to)),
                4..10 => {
                    let create = v1::CreateScopeRequest { path: path.into(), ..Default::default() };
                    run_command(&source, Message::CreateScope(create));
                }
                kind => {
                    let values = [format!("m{}", turn % 2), format!("u{}", turn % 7), format!("pod-{turn}")];
                    let labels: Vec<_> = LABELS.into_iter().zip(values.clone()).collect();
                    let Message::Consume(mut spend) = labelled(path, &labels) else { unreachable!() };
                    let time = if kind == 10 { now - random.random_range(0..5 * DAY) } else { now };
                    spend.used_at_ms = if time < now { time } else { 0 };
                    if run_command(&source, Message::Consume(spend)) {
                        let state = source.state.lock().unwrap();
                        let scope = state.scope_at(&Path::parse(path).unwrap()).unwrap().id;
                        let mut lineage: Vec<_> = state.path_up(scope).map(|above| above.id).collect();
                        lineage.reverse();
                        charges.push(Charge { time, lineage, values });
                    }
                }
            }
            match random.random_range(0..40) {
                0 => runner = self::runner(&source),
                1 if seed > 1 => compact(&source, &mut runner, 3),
                2 => source.busy.store(1, Ordering::SeqCst),
                3 => runner.rebuild("costs"),
                4..20 => continue,
                _ => {}
            }
            run(&mut runner);
            step(&mut runner, &source);

            let Some(scope) = id_of(&source, PATHS[random.random_range(0..PATHS.len())]) else { continue };
            let rounded = |time| Report::new(&*source.store, scope).rounded(time).unwrap();
            let [from, to] = [(); 2]
                .map(|()| now + HOUR - (random.random_range(0..90 * DAY) >> random.random_range(0..8)));
            let span = if turn % 4 == 0 { 0..u64::MAX } else { from.min(to)..from.max(to) };
            let labels: Vec<_> = (0..LABELS.len()).filter(|_| random.random()).collect();
            let (names, by_child): (Vec<_>, _) =
                (labels.iter().map(|label| LABELS[*label]).collect(), random.random());
            let (rows, expired) = report(&source, scope, span.clone(), (by_child, &names)).unwrap();
            let within = rounded(span.start)..rounded(span.end);
            let counted: Vec<_> = charges.iter().filter(|charge| within.contains(&charge.time)).collect();
            let at = format!("seed {seed}, turn {turn}");
            if expired == 0 {
                assert_eq!(rows, expected(&counted, scope, by_child, &labels), "{at}");
                continue;
            }
            // Only `uid`, the last label, expires. The calls still count under the others.
            has_met_expired_labels = true;
            assert_eq!(names.last(), Some(&"uid"), "{at}");
            let mut without_uid = Rows::new();
            for ((child, values), (cost, calls)) in &rows {
                let row = without_uid.entry((*child, values[..values.len() - 1].to_vec())).or_default();
                *row = (row.0 + cost, row.1 + calls);
            }
            assert_eq!(without_uid, expected(&counted, scope, by_child, &labels[..labels.len() - 1]), "{at}");
            let recent: Vec<_> = counted.into_iter().filter(|charge| charge.time >= expired).collect();
            assert!(
                expected(&recent, scope, by_child, &labels).iter().all(|(key, row)| rows[key] == *row),
                "{at}"
            );
        }
    }
    assert!(has_met_expired_labels);
}

/// Spends 1 about every two hours, with all `LABELS`.
fn spend_for(source: &Source, days: u64) {
    for turn in 0..days * 12 {
        let now = source.now.fetch_add(127 * 60_000, Ordering::SeqCst);
        let values = [format!("m{}", turn % 2), format!("u{}", turn % 7), format!("pod-{now}")];
        source.entry(vec![("", labelled("acme/a", &Vec::from_iter(LABELS.into_iter().zip(values))))]);
    }
}

fn has(key: &[u8], text: &str) -> bool {
    String::from_utf8_lossy(key).contains(text)
}

/// The keys of the sums, without those of the other records.
fn sums(source: &Source) -> impl Iterator<Item = Vec<u8>> {
    keys_of(source, costs::ABOUT).into_iter().filter(|key| key[0] <= 4)
}

fn damage(source: &Source, keys: impl Iterator<Item = Vec<u8>>) {
    let mut batch = Batch::default();
    keys.for_each(|key| ViewBatch::new(&mut batch, costs::ABOUT).put(&key, vec![0xff]));
    source.store.write(batch).unwrap();
}

#[test]
fn a_report_at_the_root_reads_only_the_totals_of_the_root() {
    let source = at_version_17();
    spend_for(&source, 10);
    run(&mut runner(&source));
    let before = by_label(&source, "model").unwrap();
    damage(&source, sums(&source).filter(|key| key[9] != 1));
    assert_eq!((by_label(&source, "model").unwrap(), before["m0"]), (before, 60.into()));
    assert!(by_label(&source, "user").is_err());
}

#[test]
fn a_label_with_a_new_value_on_every_call_takes_one_record_a_call_until_it_expires() {
    let source = at_version_17();
    let mut runner = runner(&source);
    spend_for(&source, 10);
    run(&mut runner);
    let with_uid = || sums(&source).filter(|key| has(key, "pod-")).count();
    let before = with_uid();
    spend_for(&source, 10);
    run(&mut runner);
    assert_eq!((with_uid() - before, by_label(&source, "uid").unwrap().len()), (120, 240));

    let by_user = by_label(&source, "user").unwrap();
    compact(&source, &mut runner, 12);
    settle(&mut runner, &source);
    assert_eq!(sums(&source).filter(|key| key[0] == 4).count(), 12);
    assert_eq!(by_label(&source, "user").unwrap(), by_user);
}

#[test]
fn the_operator_chooses_labels_that_never_expire_and_that_always_do() {
    let source = at_version_17();
    let settings = LabelSettings { kept: vec!["uid".into()], dropped: vec!["user".into()] };
    let projections = all_keeping(usage::Retention::default(), settings);
    let mut runner = Runner::open(Arc::clone(&source) as Arc<dyn Journal>, projections).unwrap();
    spend_for(&source, 20);
    compact(&source, &mut runner, 12);
    settle(&mut runner, &source);
    assert_eq!(by_label(&source, "uid").unwrap().len(), 240);
    assert_eq!(by_label(&source, "user").unwrap()[""], 228.into());
}

/// Writes records as storage format 16 has them, with a move that its index has not applied.
fn write_source(source: &Source) {
    use prost::Message as _;
    let tags = |model: &str| storage::CostSum {
        labels: [("model".into(), model.into())].into(),
        ..Default::default()
    };
    let (minute, revision) = ((NOW / 60_000).to_be_bytes(), source.head().to_be_bytes());
    let mut batch = Batch::default();
    let mut part = ViewBatch::new(&mut batch, SOURCE);
    let index_key = |path: &[u8], tags: &[u8]| [&[3], path, &[0], &minute, tags].concat();
    part.put(&index_key(b"acme\x01old\x01x", &tags("a").encode_to_vec()), "1");
    part.put(&index_key(b"acme\x01ab\x01z", &tags("a").encode_to_vec()), "2");
    let packed = |model, cost: &str| storage::cost_pack::Sum {
        tags: tags(model).encode_to_vec(),
        figures: cost.to_owned().into(),
    };
    part.put_message(
        &index_key(b"acme\x01ab", &[0; 9]),
        &storage::CostPack { sums: vec![packed("a", "4"), packed("b", "8")] },
    );
    part.put(&[&b"\x03acme\0\x02"[..], &[0; 8], &minute].concat(), "15");
    let unindexed = storage::CostSum { scope: "acme/a/y".into(), cost: "16".into(), ..tags("b") };
    part.put_message(
        &[&[0][..], &minute, &revision, &[0; 8]].concat(),
        &storage::CostSums { sums: vec![unindexed] },
    );
    let moved = v1::ScopeMoved { from: "acme/old".into(), to: "acme/a".into(), ..Default::default() };
    part.put_message(&[&[1][..], &2u64.to_be_bytes()].concat(), &moved);
    part.reached(source.head());
    source.store.write(batch).unwrap();
}

#[test]
fn the_sums_of_a_compacted_ledger_are_migrated_once_wherever_that_is_interrupted() {
    for steps in 0..8 {
        let source = with_budget();
        upgrade(&source, 16);
        compact(&source, &mut runner(&source), 1);
        let mut batch = Batch::default();
        ViewBatch::new(&mut batch, costs::ABOUT).clear();
        source.store.write(batch).unwrap();
        write_source(&source);
        let written = source.head();
        // The source has not folded these.
        for message in [relocation("acme/a/y", "acme/ab/y"), deletion("acme/ab/z"), labelled("acme/a", &[])] {
            assert!(run_command(&source, message));
        }

        let mut interrupted = runner(&source);
        (0..steps).for_each(|_| _ = interrupted.step(0, true).unwrap());
        let mut runner = if steps % 2 == 0 { runner(&source) } else { interrupted };
        source.busy.store(1, Ordering::SeqCst);
        settle(&mut runner, &source);
        let totals = || {
            ["acme", "acme/a", "acme/a/x", "acme/ab", "acme/ab/y"]
                .map(|path| total(&source, path, 0..u64::MAX))
        };
        assert_eq!(totals(), [32, 2, 1, 30, 16].map(Decimal::from), "after {steps} steps");
        assert_eq!(
            Vec::from_iter(by_label(&source, "model").unwrap().into_values()),
            [1, 7, 24].map(Decimal::from)
        );

        // The previous release could still resume its sums, so their events must stay.
        assert_eq!(least_revision(&*source.store).unwrap(), written);
        upgrade(&source, 17);
        settle(&mut self::runner(&source), &source);
        assert_eq!(
            (least_revision(&*source.store).unwrap(), keys_of(&source, SOURCE).len()),
            (source.head(), 0)
        );
        assert_eq!(totals()[0], 32.into());
    }
}
