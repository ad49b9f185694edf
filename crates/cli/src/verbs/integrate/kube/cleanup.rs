//! `kube cleanup`: the holds of a Kubernetes cluster that is gone.

use clap::Subcommand;
use quorate_client::v1;

use super::{cluster_name, failure};
use crate::call::context::Context;
use crate::call::failure::{DIFFERS, Failure};
use crate::render::output::{one_line, or_dash, table};

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// List or release the holds and queued requests of a deleted or rebuilt cluster
    #[command(after_help = "Exit code 5: there are some, and --apply was not given.")]
    Cleanup {
        /// The name that its replicas had
        #[arg(long, value_name = "NAME", value_parser = cluster_name)]
        cluster: String,
        /// Keep the holds of the rebuilt cluster, whose namespace kube-system has this uid
        #[arg(long, value_name = "UID", value_parser = uid)]
        keep: Option<String>,
        /// Release them; in a cluster that still runs, this stops every queued workload
        #[arg(long)]
        apply: bool,
    },
}

/// The empty output of a failed `kubectl` must not release the holds of the running cluster.
fn uid(text: &str) -> Result<String, String> {
    match text.len() == 36 && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-') {
        true => Ok(text.to_ascii_lowercase()),
        false => Err("see: kubectl get namespace kube-system -o jsonpath={.metadata.uid}".to_owned()),
    }
}

impl Verb {
    pub(super) async fn run(&self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self::Cleanup { cluster, keep, apply } = self;
        let holds = quorate_kube::holds_of_cluster(&context.client, cluster, keep.as_deref())
            .await
            .map_err(failure)?;
        if *apply {
            for hold in &holds {
                quorate_kube::release_hold(&context.client, hold.hold_id).await.map_err(failure)?;
            }
        }
        let found = v1::ListHoldsResponse { holds, ..Default::default() };
        context.output.show(&found, |found| text(&found.holds, cluster, *apply))?;
        if *apply || found.holds.is_empty() { Ok(()) } else { Err(Failure::Answered(DIFFERS)) }
    }
}

fn text(holds: &[v1::Hold], cluster: &str, is_applied: bool) -> String {
    if holds.is_empty() {
        return format!("nothing is left of the cluster {cluster}");
    }
    let rows = holds.iter().map(|it| {
        vec![
            it.hold_id.to_string(),
            one_line(&it.consumer),
            one_line(&it.job),
            or_dash(it.labels.get("cluster-uid").map(|uid| one_line(uid))),
        ]
    });
    let verdict = if is_applied { "released" } else { "left; to release them, add --apply" };
    format!("{}\n\n{} {verdict}", table(&["#hold", "consumer", "job", "cluster uid"], rows), holds.len())
}
