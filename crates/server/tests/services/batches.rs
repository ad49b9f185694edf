//! Many commands at once: a batch, of which each is on its own or all are one, and a stream.

use std::assert_matches;

use quorate_store::Space;

use super::*;

#[tokio::test]
async fn of_an_independent_batch_each_command_has_its_own_result() {
    let mut bench = Bench::new().await;
    let commands = vec![
        command(7, Command::Reserve(reserve("6"))),
        command(8, Command::Reserve(reserve("x"))),
        v1::BatchCommand { tag: 9, command: None },
        command(10, Command::Reserve(v1::ReserveRequest { largest_holders: 1, ..reserve("6") })),
        command(11, Command::Reserve(reserve("4"))),
    ];
    let batch = v1::BatchRequest { commands, ..Default::default() };
    let results = bench.ledger.batch(batch).await.expect("results").into_inner().results;
    let told: Vec<_> = results.iter().map(|result| (result.tag, result.reason.as_str())).collect();
    assert_eq!(told, [(7, ""), (8, "MALFORMED"), (9, "MALFORMED"), (10, "DENIED"), (11, "")]);
    let field = |result: &v1::BatchResult| match &result.result {
        Some(v1::batch_result::Result::Rejection(rejection)) => match &rejection.reason {
            Some(v1::rejection::Reason::Malformed(malformed)) => malformed.field.clone(),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    };
    assert_eq!(field(&results[1]), "commands[1].reserve.lines[0].amount");
    assert_eq!(field(&results[2]), "commands[2]");
    assert_eq!(results[3].code, i32::from(Code::ResourceExhausted));
    assert_matches!(&results[4].result, Some(v1::batch_result::Result::Reserve(done)) if done.hold_id > 0);
}

#[tokio::test]
async fn what_many_commands_have_in_common_hardly_makes_the_log_longer() {
    const MANY: u64 = 500;
    let disk = Disk::new(1);
    let mut bench = Bench::start(4 << 20, Arc::new(SystemClock), Arc::clone(&disk)).await;
    bench.plant().await;
    let commands = (0..MANY).map(|tag| command(tag, Command::Reserve(reserve("1")))).collect();
    let batch = v1::BatchRequest { commands, ..Default::default() };
    let results = bench.ledger.batch(batch).await.expect("results").into_inner().results;
    assert_eq!(results.iter().filter(|result| result.reason.is_empty()).count(), 10);
    // Of each id eight bytes are chance. As it is, each command has some seventy.
    let longest = disk.content(Space::Entries).iter().map(|(_, entry)| entry.len()).max();
    assert!(longest.is_some_and(|longest| (4_000..20_000).contains(&longest)), "{longest:?} bytes");
}

#[tokio::test]
async fn an_atomic_batch_is_done_as_a_whole_or_not_at_all() {
    let mut bench = Bench::new().await;
    let part = |amount| {
        command(0, Command::Reserve(v1::ReserveRequest { request_id: String::new(), ..reserve(amount) }))
    };
    let batch =
        |commands| v1::BatchRequest { request_id: id(), atomic: true, commands, ..Default::default() };
    let failing = bench.ledger.batch(batch(vec![part("6"), part("6"), part("1")])).await;
    let results = failing.expect("results").into_inner().results;
    let told: Vec<_> = results.iter().map(|result| result.reason.as_str()).collect();
    assert_eq!(told, ["NOT_APPLIED", "DENIED", "NOT_APPLIED"]);
    let whole = batch(vec![part("6"), part("4")]);
    let done = bench.ledger.batch(whole.clone()).await.expect("results").into_inner();
    let holds: Vec<_> = done.results.iter().map(|result| result.revision).collect();
    assert_eq!(holds, [done.revision - 1, done.revision]);
    for (result, hold) in done.results.iter().zip(holds) {
        assert_matches!(&result.result, Some(v1::batch_result::Result::Reserve(done)) if done.hold_id == hold);
    }
    let again = bench.ledger.batch(whole).await.expect("results").into_inner();
    assert!(again.replayed && again.results.iter().all(|result| result.replayed));
    let named = vec![command(0, Command::Reserve(reserve("1")))];
    let refused = bench.ledger.batch(batch(named)).await.expect_err("a part has no id");
    assert_eq!(refused.code(), Code::InvalidArgument);
}

#[tokio::test]
async fn an_atomic_batch_can_be_asked_about_as_a_whole() {
    let mut bench = Bench::new().await;
    let before = (bench.revision().await, bench.quota("acme/ml").await);
    let part = |amount| {
        command(4, Command::Reserve(v1::ReserveRequest { request_id: String::new(), ..reserve(amount) }))
    };
    let ask =
        |atomic, commands| v1::BatchRequest { atomic, commands, validate_only: true, ..Default::default() };
    let fits = bench.ledger.batch(ask(true, vec![part("6"), part("4")])).await.expect("results").into_inner();
    assert_eq!((fits.revision, fits.would_write.len()), (before.0, 2));
    for result in &fits.results {
        assert_eq!((result.tag, result.code, result.revision), (4, 0, before.0));
        assert_matches!(&result.result, Some(v1::batch_result::Result::Reserve(done)) if done.hold_id == 0);
    }
    let denied =
        bench.ledger.batch(ask(true, vec![part("6"), part("6")])).await.expect("results").into_inner();
    let told: Vec<_> = denied.results.iter().map(|result| result.reason.as_str()).collect();
    assert_eq!((told, denied.would_write.len()), (vec!["NOT_APPLIED", "DENIED"], 0));
    assert_eq!((bench.revision().await, bench.quota("acme/ml").await), before);
    let refused = bench.ledger.batch(ask(false, vec![part("1")])).await.expect_err("each on its own");
    assert_eq!(rejection(&refused).reason, {
        let problem = "applies only to atomic batches";
        let malformed = v1::rejection::Malformed { field: "validate_only".into(), problem: problem.into() };
        Some(v1::rejection::Reason::Malformed(malformed))
    });
}

#[tokio::test]
async fn a_large_batch_is_divided_among_entries_so_that_nobody_waits_for_all_of_it() {
    let mut bench = Bench::new().await;
    let commands = (0..5_000).map(|tag| command(tag, Command::Reserve(reserve("1")))).collect();
    let request = v1::BatchRequest { commands, ..Default::default() };
    let results = bench.ledger.batch(request).await.expect("results").into_inner().results;
    // Where the first, the last and those in between stand in the log.
    let mut entries = Vec::new();
    for result in results.iter().step_by(500).chain(results.last()) {
        let request =
            v1::ListEventsRequest { from_revision: result.revision, page_size: 1, ..Default::default() };
        let page = bench.events.list_events(request).await.expect("an event").into_inner();
        entries.push(page.events[0].raft_index);
    }
    assert!(entries.is_sorted());
    entries.dedup();
    assert_eq!(entries.len(), 2, "4,096 commands are an entry");
}

#[tokio::test]
async fn a_batch_of_any_size_that_a_message_has_is_decided() {
    let mut bench = Bench::of(64 << 20).await;
    let scope = format!("{0}/{0}", "x".repeat(60));
    let line = v1::Line { scope, resource: "instances".into(), amount: "1".into(), ..Default::default() };
    let reserve = v1::ReserveRequest { lines: vec![line; 64], ..Default::default() };
    // As much as one message may have; with who asks and when it is more than waits in the log at once.
    let commands = (64 << 20) / (reserve.encoded_len() + 64);
    let one =
        |tag| command(tag, Command::Reserve(v1::ReserveRequest { request_id: id(), ..reserve.clone() }));
    let commands = (0..commands as u64).map(one).collect();
    let mut request = tonic::Request::new(v1::BatchRequest { commands, ..Default::default() });
    let actor = "x".repeat(128).parse().expect("an actor");
    request.metadata_mut().insert(v1::ACTOR_KEY, actor);
    request.set_timeout(PATIENCE);
    let results = bench.ledger.batch(request).await.expect("results").into_inner().results;
    assert!(results.len() > 6_000, "{}", results.len());
    for result in results {
        assert_eq!(result.reason, "UNKNOWN_SCOPE", "{}", result.message);
    }
}

#[tokio::test]
async fn a_stream_answers_its_commands_in_order() {
    let mut bench = Bench::new().await;
    let commands: Vec<_> = (0..50).map(|tag| command(tag, Command::Reserve(reserve("1")))).collect();
    let results = bench.ledger.submit(stream::iter(commands)).await.expect("a stream");
    let mut results = results.into_inner();
    for tag in 0..50 {
        let result = results.message().await.expect("a stream").expect("a result");
        let code = if tag < 10 { Code::Ok } else { Code::ResourceExhausted };
        assert_eq!((result.tag, result.code), (tag, i32::from(code)), "{result:?}");
    }
    assert_eq!(results.message().await.expect("a stream"), None);
}

#[tokio::test]
async fn an_answer_tells_the_remaining_budget_when_it_is_asked_to() {
    let mut bench = Bench::new().await;
    let spend = |amount: &str, model: &str| {
        let mut request = reserve(amount);
        request.lines[0].resource = "cost_usd".into();
        v1::ReserveRequest { report_budget: true, labels: [("model".into(), model.into())].into(), ..request }
    };
    let asked = v1::ReserveRequest { report_budget: true, ..reserve("1") };
    assert_eq!(bench.ledger.reserve(asked).await.expect("room").into_inner().remaining_budget, "unlimited");
    let label_caps = vec!["5/month,model=large".into()];
    let policy = v1::Policy { limit: limit("10"), label_caps, ..Default::default() };
    let quota = v1::SetQuotaRequest { resource: "cost_usd".into(), ..set_quota("acme", policy) };
    bench.quotas.set_quota(quota).await.expect("a quota");

    let held = bench.ledger.reserve(spend("3", "large")).await.expect("room").into_inner();
    assert_eq!(held.remaining_budget, "2");
    assert_eq!(
        bench.ledger.check(spend("1", "large")).await.expect("room").into_inner().remaining_budget,
        ""
    );
    let line = v1::HoldAmount { scope: "acme/ml".into(), resource: "cost_usd".into(), amount: "1".into() };
    let commit = v1::CommitRequest {
        request_id: id(),
        hold_id: held.hold_id,
        lines: vec![line],
        report_budget: true,
        ..Default::default()
    };
    assert_eq!(
        bench.ledger.commit(commit.clone()).await.expect("a charge").into_inner().remaining_budget,
        "9"
    );

    let held = bench.ledger.reserve(spend("1", "small")).await.expect("room").into_inner();
    let line = v1::HoldAmount { scope: "acme/gone".into(), resource: "cost_usd".into(), amount: "0".into() };
    let commit = v1::CommitRequest {
        request_id: id(),
        hold_id: held.hold_id,
        lines: vec![line],
        actual: true,
        ..commit
    };
    assert_eq!(bench.ledger.commit(commit).await.expect("a charge").into_inner().remaining_budget, "");

    let untold = v1::ReserveRequest { report_budget: false, ..spend("1", "small") };
    let commands =
        vec![command(1, Command::Reserve(spend("2", "small"))), command(2, Command::Reserve(untold))];
    let results = bench.ledger.batch(v1::BatchRequest { commands, ..Default::default() }).await;
    let told = results.expect("results").into_inner().results.into_iter().map(|result| match result.result {
        Some(v1::batch_result::Result::Reserve(answer)) => answer.remaining_budget,
        other => panic!("{other:?}"),
    });
    assert_eq!(Vec::from_iter(told), ["6", ""]);
}
