//! What each projection must say, from the events and the state.

use super::*;

/// Everything that projections say, against the events and the state.
pub(super) fn check(source: &Source) {
    check_proofs(source);
    check_history(source);
    check_usage(source);
    check_holders(source);
    check_denials(source);
}

pub(super) fn check_proofs(source: &Source) {
    let mut edge = Edge::default();
    let tree = Tree::open(&*source.store).expect("a tree");
    for event in source.events() {
        edge.push(merkle::leaf(&prost::Message::encode_to_vec(&event)));
        if edge.size() % 37 == 0 || edge.size() == source.head() {
            assert_eq!(tree.root(edge.size()).expect("a root"), edge.root(), "size {}", edge.size());
            assert_eq!(tree.edge(edge.size()).expect("an edge"), edge);
        }
    }
    assert_eq!(tree.size(), source.head());
}

pub(super) fn check_history(source: &Source) {
    let events = source.events();
    let mut quotas: BTreeMap<(u32, u32), Vec<Revision>> = BTreeMap::new();
    let mut holds: BTreeMap<HoldId, Vec<Revision>> = BTreeMap::new();
    let mut jobs: BTreeMap<String, Vec<Revision>> = BTreeMap::new();
    let mut job_of: BTreeMap<HoldId, String> = BTreeMap::new();
    for event in &events {
        for touched in &event.touched {
            quotas.entry((touched.scope_id, touched.resource_id)).or_default().push(event.revision);
        }
        let hold = match event.body.as_ref().expect("a body") {
            Body::Reserved(body) => {
                job_of.insert(event.revision, body.job.clone());
                event.revision
            }
            Body::Committed(body) => body.hold_id,
            Body::Released(body) => body.hold_id,
            Body::Expired(body) => body.hold_id,
            Body::Renewed(body) => body.hold_id,
            Body::Resized(body) => body.hold_id,
            Body::LeaseReported(body) => body.hold_id,
            _ => continue,
        };
        holds.entry(hold).or_default().push(event.revision);
        if let Some(job) = job_of.get(&hold).filter(|job| !job.is_empty()) {
            jobs.entry(job.clone()).or_default().push(event.revision);
        }
    }
    let quotas = quotas.into_iter().map(|((scope, resource), revisions)| {
        (Subject::Quota(ledger::ScopeId(scope), ledger::ResourceId(resource)), revisions)
    });
    let holds = holds.into_iter().map(|(hold, revisions)| (Subject::Hold(hold), revisions));
    let jobs = jobs.into_iter().map(|(job, revisions)| (Subject::Job(job), revisions));
    for (subject, expected) in quotas.chain(holds).chain(jobs) {
        for newest_first in [false, true] {
            let mut expected = expected.clone();
            if newest_first {
                expected.reverse();
            }
            // In pages of every size that matters, and all at once.
            for size in [1, 3, 1_000] {
                let (mut found, mut from) = (Vec::<Revision>::new(), None);
                loop {
                    let page = history::revisions(
                        &*source.store,
                        &subject,
                        subject.hold(),
                        newest_first,
                        from,
                        size,
                    );
                    let page = page.expect("a page");
                    found.extend(&page);
                    from = page.last().copied();
                    if page.len() < size {
                        break;
                    }
                }
                assert_eq!(found, expected, "{subject:?} by {size}, newest first: {newest_first}");
            }
        }
    }
}

pub(super) fn check_usage(source: &Source) {
    let now = source.state.lock().unwrap().time();
    let mut changes: BTreeMap<(u32, u32), Vec<(u64, Decimal)>> = BTreeMap::new();
    let number = |text: &str| text.parse::<Decimal>().expect("a number");
    for event in source.events() {
        for touched in &event.touched {
            let taken = number(&touched.used) + number(&touched.held);
            changes
                .entry((touched.scope_id, touched.resource_id))
                .or_default()
                .push((event.log_time_ms, taken));
        }
    }
    for (&(scope, resource), changes) in &changes {
        for (period, kept) in [(Period::Minute, 40 * 60), (Period::Hour, 80 * 24), (Period::Day, 400)] {
            let length = period.length();
            let end = (now / length + 1) * length;
            for (from, to) in [
                (end - 60.min(kept) * length, end),
                (end.saturating_sub(kept * length), end.saturating_sub((kept - 50) * length)),
            ] {
                let account = (ledger::ScopeId(scope), ledger::ResourceId(resource));
                let series = usage::series(&*source.store, account, period, (from, to), now);
                let series = series.expect("a series");
                let expected: Vec<_> = (from / length..to / length)
                    .map(|number| bucket(changes, number * length, length, now))
                    .collect();
                assert_eq!(series, expected, "{account:?} {period:?} from {from} to {to}");
            }
        }
    }
}

/// One period, from all changes.
pub(super) fn bucket(changes: &[(u64, Decimal)], start: u64, length: u64, now: u64) -> usage::Bucket {
    let passed = length.min(now - start + 1);
    let (mut taken, mut area, mut at) = (Decimal::ZERO, Decimal::ZERO, start);
    for (_, amount) in changes.iter().take_while(|(time, _)| *time < start) {
        taken = *amount;
    }
    let mut peak = taken;
    for (time, amount) in changes.iter().filter(|(time, _)| (start..start + length).contains(time)) {
        area += taken * Decimal::from(time - at);
        (taken, at) = (*amount, *time);
        peak = peak.max(taken);
    }
    area += taken * Decimal::from(start + passed - at);
    usage::Bucket { start, last: taken, peak, average: area / Decimal::from(passed) }
}

/// All holders, page by page.
pub(super) fn all_holders(
    source: &Source,
    scope: &Path,
    resource: ledger::ResourceId,
) -> Vec<(Holder, holders::Amounts)> {
    let mut all: Vec<(Holder, holders::Amounts)> = Vec::new();
    loop {
        let after = all.last().map(|(holder, amounts)| (amounts.taken(), holder.clone()));
        let (page, has_more) =
            holders::largest(&*source.store, scope, resource, after.as_ref(), 3).expect("holders");
        assert!(page.len() == 3 || !has_more);
        all.extend(page);
        if !has_more {
            let names: BTreeSet<_> = all.iter().map(|(holder, _)| holder).collect();
            assert_eq!(names.len(), all.len(), "nobody is on two pages");
            return all;
        }
    }
}

/// Who takes what, from the live holds; and what was consumed of budgets stays with whoever did.
pub(super) fn check_holders(source: &Source) {
    let state = source.state.lock().unwrap();
    for scope in SCOPES.iter().filter_map(|path| state.scope_at(&Path::parse(path).unwrap())) {
        let resource = state.resource_id(&ledger::Name::parse("memory_gb").unwrap()).unwrap();
        let mut expected: BTreeMap<Holder, (Decimal, Decimal)> = BTreeMap::new();
        for hold in state.live_holds_from(0) {
            let holder = match hold.tags().consumer {
                Some(consumer) => Holder::Consumer(consumer.to_owned()),
                None => Holder::Actor(hold.actor().to_owned()),
            };
            for line in hold.lines.iter().filter(|line| line.resource == resource) {
                if state.scope(line.scope).path.is_within(&scope.path) {
                    let sum = expected.entry(holder.clone()).or_default();
                    sum.0 += line.used.number();
                    sum.1 += line.held.number();
                }
            }
        }
        let found = all_holders(source, &scope.path, resource);
        assert!(found.is_sorted_by(|one, other| one.1.taken() >= other.1.taken()));
        let found: BTreeMap<_, _> =
            found.into_iter().map(|(holder, amounts)| (holder, (amounts.used, amounts.held))).collect();
        assert_eq!(found, expected, "{}", scope.path);

        // A budget: whatever anybody has consumed adds up to what is used.
        let budget = state.resource_id(&ledger::Name::parse("gpu_hours").unwrap()).unwrap();
        let found = all_holders(source, &scope.path, budget);
        let sum = |of: fn(&holders::Amounts) -> Decimal| {
            found.iter().map(|(_, amounts)| of(amounts)).sum::<Decimal>()
        };
        let account = scope.account(budget);
        let taken =
            account.map_or_else(Default::default, |account| (account.used.number(), account.held.number()));
        assert_eq!((sum(|amounts| amounts.used), sum(|amounts| amounts.held)), taken, "{}", scope.path);
    }
}

pub(super) fn check_denials(source: &Source) {
    let counts = denials::counts(&*source.store, None, (0, u64::MAX), |_, _| true).expect("counts");
    let mut expected: BTreeMap<(String, String), u64> = BTreeMap::new();
    for event in source.events() {
        let Some(Body::Rejected(body)) = &event.body else { continue };
        let rejection = body.rejection.as_ref().expect("a rejection");
        match &rejection.reason {
            Some(v1::rejection::Reason::Denied(denied)) => {
                for blocking in &denied.blocking {
                    *expected.entry(("DENIED".into(), blocking.scope.clone())).or_default() += 1;
                }
            }
            _ => {
                let label = quorate_describe::label(rejection).to_owned();
                *expected.entry((label, String::new())).or_default() += 1;
            }
        }
    }
    let mut found: BTreeMap<(String, String), u64> = BTreeMap::new();
    for (kind, count) in counts {
        *found.entry((kind.reason.to_uppercase().replace(' ', "_"), kind.scope)).or_default() += count.count;
    }
    let expected: BTreeMap<_, _> = expected
        .into_iter()
        .map(|((reason, scope), count)| ((reason.to_uppercase().replace(' ', "_"), scope), count))
        .collect();
    assert_eq!(found, expected);
}
