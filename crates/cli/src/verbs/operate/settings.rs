//! `cluster settings`, and what `cluster status` says of the tables that they bound.

use clap::Args;
use quorate_client::{Client, v1};
use quorate_codec::settings::Setting;
use quorate_describe::span_text;

use crate::args::times::span;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::preview::{Preview, Told, was_unchanged};
use crate::render::output::fields;
use crate::render::settings::{rows, text};

#[derive(Debug, Args)]
pub struct SettingsArgs {
    #[command(flatten)]
    changes: Changes,
    /// Say what would be done, or why it would be refused, and change nothing
    #[arg(long, requires = "Changes")]
    preview: bool,
}

#[derive(Debug, Args)]
struct Changes {
    /// How many outcomes are remembered under request ids, at some 128 bytes each
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(Setting::RequestCapacity.range()))]
    request_capacity: Option<u64>,
    /// How long new idempotency keys are remembered: 1s to 365d
    #[arg(long, value_name = "DURATION", value_parser = key_window)]
    key_window: Option<u64>,
    /// How many outcomes are remembered under idempotency keys, at some 70 bytes each
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(Setting::KeyCapacity.range()))]
    key_capacity: Option<u64>,
    /// How many scopes a tenant's subtree may have before the tenant can make no more
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(Setting::ScopeLimit.range()))]
    scope_limit: Option<u64>,
    /// How many live holds and booked windows a tenant's subtree may have; 0 for any number
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(Setting::HoldLimit.range()))]
    hold_limit: Option<u64>,
    /// How many holds one log entry charges for time or for a new price
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(Setting::AccrualBatch.range()))]
    accrual_batch: Option<u64>,
    /// How far ahead a tenant's booking may end; 0s for any time
    #[arg(long, value_name = "DURATION", value_parser = quorate_base::values::duration::parse)]
    booking_horizon: Option<u64>,
    /// How many queued requests a tenant's subtree may have
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(Setting::WaiterLimit.range()))]
    waiter_limit: Option<u64>,
    /// How long smaller requests may overtake the head of a queue
    #[arg(long, value_name = "DURATION", value_parser = quorate_base::values::duration::parse)]
    backfill_window: Option<u64>,
    /// How many values of a label get a counter of their own in one window of a cap
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(Setting::CapValues.range()))]
    cap_values: Option<u64>,
}

fn key_window(text: &str) -> Result<u64, String> {
    let (ms, range) = (span(text)?, Setting::KeyWindow.range());
    if range.contains(&ms) {
        Ok(ms)
    } else {
        Err(format!("give {} to {}", span_text(*range.start()), span_text(*range.end())))
    }
}

impl SettingsArgs {
    fn asked(&self) -> Option<v1::ClusterSettings> {
        let Changes {
            request_capacity,
            key_window,
            key_capacity,
            scope_limit,
            hold_limit,
            accrual_batch,
            booking_horizon,
            waiter_limit,
            backfill_window,
            cap_values,
        } = self.changes;
        Some(v1::ClusterSettings {
            request_capacity,
            key_window_ms: key_window,
            key_capacity,
            scope_limit,
            hold_limit,
            accrual_batch,
            booking_horizon_ms: booking_horizon,
            waiter_limit,
            backfill_window_ms: backfill_window,
            cap_values,
        })
        .filter(|asked| *asked != v1::ClusterSettings::default())
    }

    pub(crate) fn has_request_id(&self) -> bool {
        self.asked().is_some() && !self.preview
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Some(asked) = self.asked() else {
            let response =
                context.client.get_cluster_settings(v1::GetClusterSettingsRequest::default()).await?;
            let show = |response: &v1::GetClusterSettingsResponse| fields(&rows(response.settings.as_ref()));
            return Ok(context.output.show(&response, show)?);
        };
        let (done, preview) = (format!("set: {}", text(Some(&asked))), Preview::from(self.preview));
        let message = v1::UpdateClusterSettingsRequest {
            settings: Some(asked),
            validate_only: self.preview,
            ..Default::default()
        };
        let response = context.send(message, Client::update_cluster_settings).await?;
        let unchanged = was_unchanged(context, preview, response.revision).await;
        context
            .output
            .show(&response, |response| preview.sentence(&done, &Told { unchanged, ..response.into() }))?;
        Ok(())
    }
}

/// The node that has applied most, of those that report on their state.
pub(crate) fn newest(nodes: &[v1::NodeStatus]) -> Option<&v1::NodeStatus> {
    let telling = nodes.iter().filter(|node| node.idempotency.is_some());
    telling.max_by_key(|node| node.applied_index)
}

/// What stands below the table of nodes.
pub(crate) fn windows(status: &v1::IdempotencyStatus) -> String {
    let line = |what, window_ms, used, capacity| {
        format!("\n{what}: remembered for {}; table {used} of {capacity}", span_text(window_ms))
    };
    let mut text =
        line("request ids", status.request_window_ms, status.request_table_used, status.request_capacity);
    if status.key_capacity > 0 {
        text += &line("idempotency keys", status.key_window_ms, status.key_table_used, status.key_capacity);
        text.extend(
            status.key_table_full_in_ms.map(|ms| format!("; full in {} at this rate", span_text(ms))),
        );
    }
    format!("\n{text}")
}
