//! The bounds of the metrics, and traces in the log.

use quorate::client::v1;
use quorate::proto::v1::ledger_client::LedgerClient;

use super::*;

fn value(scrape: &str, series: &str) -> Option<f64> {
    scrape.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

#[tokio::test(flavor = "multi_thread")]
async fn series_per_quota_are_bounded_and_what_is_left_out_is_counted() {
    let (_cluster, http) =
        of(1, "[http]\nlisten = \"127.0.0.1:0\"\n[metrics]\nmax_depth = 2\nmax_quotas = 3\n").await;
    for (scope, limit) in [("acme", 100), ("acme/a", 10), ("acme/a/deep", 1), ("acme/b", 1), ("acme/c", 1)] {
        quota(&http, scope, limit).await;
    }
    http.post("/api/v1/allocations", memory("acme/a", 2.5)).await.expect(201);
    for (scope, amount) in [("acme/a", 8), ("acme/a/deep", 2), ("acme/c", 2)] {
        http.post("/api/v1/allocations", memory(scope, amount)).await.expect(429);
    }
    http.post("/api/v1/allocations/check?max_lag=1h", memory("acme/a", 8)).await.expect(200);
    let of_a =
        |name: &str| format!("{name}{{entity_id=\"acme/a\",level=\"scope\",resource_type=\"memory_gb\"}}");
    // Counters keep their values over a scrape.
    for _ in 0..2 {
        let reply = http.send("GET", "/metrics", "").await;
        let scrape = reply.text();
        let own = ["quota_usage", "quota_limit", "quota_utilization", "quota_violations_total"];
        assert_eq!(own.map(|name| value(scrape, &of_a(name))), [2.5, 10.0, 25.0, 1.0].map(Some), "{scrape}");
        assert_eq!(scrape.lines().filter(|line| line.starts_with("quota_usage{")).count(), 3);
        let others = [
            ("quorate_metrics_omitted_scopes", 2.0),
            ("quorate_metrics_omitted_violations_total", 2.0),
            ("quorate_commands_total{outcome=\"denied\"}", 3.0),
            ("quorate_reads_total{source=\"replica\"}", 1.0),
            ("quota_check_duration_seconds_count", 1.0),
            ("quorate_is_leader", 1.0),
        ];
        assert_eq!(
            others.map(|(series, _)| value(scrape, series)),
            others.map(|(_, value)| Some(value)),
            "{scrape}"
        );
        assert!(value(scrape, "quorate_log_fsync_duration_seconds_count") > Some(5.0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trace_leads_to_the_request_id_on_both_transports() {
    let (cluster, http) = of(1, ON).await;
    quota(&http, "acme", 20).await;
    let trace = |digit: &str, flags| format!("00-{}-{}-{flags}", digit.repeat(32), digit.repeat(16));
    let (sampled, unsampled, over_grpc) = (trace("a", "01"), trace("b", "00"), trace("c", "01"));
    let traced = http.with("traceparent", &sampled).with("x-request-id", "from-the-proxy");
    let reply = traced.post("/api/v1/allocations", memory("acme", 1)).await;
    assert_eq!(reply.header("x-request-id"), "from-the-proxy");
    http.with("traceparent", &unsampled).post("/api/v1/allocations", memory("acme", 1)).await.expect(201);
    let mut release = tonic::Request::new(v1::ReleaseRequest { hold_id: 999, ..Default::default() });
    release.metadata_mut().insert("traceparent", over_grpc.parse().unwrap());
    LedgerClient::new(cluster.nodes[0].channel()).release(release).await.unwrap_err();

    let events = http.get(&format!("/api/v1/events?from_revision={}", reply.expect(201)["revision"])).await;
    let id = |at: usize| events["events"][at]["request_id"].as_str().unwrap();
    let log = cluster.nodes[0].log();
    for (trace, id) in [(&sampled, id(0)), (&sampled, "from-the-proxy"), (&over_grpc, id(2))] {
        assert!(
            log.lines().any(|line| line.contains(trace) && line.contains(id)),
            "{trace} and {id} in {log}"
        );
    }
    assert!(!log.contains(&unsampled));
}
