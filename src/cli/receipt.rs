//! `apply --key` for a plan that goes in parts.
//!
//! The parts cannot carry the key: they hold what is left to do, so they differ between attempts. Instead the key is
//! used when the last is done, for a receipt that changes nothing. A second receipt, under a key made of the first and
//! the plan's hash, tells a repeat from another plan.

use prost::Message as _;

use super::Context;
use super::Failure;
use super::failure::CONFLICT;
use crate::client::ClientError;
use crate::client::new_request_id;
use crate::client::v1;
use crate::client::v1::rejection::Reason;
use crate::codec::sha256::sha256;

pub(super) struct Receipt {
    key: String,
    key_of_plan: String,
    /// One item of the plan, which is so already once that is applied.
    item: v1::Plan,
}

impl Receipt {
    pub(super) fn new(key: &str, plan: &v1::Plan, prune: bool) -> Self {
        let hash = sha256(&[key.as_bytes(), &[0, u8::from(prune)], &plan.encode_to_vec()]);
        let hash = u128::from_be_bytes(*hash.first_chunk().expect("SHA-256 is longer"));
        let mut item = v1::Plan::default();
        if let Some(scope) = plan.scopes.first() {
            item.scopes.push(v1::PlannedScope { path: scope.path.clone(), ..Default::default() });
        } else if let Some(resource) = plan.resources.first() {
            item.resources.push(resource.clone());
        } else {
            item.templates.extend(plan.templates.first().cloned());
        }
        Self { key: key.to_owned(), key_of_plan: format!("apply#{hash:032x}"), item }
    }

    async fn send(
        &self,
        context: &Context<'_>,
        key: &str,
        ask: bool,
    ) -> Result<v1::ApplyPlanResponse, ClientError> {
        let plan = Some(self.item.clone());
        let message =
            v1::ApplyPlanRequest { plan, key: key.to_owned(), validate_only: ask, ..Default::default() };
        if ask {
            return Box::pin(context.client.apply_plan(new_request_id(), message)).await;
        }
        Box::pin(context.client.with_new_id(|id| context.client.apply_plan(id, message.clone()))).await
    }

    /// The answer to a repeat, if this plan was applied in parts under this key.
    pub(super) async fn find(&self, context: &Context<'_>) -> Result<Option<v1::ApplyPlanResponse>, Failure> {
        match self.send(context, &self.key_of_plan, true).await {
            Ok(response) => Ok(response.replayed.then_some(response)),
            Err(ClientError::Rejected { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Before the first part: refuses a key that is used, or that the cluster cannot take.
    pub(super) async fn check_key(&self, context: &Context<'_>) -> Result<(), Failure> {
        let is_about_key =
            |rejection: &v1::Rejection| matches!(rejection.reason, Some(Reason::PreconditionFailed(_)));
        match self.send(context, &self.key, true).await {
            Ok(response) if response.replayed => {
                context
                    .output
                    .note("key reused: --key was used for another plan; apply that one, or use a new key");
                Err(Failure::Answered(CONFLICT))
            }
            Ok(_) => Ok(()),
            // The item alone may need the rest of the plan.
            Err(ClientError::Rejected { rejection: Some(rejection), .. }) if !is_about_key(&rejection) => {
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// After the last part.
    pub(super) async fn record(&self, context: &Context<'_>) -> Result<(), Failure> {
        for key in [&self.key_of_plan, &self.key] {
            self.send(context, key, false).await?;
        }
        Ok(())
    }
}
