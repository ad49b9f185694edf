//! Applies a plan, or shows its difference from the ledger.

use prost::Message as _;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, v1};

use super::document::LoadedPlan;
use super::rollout;
use crate::call::claim::Claim;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::preview::changes;
use crate::render::automation::is_bookkeeping;
use crate::render::output::{name_warnings, notes, replayed};

pub(crate) async fn show_apply(
    context: &mut Context<'_>,
    loaded: LoadedPlan,
    prune: bool,
) -> Result<(), Failure> {
    let LoadedPlan { plan, places, source } = loaded;
    let response =
        Box::pin(apply(context, plan, source, prune)).await.map_err(|error| places.locate(error))?;
    context.output.show(&response, |response| {
        let v1::ApplyPlanResponse { changed, revision, replayed: again, parts, .. } = response;
        let what = match (changed, parts) {
            (0, _) => "nothing to change,".to_owned(),
            (1, _) => "1 change".to_owned(),
            (many, 0 | 1) => format!("{many} changes"),
            (many, parts) => format!("{many} changes in {parts} parts, the last"),
        };
        let warnings = name_warnings(&response.name_warnings) + &notes(&response.notes);
        format!("applied: {what} at revision {revision}{}{warnings}", replayed(*again))
    })?;
    Ok(())
}

/// `source` is the digest of the files, if the plan depends on the ledger as well.
async fn apply(
    context: &mut Context<'_>,
    plan: v1::Plan,
    source: Option<[u8; 32]>,
    prune: bool,
) -> Result<v1::ApplyPlanResponse, Failure> {
    let claim = context.key.as_deref().map(|key| {
        let input = source.map_or_else(|| plan.encode_to_vec(), Vec::from);
        Claim::new(key, &[b"apply", &[u8::from(prune)], &input])
    });
    let mut is_claimed = false;
    if let Some(claim) = &claim {
        if let Some(revision) = claim.completion().find(&context.client).await? {
            return Ok(v1::ApplyPlanResponse { revision, replayed: true, ..Default::default() });
        }
        is_claimed = claim.find(&context.client).await?.is_some();
    }
    let parts = context.client.plan_rollout(&plan, prune).await?;
    // Otherwise the one command carries the key.
    let claim = claim.filter(|_| is_claimed || parts.is_some() || source.is_some());
    if let Some(claim) = &claim {
        claim.make(&context.client).await?;
        context.key = None;
    }
    let response = match parts {
        Some(parts) => {
            drop(plan);
            rollout::apply(context, parts).await?
        }
        None => apply_at_once(context, plan, source.is_some(), prune).await?,
    };
    if let Some(claim) = claim
        && let Err(failure) = claim.completion().make(&context.client).await
    {
        context
            .output
            .note(&format!("warning: it is applied, but a repeat under --key will apply it anew: {failure}"));
    }
    Ok(response)
}

async fn apply_at_once(
    context: &mut Context<'_>,
    plan: v1::Plan,
    depends_on_ledger: bool,
    prune: bool,
) -> Result<v1::ApplyPlanResponse, ClientError> {
    let send = async |context: &Context<'_>, plan| match prune {
        true => {
            context
                .send(v1::ApplyAndPruneRequest { plan, ..Default::default() }, Client::apply_and_prune)
                .await
        }
        false => context.send(v1::ApplyPlanRequest { plan, ..Default::default() }, Client::apply_plan).await,
    };
    let spare = (depends_on_ledger && context.is_id_settled).then(|| plan.clone());
    match Box::pin(send(context, Some(plan))).await {
        // The first attempt made scopes or resources, so the same files are another plan now.
        Err(ClientError::Rejected { rejection: Some(rejection), .. })
            if spare.is_some() && matches!(rejection.reason, Some(Reason::RequestIdReused(_))) =>
        {
            context.is_id_settled = false;
            Box::pin(send(context, spare)).await
        }
        result => result,
    }
}

/// Returns whether there is a difference.
pub(crate) async fn show_diff(
    context: &mut Context<'_>,
    loaded: LoadedPlan,
    prune: bool,
) -> Result<bool, Failure> {
    let LoadedPlan { plan, places, .. } = loaded;
    let mut response =
        Box::pin(context.client.diff_plan(&plan, prune)).await.map_err(|error| places.locate(error))?;
    let differs = response.changed > 0;
    if context.output.is_json() {
        response.would_write.retain(|event| !is_bookkeeping(event));
        rollout::write_json(context.output, response)?;
    } else {
        context.output.show(&response, difference)?;
    }
    Ok(differs)
}

fn difference(response: &v1::ApplyPlanResponse) -> String {
    let v1::ApplyPlanResponse { changed, revision, would_write, would_write_omitted, .. } = response;
    let mut lines = match would_write.len() {
        ..=rollout::MOST_LISTED => changes(would_write, *would_write_omitted),
        _ => rollout::summary(would_write),
    };
    lines.push_str(
        (name_warnings(&response.name_warnings) + &notes(&response.notes)).trim_start_matches('\n'),
    );
    match changed {
        0 => format!("no difference, at revision {revision}{}", notes(&response.notes)),
        many => format!("{many} to change, at revision {revision}:\n{lines}"),
    }
}

/// A plan that says nothing of what is so without saying: shorter to read, and the same.
pub(crate) fn without_defaults(mut plan: v1::Plan) -> v1::Plan {
    let templates = plan.templates.iter_mut().flat_map(|template| &mut template.quotas);
    let scopes = plan.scopes.iter_mut().flat_map(|scope| &mut scope.quotas);
    for policy in templates.chain(scopes).filter_map(|quota| quota.policy.as_mut()) {
        // The node that takes the plan derives it from `tz`.
        policy.tz_rule.clear();
        if policy.enforcement() == v1::Enforcement::Enforce {
            policy.set_enforcement(v1::Enforcement::Unspecified);
        }
        if policy.on_reduce() == v1::OnReduce::Freeze {
            policy.set_on_reduce(v1::OnReduce::Unspecified);
        }
    }
    // In an exception a default says something: it lies over the template's value.
    for policy in plan.exceptions.iter_mut().filter_map(|exception| exception.policy.as_mut()) {
        policy.tz_rule.clear();
    }
    plan
}

#[cfg(test)]
mod tests {
    use quorate_client::v1::event::Body;

    use super::*;

    #[test]
    fn an_export_leaves_out_what_is_so_without_saying() {
        let policy = |enforcement: v1::Enforcement, on_reduce: v1::OnReduce| v1::Policy {
            enforcement: enforcement.into(),
            on_reduce: on_reduce.into(),
            ..Default::default()
        };
        let plan = |policy| v1::Plan {
            scopes: vec![v1::PlannedScope {
                quotas: vec![v1::ResourcePolicy { resource: "vcpus".into(), policy: Some(policy) }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let said = plan(policy(v1::Enforcement::Enforce, v1::OnReduce::Freeze));
        assert_eq!(without_defaults(said), plan(v1::Policy::default()));
        let other = plan(policy(v1::Enforcement::Off, v1::OnReduce::Drain));
        assert_eq!(without_defaults(other.clone()), other);
    }

    #[test]
    fn a_difference_is_shown_line_by_line() {
        let created = v1::ScopeCreated { path: "acme".into(), kind: "team".into(), ..Default::default() };
        let event = v1::Event { body: Some(Body::ScopeCreated(created)), ..Default::default() };
        let mut response =
            v1::ApplyPlanResponse { changed: 1, revision: 7, would_write: vec![event], ..Default::default() };
        assert_eq!(difference(&response), "1 to change, at revision 7:\n  created scope acme (team)\n");
        response.changed = 0;
        assert_eq!(difference(&response), "no difference, at revision 7");
    }
}
