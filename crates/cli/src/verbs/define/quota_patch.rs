//! Sends the patch of `quota set`.
//!
//! The ledger merges fields and caps. Where a flag names only a part of a field, or the quota may be missing, the patch
//! is completed from the present quota.

use quorate_base::reason;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, Read, v1};

use super::autoscale::{AutoscaleArgs, amount_of};
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::plan::document;

pub(super) struct QuotaPatch {
    /// With the fields that the flags name, apart from the settings of autoscaling.
    pub(super) message: v1::SetQuotaRequest,
    pub(super) autoscale: AutoscaleArgs,
    pub(super) keeps_approval_duration: bool,
    /// The period is cleared, and the time zone stays if caps use it.
    pub(super) keeps_zone_of_caps: bool,
}

impl QuotaPatch {
    pub(super) async fn send(&self, context: &Context<'_>) -> Result<v1::QuotaChangeResponse, Failure> {
        self.check_cut(&context.client).await?;
        self.send_completed(context).await.map_err(|failure| self.with_remedy(failure))
    }

    /// Refuses a lower limit under a burst that stays, because requests could still take the whole burst.
    async fn check_cut(&self, client: &Client) -> Result<(), Failure> {
        let Some(new) = self.message.policy.as_ref().and_then(limit_amount) else { return Ok(()) };
        if self.names("burst") {
            return Ok(());
        }
        let present = match self.read(client).await {
            // The command reports an unknown scope itself.
            Err(ClientError::Rejected { .. }) => return Ok(()),
            present => present?.and_then(|quota| quota.policy).unwrap_or_default(),
        };
        let burst = &present.burst;
        let Some(old) = limit_amount(&present) else { return Ok(()) };
        if burst.is_empty() {
            return Ok(());
        }
        let resources = document::resources(client).await?;
        if let Some(resource) = resources.iter().find(|resource| resource.name == self.message.resource)
            && let Some((new, old)) = amount_of(resource, new).zip(amount_of(resource, old))
            && new < old
        {
            return Err(Failure::Usage(format!(
                "requests could still take the burst of {burst} above the lower limit; give --burst too, or --burst none"
            )));
        }
        Ok(())
    }

    /// A new limit may contradict a soft or burst limit that the command does not name, such as that of a tier.
    fn with_remedy(&self, mut failure: Failure) -> Failure {
        if let Failure::Client(ClientError::Rejected { rejection: Some(rejection), .. }) = &mut failure
            && let Some(Reason::Malformed(malformed)) = &mut rejection.reason
            && let Some(field @ ("soft" | "burst")) = malformed.field.strip_prefix("policy.")
            && !self.names(field)
        {
            malformed.problem =
                format!("{}; change it too, or clear it with --{field} none", malformed.problem);
        }
        failure
    }

    fn names(&self, field: &str) -> bool {
        self.message.update_mask.iter().flat_map(|mask| &mask.paths).any(|path| path == field)
    }

    async fn send_completed(&self, context: &Context<'_>) -> Result<v1::QuotaChangeResponse, Failure> {
        let (client, has_key) = (&context.client, context.key.is_some());
        let policy = self.message.policy.clone().unwrap_or_default();
        if has_key && policy.limit.is_none() && self.autoscale.needs_present() {
            let problem = "--key: without LIMIT, autoscaling depends on the present limit, so a repeat would be another \
                           command: give LIMIT, or repeat with --request-id";
            return Err(Failure::Usage(problem.to_owned()));
        }
        let may_create = self.may_create() && (policy.limit.is_none() || !policy.cap_changes.is_empty());
        // Refuses settings beside `--autoscale none`.
        if !self.autoscale.needs_present() {
            self.autoscale.over(None)?;
        }
        let plain = || context.send(self.message.clone(), Client::set_quota);
        if !may_create && !self.copies_settings() {
            return Ok(plain().await?);
        }
        let present = match self.read(client).await {
            // The command reports an unknown scope itself, and may be allowed where the read is not.
            Err(ClientError::Rejected { .. }) if !self.copies_settings() => return Ok(plain().await?),
            present => present?,
        };
        let message = self.completed(client, present.as_ref(), has_key).await?;
        let error = match context.send(message, Client::set_quota).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        // A repeat is the same command only if it is made of the quota that the first attempt saw.
        let before = match reason_of(&error) {
            Some(Reason::RequestIdReused(first)) => {
                let before = client.reading(Read::AtRevision(first.first_revision.saturating_sub(1)));
                let Ok(quota) = self.read(&before).await else { return Err(error.into()) };
                quota
            }
            Some(Reason::PreconditionFailed(failed)) if failed.reason == reason::KEY_REUSED => None,
            _ => return Err(error.into()),
        };
        let Ok(message) = self.completed(client, before.as_ref(), has_key).await else {
            return Err(error.into());
        };
        Ok(context.send(message, Client::set_quota).await?)
    }

    /// A scheduled change names no more than its flags, since the quota may be another by then.
    fn may_create(&self) -> bool {
        self.message.effective_at_ms == 0
    }

    fn copies_settings(&self) -> bool {
        self.autoscale.needs_present()
            || self.keeps_approval_duration
            || self.keeps_zone_of_caps
            || self.anchor_needs_zone()
    }

    /// The node converts an anchor with an offset by the zone in the same request.
    fn anchor_needs_zone(&self) -> bool {
        !self.names("tz") && self.message.policy.as_ref().is_some_and(|policy| has_offset(&policy.anchor))
    }

    async fn read(&self, client: &Client) -> Result<Option<v1::Quota>, ClientError> {
        match client.get_quota(&self.message.scope, &self.message.resource).await {
            Err(error) if matches!(reason_of(&error), Some(Reason::UnknownQuotas(_))) => Ok(None),
            answer => Ok(answer?.quota),
        }
    }

    async fn completed(
        &self,
        client: &Client,
        quota: Option<&v1::Quota>,
        has_key: bool,
    ) -> Result<v1::SetQuotaRequest, Failure> {
        let mut message = self.message.clone();
        let present = quota.and_then(|quota| quota.policy.clone()).unwrap_or_default();
        let policy = message.policy.get_or_insert_default();
        let paths = &mut message.update_mask.get_or_insert_default().paths;

        if self.autoscale.is_given() {
            policy.autoscale = self.autoscale.over(present.autoscale.map(|present| *present))?.map(Box::new);
        }
        if self.keeps_approval_duration
            && let Some((new, old)) = policy.auto_approve.as_mut().zip(present.auto_approve)
        {
            new.for_ms = old.for_ms;
        }
        let replaces_caps = self.names("caps");
        let keeps_caps = !(replaces_caps || present.caps.is_empty() && present.label_caps.is_empty());
        let gets_caps =
            [&policy.caps, &policy.label_caps, &policy.cap_changes].iter().any(|caps| !caps.is_empty());
        if self.keeps_zone_of_caps && (keeps_caps || gets_caps) {
            paths.retain(|path| path != "tz");
        }
        if self.anchor_needs_zone() {
            policy.tz = present.tz;
            paths.push("tz".to_owned());
        }

        let is_new = quota.is_none() && self.may_create();
        if policy.limit.is_none() {
            let inherit = v1::Limit { limit: Some(v1::limit::Limit::Inherit(v1::Inherit {})) };
            policy.limit = self.autoscale.moved_limit(client, quota).await?.or(is_new.then_some(inherit));
            paths.extend(policy.limit.is_some().then(|| "limit".to_owned()));
        }
        // A new quota has no caps to merge with, and cluster version 16 takes only whole lists.
        if is_new {
            list_caps(policy);
            paths.retain(|path| path != "cap_changes");
            paths.extend(["caps", "label_caps"].map(str::to_owned));
        }
        // A concurrent change is a conflict, and is not overwritten. A repeat under a key would see another version.
        if is_new || self.copies_settings() && !has_key {
            message.if_version = message.if_version.or(Some(quota.map_or(0, |quota| quota.version)));
        }
        Ok(message)
    }
}

fn limit_amount(policy: &v1::Policy) -> Option<&str> {
    match policy.limit.as_ref()?.limit.as_ref()? {
        v1::limit::Limit::Amount(amount) => Some(amount),
        _ => None,
    }
}

/// Turns the changes of single caps into whole lists, for a policy that replaces another or is new.
pub(super) fn list_caps(policy: &mut v1::Policy) {
    for cap in std::mem::take(&mut policy.cap_changes) {
        if !cap.to_ascii_lowercase().starts_with("none/") {
            if cap.contains('=') { &mut policy.label_caps } else { &mut policy.caps }.push(cap);
        }
    }
}

/// Whether a time of day ends in `Z` or an offset from UTC.
fn has_offset(time: &str) -> bool {
    time.split_once(['T', 't', ' ']).is_some_and(|(_, time)| time.contains(['Z', 'z', '+', '-']))
}

fn reason_of(error: &ClientError) -> Option<&Reason> {
    match error {
        ClientError::Rejected { rejection, .. } => rejection.as_ref()?.reason.as_ref(),
        _ => None,
    }
}
