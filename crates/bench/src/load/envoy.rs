//! Envoy's rate limit service against unary gRPC, on the same nodes in one run.

use std::sync::Arc;
use std::time::Duration;

use quorate_client::channel_settings;
use quorate_proto::Codec;
use quorate_proto::envoy::{Code, Descriptor, Entry, PATH, RateLimitRequest, RateLimitResponse};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;

use super::Asker;
use crate::meter::{Outcome, Outcomes};
use crate::site::Site;
use crate::tree::Tree;
use crate::{BenchError, Figure, Observer, Options, Plan, Report};

const DOMAIN: &str = "bench";

/// A budget of the built-in catalogue.
const BUDGET: &str = "api_calls";

/// The configuration of the nodes: a descriptor has one entry per level of the tree.
pub(crate) fn rule(depth: usize) -> String {
    let keys: Vec<String> = (0..depth).map(|level| level.to_string()).collect();
    let scope = keys.join("}/{");
    format!(
        "\n[[envoy.rules]]\ndomain = {DOMAIN:?}\ndescriptor = {keys:?}\nscope = \"{{{scope}}}\"\nresource = {BUDGET:?}\n"
    )
}

pub(crate) async fn compare(
    plan: &Plan,
    options: &Options,
    site: &Site,
    endpoints: &[String],
    tree: Arc<Tree>,
    observer: Arc<dyn Observer>,
) -> Result<Report, BenchError> {
    tree.add_daily_budgets(&site.client_of_leader(&plan.client)?, BUDGET).await?;
    let unary = super::run(plan, options, site, Arc::clone(&tree), Arc::clone(&observer)).await?;
    if unary.outcomes.useful() == 0 {
        return Ok(unary);
    }
    let mut options = options.clone();
    for _ in 0..plan.connections.clamp(1, plan.clients) {
        for node in site.asked(plan.target) {
            let endpoint = channel_settings(&endpoints[node]).map_err(BenchError::client("make a client"))?;
            options.envoy_channels.push(endpoint.connect_lazy());
        }
    }
    let mut report = super::run(plan, &options, site, tree, observer).await?;
    let ratio = report.throughput() / unary.throughput();
    report.throughput_of = Some("decisions");
    report.facts.retain(|(name, _)| *name != "work");
    report.facts.insert(0, ("work", "one descriptor per call of Envoy's rate limit service".to_owned()));
    report.figures.push(Figure { name: "unary gRPC", value: unary.throughput(), unit: "/s" });
    report.figures.push(Figure { name: "Envoy against gRPC", value: ratio, unit: "" });
    report.problem = report.problem.or(unary.problem);
    Ok(report)
}

impl Asker {
    pub(super) async fn envoy(mut self, channel: Channel, timeout: Duration) {
        let (mut grpc, template) = (Grpc::new(channel), self.tree.reserve(0));
        while let Some(due) = self.course.next().await {
            let line = self.reservation(&template).lines.remove(0);
            let entry =
                |(level, name): (usize, &str)| Entry { key: level.to_string().into(), value: name.into() };
            let entries = line.scope.split('/').enumerate().map(entry).collect();
            let request = RateLimitRequest {
                domain: DOMAIN.to_owned(),
                descriptors: vec![Descriptor { entries, ..Descriptor::default() }],
                hits_addend: line.amount.parse().expect("the workloads have small whole amounts"),
            };
            let outcome = match call(&mut grpc, request, timeout).await {
                Ok(Code::Ok) => Outcome::Done,
                Ok(_) => {
                    self.meter.trouble(|| "the answer was OVER_LIMIT".to_owned());
                    Outcome::Denied
                }
                Err(problem) => {
                    self.meter.trouble(|| problem);
                    Outcome::Unknown
                }
            };
            self.meter.note(due, Outcomes::of_one(outcome));
        }
    }
}

async fn call(
    grpc: &mut Grpc<Channel>,
    request: RateLimitRequest,
    timeout: Duration,
) -> Result<Code, String> {
    let mut request = tonic::Request::new(request);
    request.set_timeout(timeout);
    grpc.ready().await.map_err(|error| error.to_string())?;
    let codec = Codec::<RateLimitRequest, RateLimitResponse>::default();
    let response = grpc.unary(request, PathAndQuery::from_static(PATH), codec).await;
    Ok(response.map_err(|status| status.message().to_owned())?.get_ref().overall_code())
}
