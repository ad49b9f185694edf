//! HTTP in one run: allocations against unary gRPC, and the latency of the reads that dashboards and scrapers make.

use std::sync::Arc;
use std::time::Duration;

use quorate_client::Read;

use super::site::Site;
use super::tree::Tree;
use super::{BenchError, Figure, HttpCall, Observer, Options, Plan, Report, load};

/// Each is measured by one client, so that its latency has no queueing in it.
const READS: [(&str, HttpCall); 4] = [
    ("p99 of a check that may be 1 s stale", HttpCall::Check(Read::Stale(Duration::from_secs(1)))),
    ("p99 of the overview", HttpCall::Overview),
    ("p99 of the utilization", HttpCall::Utilization),
    ("p99 of a scrape", HttpCall::Scrape),
];

/// Returns the report of the allocations, with the rest as figures.
pub(super) async fn run(
    plan: &Plan,
    options: &Options,
    site: &Site,
    tree: Arc<Tree>,
    observer: Arc<dyn Observer>,
) -> Result<Report, BenchError> {
    let measure = async |plan: &Plan, http_call| {
        let options = Options { http_call, ..options.clone() };
        let report = load::run(plan, &options, site, Arc::clone(&tree), Arc::clone(&observer)).await?;
        match report.problem {
            Some(problem) if report.outcomes.useful() == 0 => {
                Err(BenchError::Plan(format!("no call succeeded: {problem}")))
            }
            _ => Ok(report),
        }
    };
    let grpc = measure(plan, None).await?;
    let mut report = measure(plan, Some(HttpCall::Allocate)).await?;
    let ratio = report.throughput() / grpc.throughput();
    report.figures.push(Figure { name: "unary gRPC", value: grpc.throughput(), unit: "/s" });
    report.figures.push(Figure { name: "HTTP against gRPC", value: ratio, unit: "" });
    report.problem = report.problem.or(grpc.problem);
    for (name, call) in READS {
        let read = measure(&Plan { clients: 1, ..plan.clone() }, Some(call)).await?;
        report.figures.push(Figure {
            name,
            value: read.latency.value_at_quantile(0.99) as f64 / 1e6,
            unit: "ms",
        });
        report.problem = report.problem.or(read.problem);
    }
    Ok(report)
}
