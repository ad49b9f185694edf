//! Cost reports, prices, bookings and periods, as one node answers them.

use super::*;

const DAY_MS: u64 = 86_400_000;

fn lines(scope: &str, resource: &str, amount: &str) -> Vec<v1::HoldAmount> {
    vec![v1::HoldAmount { scope: scope.into(), resource: resource.into(), amount: amount.into() }]
}

impl Bench {
    /// With budgets at `acme`; a call costs 0.25.
    async fn priced() -> Self {
        let mut bench = Self::new().await;
        for resource in ["api_calls", "cost_usd"] {
            let policy = v1::Policy { limit: limit("1000"), ..Default::default() };
            let request = v1::SetQuotaRequest { resource: resource.into(), ..set_quota("acme", policy) };
            bench.quotas.set_quota(request).await.expect("a quota");
        }
        bench.price("", "0.25", 0).await;
        bench
    }

    async fn price(&mut self, scope: &str, amount: &str, effective_at_ms: u64) {
        let request = v1::SetPriceRequest {
            request_id: id(),
            resource: "api_calls".into(),
            scope: scope.into(),
            amount: amount.into(),
            effective_at_ms,
            ..Default::default()
        };
        self.quotas.set_price(request).await.expect("a price");
    }

    async fn add_scope(&mut self, path: &str) {
        let request = v1::CreateScopeRequest { request_id: id(), path: path.into(), ..Default::default() };
        self.quotas.create_scope(request).await.expect("a scope");
    }

    async fn spend(&mut self, consumer: &str, lines: Vec<v1::HoldAmount>) {
        let labels = [("team".to_owned(), format!("of-{consumer}"))].into();
        let request = v1::ConsumeRequest {
            request_id: id(),
            lines,
            consumer: consumer.into(),
            labels,
            ..Default::default()
        };
        self.ledger.consume(request).await.expect("room");
    }

    async fn report(&mut self, scope: &str, by: &str) -> Result<v1::GetCostReportResponse, Status> {
        let request = v1::GetCostReportRequest { scope: scope.into(), by: by.into(), ..Default::default() };
        Ok(self.query.get_cost_report(request).await?.into_inner())
    }

    async fn rows(&mut self, scope: &str, by: &str) -> Vec<String> {
        let rows = self.report(scope, by).await.expect("a report").rows;
        rows.iter().map(|row| format!("{}={}", row.group, row.cost)).collect()
    }

    async fn budget(&mut self, resource: &str, kind: Option<v1::read::Kind>) -> v1::Quota {
        let request = v1::GetQuotaRequest {
            scope: "acme".into(),
            resource: resource.into(),
            read: Some(v1::Read { kind }),
        };
        self.query.get_quota(request).await.expect("a quota").into_inner().quota.expect("a quota")
    }
}

#[tokio::test]
async fn a_report_sums_to_the_root_s_counter_across_a_move_a_deletion_and_a_refund() {
    let mut bench = Bench::priced().await;
    for path in ["acme/web", "acme/ml/moved", "acme/ml/gone"] {
        bench.add_scope(path).await;
    }
    bench.spend("ann", lines("acme/ml/moved", "api_calls", "40")).await;
    bench.spend("bob", lines("acme/ml/gone", "api_calls", "8")).await;
    bench.spend("bob", lines("acme", "cost_usd", "0.5")).await;
    assert_eq!(bench.rows("acme", "scope").await, ["acme/ml=12", "acme=0.5"]);

    let (path, to) = ("acme/ml/moved".into(), "acme/web/moved".into());
    bench
        .quotas
        .move_scope(v1::MoveScopeRequest { request_id: id(), path, to, ..Default::default() })
        .await
        .expect("moved");
    let delete =
        v1::DeleteScopeRequest { request_id: id(), path: "acme/ml/gone".into(), ..Default::default() };
    bench.quotas.delete_scope(delete).await.expect("deleted");
    bench.add_scope("acme/ml/gone").await;
    let lines = lines("acme/web/moved", "api_calls", "4");
    let refund = v1::RefundRequest { request_id: id(), lines, consumer: "ann".into(), ..Default::default() };
    bench.ledger.refund(refund).await.expect("refunded");

    let used = bench.budget("cost_usd", None).await.counters.expect("counters").used;
    assert_eq!(used, "11.5");
    for (by, rows) in [
        ("scope", &["acme/ml=11", "acme=0.5"][..]),
        ("resource", &["api_calls=11", "cost_usd=0.5"]),
        ("consumer", &["ann=9", "bob=2.5"]),
        ("label:team", &["of-ann=10", "of-bob=2.5", "=-1"]),
    ] {
        assert_eq!(bench.rows("acme", by).await, rows);
        assert_eq!(bench.report("acme", by).await.expect("a report").total, used);
    }
    assert_eq!(bench.rows("acme/ml", "").await, ["acme/ml/moved=9", "acme/ml/gone=2"]);
    assert_eq!(bench.rows("acme/web/moved", "").await, ["acme/web/moved=9"]);
    assert_eq!(bench.report("acme/ml/gone", "").await.expect("a report").total, "0");
    assert_eq!(bench.report("acme", "label:").await.expect_err("no key").code(), Code::InvalidArgument);
    assert_eq!(bench.report("nobody", "").await.expect_err("unknown").code(), Code::NotFound);
}

fn invoice(group_by: &[&str], tz: &str) -> v1::GetCostReportRequest {
    let group_by = group_by.iter().map(|group| (*group).to_owned()).collect();
    v1::GetCostReportRequest { scope: "acme".into(), group_by, tz: tz.into(), ..Default::default() }
}

fn line_texts(report: &v1::GetCostReportResponse) -> Vec<String> {
    let text = |line: &v1::CostLine| {
        format!("{} {}x{}={}", line.groups.join(" "), line.quantity(), line.unit_price(), line.cost)
    };
    report.lines.iter().map(text).collect()
}

#[tokio::test]
async fn the_pages_of_an_invoice_have_each_line_once() {
    let mut bench = Bench::priced().await;
    bench.spend("bob", lines("acme", "api_calls", "4")).await;
    bench.spend("ann", lines("acme/ml", "api_calls", "8")).await;
    bench.price("", "10", 0).await;
    bench.spend("ann", lines("acme/ml", "api_calls", "1")).await;
    bench.spend("ann", lines("acme", "cost_usd", "3")).await;
    let mut request = v1::GetCostReportRequest { page_size: 1, ..invoice(&["consumer", "resource"], "") };
    for (line, omitted) in [
        ("ann api_calls 8x0.25=2", "14"),
        ("ann api_calls 1x10=10", "6"),
        ("ann cost_usd x=3", "13"),
        ("bob api_calls 4x0.25=1", "15"),
    ] {
        let page = bench.query.get_cost_report(request.clone()).await.expect("a page").into_inner();
        assert_eq!(line_texts(&page), [line]);
        assert_eq!((page.total.as_str(), page.omitted_cost()), ("16", omitted));
        request.page_token = page.next_page_token;
    }
    assert_eq!(request.page_token, "");
    for bad in [
        invoice(&["week"], ""),
        invoice(&["day", "day"], ""),
        invoice(&["day"], "Mars/Olympus"),
        v1::GetCostReportRequest { by: "scope".into(), ..request.clone() },
        v1::GetCostReportRequest { page_token: "1".into(), ..request.clone() },
        v1::GetCostReportRequest { from_date: "2026-11-01T09:00".into(), ..request.clone() },
        v1::GetCostReportRequest { to_date: "2026-11-01".into(), to_ms: 1, ..request },
    ] {
        assert_eq!(
            bench.query.get_cost_report(bad).await.expect_err("malformed").code(),
            Code::InvalidArgument
        );
    }
}

#[tokio::test]
async fn a_roll_up_keeps_local_months_exact_and_marks_local_days_as_approximate() {
    let clock = Arc::new(SetClock(AtomicU64::new(0)));
    let mut config = config(4 << 20);
    config.max_clock_step_ms = 800 * DAY_MS;
    let store = Box::new(SimulatedStore::new(Disk::new(1)));
    let mut bench = Bench::of_config(config, Arc::clone(&clock) as Arc<dyn Clock>, store).await;
    bench.plant().await;
    let policy = v1::Policy { limit: limit("1000"), ..Default::default() };
    let quota = v1::SetQuotaRequest { resource: "api_calls".into(), ..set_quota("acme", policy) };
    bench.quotas.set_quota(quota).await.expect("a quota");
    bench.price("", "2", 0).await;

    let now = jiff::Timestamp::from_millisecond(SystemClock.now_ms().cast_signed()).expect("a time");
    let year = jiff::tz::Offset::UTC.to_datetime(now).year() + 1;
    let ms =
        |time: &str| quorate_base::values::time::parse(&format!("{year}-{time}:00+05:30")).expect("a time");
    let id_at = |time: &str| {
        let time = ms(time);
        clock.0.store(time - SystemClock.now_ms(), Ordering::Relaxed);
        format!("{:08x}-{:04x}{}", time >> 16, time & 0xffff, &id()[13..])
    };
    for (time, calls) in
        [("01-15T23:50", "1"), ("01-16T00:10", "2"), ("01-31T23:50", "4"), ("02-01T00:10", "8")]
    {
        let lines = lines("acme/ml", "api_calls", calls);
        bench
            .ledger
            .consume(v1::ConsumeRequest { request_id: id_at(time), lines, ..Default::default() })
            .await
            .expect("room");
    }
    let query = bench.query.clone();
    let read = async |request: v1::GetCostReportRequest| {
        query.clone().get_cost_report(request).await.expect("a report").into_inner()
    };
    let dated = |lines: &[&str]| lines.iter().map(|line| format!("{year}-{line}")).collect::<Vec<_>>();
    let shown = async |request| {
        let report = read(request).await;
        (line_texts(&report), report.approximate_until_ms)
    };
    let (days, months) = (invoice(&["day"], "Asia/Kolkata"), invoice(&["month", "resource"], "Asia/Kolkata"));
    assert_eq!(shown(days.clone()).await, (dated(&["01-15 x=2", "01-16 x=4", "01-31 x=8", "02-01 x=16"]), 0));

    let through_revision = bench.revision().await;
    let compact =
        v1::CompactEventsRequest { request_id: id_at("07-01T00:00"), through_revision, ..Default::default() };
    bench.events.compact_events(compact).await.expect("compacted");
    let deadline = Instant::now() + 3 * PATIENCE;
    while shown(days.clone()).await.1 == 0 {
        assert!(Instant::now() < deadline, "nothing is rolled up");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(shown(days).await, (dated(&["01-15 x=6", "01-31 x=8", "02-01 x=16"]), ms("01-16T00:00")));
    assert_eq!(shown(invoice(&["day"], "")).await, (dated(&["01-15 x=6", "01-31 x=24"]), 0));
    assert_eq!(shown(months.clone()).await, (dated(&["01 api_calls 7x2=14", "02 api_calls 8x2=16"]), 0));
    let since =
        |date: &str| v1::GetCostReportRequest { from_date: format!("{year}-{date}"), ..months.clone() };
    assert_eq!(shown(since("02-01")).await, (dated(&["02 api_calls 8x2=16"]), 0));
    assert_eq!(shown(since("01-16")).await.1, ms("01-16T00:00"));
}

#[tokio::test]
async fn lists_and_exports_page_through_labelled_prices() {
    let mut bench = Bench::priced().await;
    for scope in ["", "acme"] {
        for (model, amount) in [(Some("b"), "1"), (None, "required"), (Some("a"), "2")] {
            let request = v1::SetPriceRequest {
                request_id: id(),
                resource: "api_calls".into(),
                scope: scope.into(),
                amount: amount.into(),
                labels: model.map(|model| ("model".to_owned(), model.to_owned())).into_iter().collect(),
                ..Default::default()
            };
            bench.quotas.set_price(request).await.expect("a price");
        }
    }
    let mut request = v1::ListPricesRequest { page_size: 1, ..Default::default() };
    for expected in [
        ",,0.25,None",
        ",b,1,None",
        ",,,Some(true)",
        ",a,2,None",
        "acme,b,1,None",
        "acme,,,Some(true)",
        "acme,a,2,None",
    ] {
        let page = bench.quotas.list_prices(request.clone()).await.expect("prices").into_inner();
        let price = &page.prices[0];
        let model = price.labels.get("model").map_or("", String::as_str);
        assert_eq!(format!("{},{model},{},{:?}", price.scope, price.amount(), price.required), expected);
        request.page_token = page.next_page_token;
    }
    assert_eq!(request.page_token, "");

    let whole =
        bench.quotas.export_plan(v1::ExportPlanRequest::default()).await.expect("a plan").into_inner().plan;
    let (mut request, mut joined) =
        (v1::ExportPlanRequest { page_size: 2, ..Default::default() }, v1::Plan::default());
    loop {
        let page = bench.quotas.export_plan(request.clone()).await.expect("a page").into_inner();
        let plan = page.plan.expect("a plan");
        assert!(plan.prices.len() <= 2, "{plan:?}");
        joined.merge(&plan.encode_to_vec()[..]).expect("a plan");
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    assert_eq!((joined.prices.len(), Some(joined)), (7, whole));
}

#[tokio::test]
async fn a_read_shows_the_period_and_the_bucket_of_its_own_time() {
    let clock = Arc::new(SetClock(AtomicU64::new(0)));
    let mut bench = Bench::with(4 << 20, Arc::clone(&clock) as Arc<dyn Clock>).await;
    let policy = v1::Policy {
        limit: limit("100"),
        period: "year".into(),
        rate: "50/24h".into(),
        ..Default::default()
    };
    let request = v1::SetQuotaRequest { resource: "api_calls".into(), ..set_quota("acme", policy) };
    bench.quotas.set_quota(request).await.expect("a quota");
    bench.spend("ann", lines("acme/ml", "api_calls", "30")).await;
    let spent = bench.revision().await;
    let shown = |quota: v1::Quota| {
        let (period, bucket) = (quota.period.expect("a period"), quota.bucket.expect("a bucket"));
        [quota.counters.expect("counters").used, period.lifetime_used, bucket.tokens]
    };
    assert_eq!(shown(bench.budget("api_calls", None).await), ["30", "30", "20"]);
    clock.0.store(400 * DAY_MS, Ordering::Relaxed);
    // The leader does not believe such a jump, so a linearizable read does not either.
    assert_eq!(shown(bench.budget("api_calls", None).await), ["30", "30", "20"]);
    let local = Some(v1::read::Kind::AtLeast(spent));
    assert_eq!(shown(bench.budget("api_calls", local).await), ["0", "30", "50"]);
    let past = Some(v1::read::Kind::AtRevision(spent));
    assert_eq!(shown(bench.budget("api_calls", past).await), ["30", "30", "20"]);
}

#[tokio::test]
async fn prices_come_page_by_page_and_say_which_are_current() {
    let mut bench = Bench::priced().await;
    bench.add_scope("acme/web").await;
    bench.price("", "0.5", SystemClock.now_ms() + DAY_MS).await;
    bench.price("acme/ml", "0.1", 0).await;
    bench.price("acme/web", "0.2", 0).await;
    let mut request = v1::ListPricesRequest { scope: "acme/ml".into(), page_size: 1, ..Default::default() };
    let mut found = Vec::new();
    loop {
        let page = bench.quotas.list_prices(request.clone()).await.expect("prices").into_inner();
        found.extend(
            page.prices.iter().map(|price| format!("{} {} {}", price.scope, price.amount(), price.current)),
        );
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    assert_eq!(found, [" 0.25 true", " 0.5 false", "acme/ml 0.1 true"]);
    request.page_token = "1-2".into();
    assert_eq!(
        bench.quotas.list_prices(request).await.expect_err("nobody gave it").code(),
        Code::InvalidArgument
    );
}

#[tokio::test]
async fn bookings_are_found_by_id_scope_and_time() {
    let mut bench = Bench::new().await;
    let tomorrow = SystemClock.now_ms() + DAY_MS;
    let mut ids = Vec::new();
    for (scope, start_ms) in [("acme", tomorrow), ("acme/ml", tomorrow + DAY_MS)] {
        let (lines, end_ms) = (lines(scope, "instances", "3"), start_ms + DAY_MS);
        let request =
            v1::CreateBookingRequest { request_id: id(), lines, start_ms, end_ms, ..Default::default() };
        ids.push(bench.ledger.create_booking(request).await.expect("room").into_inner().booking_id);
    }
    for (scope, from_ms, to_ms, expected) in [
        ("", 0, 0, &ids[..]),
        ("acme/ml", 0, 0, &ids[1..]),
        ("acme", tomorrow + DAY_MS, 0, &ids[1..]),
        ("acme", 0, tomorrow + DAY_MS, &ids[..1]),
    ] {
        let request = v1::ListBookingsRequest { scope: scope.into(), from_ms, to_ms, ..Default::default() };
        let found = bench.query.list_bookings(request).await.expect("bookings").into_inner().bookings;
        assert_eq!(found.iter().map(|booking| booking.booking_id).collect::<Vec<_>>(), expected);
    }
    let get = |booking_id| v1::GetBookingRequest { booking_id, read: None };
    let booking = bench.query.get_booking(get(ids[0])).await.expect("it is there").into_inner().booking;
    let line = &booking.expect("a booking").lines[0];
    assert_eq!([&line.scope, &line.amount, &line.drawn], ["acme", "3", "0"]);
    assert_eq!(bench.query.get_booking(get(1)).await.expect_err("unknown").code(), Code::NotFound);
}

#[tokio::test]
async fn reports_views_and_batches_agree_with_the_period_and_the_bucket() {
    let mut bench = Bench::priced().await;
    let monthly = v1::Policy { limit: limit("10"), period: "year".into(), ..Default::default() };
    let hourly = v1::Policy { limit: limit("1000"), rate: "36/1000h".into(), ..Default::default() };
    for (resource, policy) in [("cost_usd", monthly), ("api_calls", hourly)] {
        let request = v1::SetQuotaRequest { resource: resource.into(), ..set_quota("acme", policy) };
        bench.quotas.set_quota(request).await.expect("a quota");
    }
    bench.spend("ann", lines("acme", "api_calls", "36")).await;

    let request = v1::GetConsumerViewRequest { scope: "acme".into(), ..Default::default() };
    let view = bench.query.get_consumer_view(request).await.expect("a view").into_inner();
    let calls = view.quotas.iter().find(|quota| quota.resource == "api_calls").expect("it is limited");
    assert_eq!(calls.available(), "0");

    let consume =
        v1::ConsumeRequest { request_id: id(), lines: lines("acme", "cost_usd", "2"), ..Default::default() };
    let command = v1::BatchCommand { tag: 0, command: Some(v1::batch_command::Command::Consume(consume)) };
    let batch = v1::BatchRequest { commands: vec![command], ..Default::default() };
    let result = bench.ledger.batch(batch).await.expect("an answer").into_inner().results.remove(0);
    let Some(v1::batch_result::Result::Rejection(rejection)) = result.result else {
        panic!("9 of 10 are spent");
    };
    let Some(v1::rejection::Reason::Denied(denied)) = rejection.reason else { panic!("not a denial") };
    assert!(denied.blocking[0].period_ends_at_ms > 0);

    let (scope, resource) = ("acme".into(), "cost_usd".into());
    let reset = v1::ResetQuotaRequest { request_id: id(), scope, resource, ..Default::default() };
    bench.quotas.reset_quota(reset).await.expect("reset");
    let report = bench.report("acme", "").await.expect("a report");
    assert_eq!((report.total.as_str(), report.period.expect("a period").spent.as_str()), ("9", "0"));
}
