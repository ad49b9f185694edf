//! The verbs that change the policy on one (scope, resource).
//!
//! Knows nothing of reservations, nor of how a quota is shown.

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};
use quorate_ledger::tree::PolicyField;

use super::autoscale::AutoscaleArgs;
use super::quota_patch::{QuotaPatch, list_caps};
use super::quota_view;
use super::quota_view::{GetQuotaArgs, ListQuotasArgs};
use crate::args::names::QuotaName;
use crate::args::policy::PolicyArgs;
use crate::args::times::Moment;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::preview::{Preview, Told, was_unchanged};
use crate::render::hold::ids_text;
use crate::render::policy::limit_text;

#[derive(Debug, Subcommand)]
pub enum QuotaCommand {
    /// Create a quota, or change the given settings of its policy; during a loan this sets the limit that holds now
    Set(Box<SetArgs>),
    /// Raise or lower a limit by an amount
    Adjust(AdjustArgs),
    /// Remove a quota; holds and lifetime totals stay counted, the use of its period does not
    Delete(ChangeArgs),
    /// Deny new requests at and below the scope until it is unlocked
    Lock(LockArgs),
    /// End a lock
    Unlock(ChangeArgs),
    /// Reset the usage of a budget in its current period
    Reset(ChangeArgs),
    /// Override the limit temporarily
    Override(OverrideArgs),
    /// Cancel a scheduled change, an override, a loan or a raise; an active one ends at once
    Cancel(CancelArgs),
    /// Transfer or lend a part of a limit to a sibling scope
    Transfer(TransferArgs),
    /// Show one quota with its counters, share, clocks and schedule
    #[command(alias = "show")]
    Get(GetQuotaArgs),
    /// Show the quotas at and below a scope, or all of them
    List(ListQuotasArgs),
}

#[derive(Debug, Args)]
pub(crate) struct Guard {
    /// Only if the quota is at this version; 0: only if there is none yet
    #[arg(long, value_name = "N")]
    if_version: Option<u64>,
    #[command(flatten)]
    preview: Preview,
}

const SET_HELP: &str = "\
Only the given settings change, and 'none' clears one. An amount is in the unit of the resource or
has its own (3Gi, 750m); a duration is like 90s or 1h30m.

Without LIMIT, a new quota inherits its limit. With --autoscale it starts at MIN, and an existing
limit outside the new bounds moves to the nearer one.";

#[derive(Debug, Args)]
#[command(after_help = SET_HELP)]
pub struct SetArgs {
    #[command(flatten)]
    quota: QuotaName,
    /// An amount, 'unlimited', or 'inherit' for no ceiling of its own [default: it stays]
    #[arg(value_parser = values::limit)]
    limit: Option<v1::Limit>,
    #[command(flatten)]
    policy: PolicyArgs,
    #[command(flatten)]
    autoscale: AutoscaleArgs,
    /// Replace the whole policy: each setting that is not given gets its default
    #[arg(long, requires = "limit")]
    replace: bool,
    /// Change only the given settings, which is the default
    #[arg(long, conflicts_with = "replace")]
    patch: bool,
    /// When it takes effect: 2026-11-21T12:00:00Z, 2026-11-21, or from now like +2h [default: at once]
    #[arg(long, value_name = "TIME")]
    at: Option<Moment>,
    /// Lower the limit even below bookings, guarantees and children's limits, and name the bookings that it breaks
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    guard: Guard,
}

#[derive(Debug, Args)]
pub struct AdjustArgs {
    #[command(flatten)]
    quota: QuotaName,
    /// Such as 5 or -2.5
    #[arg(value_parser = values::delta, allow_hyphen_values = true)]
    delta: String,
    /// Lower the limit even below bookings, guarantees and children's limits, and name the bookings that it breaks
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    guard: Guard,
}

#[derive(Debug, Args)]
pub struct ChangeArgs {
    #[command(flatten)]
    quota: QuotaName,
    #[command(flatten)]
    guard: Guard,
}

#[derive(Debug, Args)]
pub struct LockArgs {
    #[command(flatten)]
    quota: QuotaName,
    /// Shown to everyone who is refused; that of a lock that is there already stays
    #[arg(long)]
    reason: String,
    #[command(flatten)]
    guard: Guard,
}

#[derive(Debug, Args)]
pub struct OverrideArgs {
    #[command(flatten)]
    quota: QuotaName,
    /// The limit meanwhile: an amount or 'unlimited'
    #[arg(value_parser = values::limit_meanwhile)]
    limit: v1::Limit,
    /// When it begins: 2026-11-21T12:00:00Z, 2026-11-21, or from now like +2h [default: at once]
    #[arg(long, value_name = "TIME")]
    from: Option<Moment>,
    /// When the limit of the policy is back
    #[arg(long, value_name = "TIME")]
    until: Moment,
    /// Why, for those who look later
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
    /// Lower the limit even below what is booked or guaranteed, and name the bookings that it breaks
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    guard: Guard,
}

#[derive(Debug, Args)]
pub struct CancelArgs {
    #[command(flatten)]
    quota: QuotaName,
    /// The number that `quota get` shows in the schedule, or of a transfer
    id: u64,
    /// Lower the limit even below what is booked or guaranteed, and name the bookings that it breaks
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    guard: Guard,
}

#[derive(Debug, Args)]
pub struct TransferArgs {
    /// Such as memory_gb
    resource: String,
    /// Whose limit is lowered
    from: String,
    /// Whose limit is raised
    to: String,
    /// How much
    #[arg(value_parser = values::amount)]
    amount: String,
    /// When it goes back: 2026-11-21T12:00:00Z, 2026-11-21, or from now like +2h [default: never]
    #[arg(long, value_name = "TIME")]
    until: Option<Moment>,
    /// Only if the quota of FROM is at this version
    #[arg(long, value_name = "N")]
    if_from_version: Option<u64>,
    /// Only if the quota of TO is at this version
    #[arg(long, value_name = "N")]
    if_to_version: Option<u64>,
    /// Lower the limit even below what is booked or guaranteed, and name the bookings that it breaks
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    preview: Preview,
}

impl QuotaCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Get(_) | Self::List(_) => false,
            Self::Transfer(transfer) => !transfer.preview.is_wanted(),
            Self::Set(set) => !set.guard.preview.is_wanted(),
            Self::Adjust(AdjustArgs { guard, .. })
            | Self::Delete(ChangeArgs { guard, .. })
            | Self::Lock(LockArgs { guard, .. })
            | Self::Unlock(ChangeArgs { guard, .. })
            | Self::Reset(ChangeArgs { guard, .. })
            | Self::Override(OverrideArgs { guard, .. })
            | Self::Cancel(CancelArgs { guard, .. }) => !guard.preview.is_wanted(),
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Set(arguments) => arguments.run(context).await,
            Self::Adjust(arguments) => arguments.run(context).await,
            Self::Delete(arguments) => arguments.delete(context).await,
            Self::Lock(arguments) => arguments.run(context).await,
            Self::Unlock(arguments) => arguments.unlock(context).await,
            Self::Reset(arguments) => arguments.reset(context).await,
            Self::Override(arguments) => arguments.run(context).await,
            Self::Cancel(arguments) => arguments.run(context).await,
            Self::Transfer(arguments) => arguments.run(context).await,
            Self::Get(arguments) => arguments.run(context).await,
            Self::List(arguments) => arguments.run(context).await,
        }
    }
}

impl SetArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self {
            quota: QuotaName { scope, resource },
            limit,
            policy,
            autoscale,
            replace,
            patch: _,
            at,
            force,
            guard,
        } = self;
        let (keeps_approval_duration, keeps_zone_of_caps) =
            (policy.omits_approval_duration(), policy.time.implies_no_zone());
        let (mut policy, mut paths) = policy.policy(limit);
        paths.extend(autoscale.is_given().then(|| "autoscale".to_owned()));
        if paths.is_empty() {
            return Err(Failure::Usage(
                "nothing is to be changed: give LIMIT or an option, such as --soft".into(),
            ));
        }
        let mut done = match &policy.limit {
            Some(limit) => format!("set: {scope} {resource} to {}", limit_text(Some(limit))),
            None => {
                format!("changed: {scope} {resource} in {}", paths.join(", ").replace("cap_changes", "caps"))
            }
        };
        if replace {
            // Without a mask the label caps would stay.
            paths = PolicyField::whole_mask().map(|(_, name)| name.to_owned()).collect();
            list_caps(&mut policy);
            policy.autoscale = autoscale.over(None)?.map(Box::new);
        }
        let effective_at_ms = context.log_time_of(at).await?;
        let message = v1::SetQuotaRequest {
            force,
            scope,
            resource,
            policy: Some(policy),
            update_mask: Some(quorate_proto::FieldMask { paths }),
            effective_at_ms,
            effective_from_now_ms: context.distance_of(at),
            if_version: guard.if_version,
            validate_only: guard.preview.is_wanted(),
            ..Default::default()
        };
        let response = if replace {
            context.send(message, Client::set_quota).await?
        } else {
            let patch = QuotaPatch { message, autoscale, keeps_approval_duration, keeps_zone_of_caps };
            Box::pin(patch.send(context)).await?
        };
        if at.is_some() {
            done = format!("{done} from {}", context.time_text(at, effective_at_ms, response.replayed));
        }
        show(context, guard.preview, &done, &response).await
    }
}

impl AdjustArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { quota: QuotaName { scope, resource }, delta, force, guard } = self;
        let done = format!("adjusted: {scope} {resource} by {delta}");
        let message = v1::AdjustQuotaRequest {
            force,
            scope,
            resource,
            delta,
            if_version: guard.if_version,
            validate_only: guard.preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::adjust_quota).await?;
        show(context, guard.preview, &done, &response).await
    }
}

impl ChangeArgs {
    async fn delete(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { quota: QuotaName { scope, resource }, guard } = self;
        let done = format!("deleted: {scope} {resource}");
        let message = v1::DeleteQuotaRequest {
            scope,
            resource,
            if_version: guard.if_version,
            validate_only: guard.preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::delete_quota).await?;
        show(context, guard.preview, &done, &response).await
    }

    async fn reset(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { quota: QuotaName { scope, resource }, guard } = self;
        let done = format!("reset: {scope} {resource}");
        let message = v1::ResetQuotaRequest {
            scope,
            resource,
            if_version: guard.if_version,
            validate_only: guard.preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::reset_quota).await?;
        show(context, guard.preview, &done, &response).await
    }

    async fn unlock(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { quota: QuotaName { scope, resource }, guard } = self;
        let done = format!("unlocked: {scope} {resource}");
        let message = v1::UnlockQuotaRequest {
            scope,
            resource,
            if_version: guard.if_version,
            validate_only: guard.preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::unlock_quota).await?;
        show(context, guard.preview, &done, &response).await
    }
}

impl LockArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { quota: QuotaName { scope, resource }, reason, guard } = self;
        let done = format!("locked: {scope} {resource}");
        let message = v1::LockQuotaRequest {
            scope,
            resource,
            reason,
            if_version: guard.if_version,
            validate_only: guard.preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::lock_quota).await?;
        show(context, guard.preview, &done, &response).await
    }
}

impl OverrideArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { quota: QuotaName { scope, resource }, limit, from, until, reason, force, guard } = self;
        let (start_ms, end_ms) = (context.log_time_of(from).await?, context.log_time_of(Some(until)).await?);
        let limit_text = limit_text(Some(&limit));
        let mut done = format!("overridden: {scope} {resource} is {limit_text}");
        let message = v1::OverrideQuotaRequest {
            force,
            scope,
            resource,
            limit: Some(limit),
            start_ms,
            end_ms,
            start_from_now_ms: context.distance_of(from),
            end_from_now_ms: context.distance_of(Some(until)),
            reason,
            if_version: guard.if_version,
            validate_only: guard.preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::override_quota).await?;
        if from.is_some() {
            done = format!("{done} from {}", context.time_text(from, start_ms, response.replayed));
        }
        let done = format!("{done} until {}", context.time_text(Some(until), end_ms, response.replayed));
        show(context, guard.preview, &done, &response).await
    }
}

impl CancelArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { quota: QuotaName { scope, resource }, id, force, guard } = self;
        let done = format!("cancelled: number {id} of {scope} {resource}");
        let message = v1::CancelScheduleRequest {
            force,
            scope,
            resource,
            schedule_id: id,
            if_version: guard.if_version,
            validate_only: guard.preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::cancel_schedule).await?;
        show(context, guard.preview, &done, &response).await
    }
}

impl TransferArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { resource, from, to, amount, until, if_from_version, if_to_version, force, preview } = self;
        let until_ms = context.log_time_of(until).await?;
        let mut done = format!("transferred: {amount} {resource} from {from} to {to}");
        let message = v1::TransferQuotaRequest {
            force,
            resource,
            from,
            to,
            amount,
            until_ms,
            until_from_now_ms: context.distance_of(until),
            if_from_version,
            if_to_version,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::transfer_quota).await?;
        if until_ms > 0 {
            done = format!("{done} until {}", context.time_text(until, until_ms, response.replayed));
        }
        show(context, preview, &done, &response).await
    }
}

async fn show(
    context: &mut Context<'_>,
    preview: Preview,
    done: &str,
    response: &v1::QuotaChangeResponse,
) -> Result<(), Failure> {
    let now_ms = context.now_ms();
    let unchanged = was_unchanged(context, preview, response.revision).await;
    context.output.show(response, |response| changed(preview, done, response, unchanged, now_ms))?;
    Ok(())
}

fn changed(
    preview: Preview,
    done: &str,
    response: &v1::QuotaChangeResponse,
    unchanged: bool,
    now_ms: u64,
) -> String {
    let v1::QuotaChangeResponse { version, quota, .. } = response;
    let told = Told { unchanged, ..response.into() };
    if !preview.is_wanted() {
        let done = format!("{done}, now version {version},");
        let broken = match &response.broken_booking_ids[..] {
            [] => String::new(),
            ids => format!("\n  warning: these bookings no longer fit: {}", ids_text(ids)),
        };
        return format!("{}{broken}", preview.sentence(&done, &told));
    }
    let after = match quota {
        Some(quota) => format!("and the quota would be:\n{}", quota_view::details(quota, now_ms)),
        None => "and there would be no quota\n".to_owned(),
    };
    format!("{}{after}", preview.sentence(done, &told))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_one_sentence() {
        let response =
            v1::QuotaChangeResponse { version: 3, revision: 8, replayed: true, ..Default::default() };
        assert_eq!(
            changed(Preview::default(), "locked: acme gpu", &response, false, 0),
            "locked: acme gpu, now version 3, at revision 8 (replayed)"
        );
    }
}
