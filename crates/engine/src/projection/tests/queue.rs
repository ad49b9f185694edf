//! Waiters and victims in the history and among the holders.

use super::*;

fn wait(priority: i32) -> Message {
    let line = v1::Line {
        scope: "beta".into(),
        resource: "memory_gb".into(),
        amount: "9".into(),
        ..Default::default()
    };
    Message::Reserve(v1::ReserveRequest {
        lines: vec![line],
        job: format!("job {priority}"),
        commit: true,
        preemptible: true,
        priority,
        wait_ms: Some(600_000),
        ..Default::default()
    })
}

#[test]
fn a_grant_from_the_queue_belongs_to_the_hold_the_job_and_the_actor_that_waited() {
    let source = Source::new();
    Story::begin(&source, 0);
    source.entry(vec![(
        "",
        Message::UpgradeCluster(v1::UpgradeClusterRequest { version: 14, ..Default::default() }),
    )]);
    let holds = [("alice", 1), ("bob", 2), ("carol", 0)].map(|(actor, priority)| {
        let hold = source.head() + 1;
        source.entry(vec![(actor, wait(priority))]);
        [Subject::Hold(hold), Subject::Job(format!("job {priority}"))]
    });
    for _ in 0..2 {
        source.now.fetch_add(300_000, Ordering::SeqCst);
        source.entry(Vec::new());
    }
    run(&mut runner(&source));
    let events = source.events();
    let kind = |revision: Revision| events[revision as usize - 1].body.as_ref().expect("a body").field_name();
    let expected = ["reserved preempted expired", "queued earmarked reserved", "queued dequeued"];
    for (subjects, expected) in holds.iter().zip(expected) {
        for subject in subjects {
            let found = history::revisions(&*source.store, subject, subject.hold(), false, None, 10)
                .expect("a history");
            assert_eq!(found.into_iter().map(kind).collect::<Vec<_>>().join(" "), expected, "{subject:?}");
        }
    }
    check_holders(&source);
}
