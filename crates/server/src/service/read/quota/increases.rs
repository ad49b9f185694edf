//! Reading requests for more quota.

use quorate_codec::increase;
use quorate_ledger::state::{PlacedIncrease, unknown_increase};
use quorate_proto::v1;

use super::usage;
use crate::service::call::page;
use crate::service::{Caller, Failure, Service};

fn may_read(caller: &Caller, placed: PlacedIncrease<'_>) -> bool {
    placed.is_readable(&caller.session.rights, &caller.session.principal)
}

impl Service {
    pub(in crate::service) async fn get_increase(
        &self,
        caller: &Caller,
        request: v1::GetIncreaseRequest,
    ) -> Result<v1::GetIncreaseResponse, Failure> {
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let (id, revision) = (request.increase_id, state.revision());
        let placed = state.increase(id).filter(|placed| may_read(caller, *placed));
        let placed = placed.ok_or_else(|| Failure::not_found(unknown_increase(id), revision))?;
        Ok(v1::GetIncreaseResponse { increase: Some(increase::view(&state, placed, now)), revision })
    }

    pub(in crate::service) async fn list_increases(
        &self,
        caller: &Caller,
        request: v1::ListIncreasesRequest,
    ) -> Result<v1::ListIncreasesResponse, Failure> {
        let (size, within) = (page::size(request.page_size)?, page::within(&request.scope)?);
        let first = match request.page_token.as_str() {
            "" => 0,
            token => token.parse().map_err(|_| page::strange_token())?,
        };
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let top = within.map(|path| page::scope(&state, &path)).transpose()?;
        let resource = usage::wanted(&state, &request.resource)?;
        let wanted = |&placed: &PlacedIncrease<'_>| {
            let is_wanted = may_read(caller, placed)
                && top.is_none_or(|top| placed.scope.path.is_within(&top.path))
                && resource.is_none_or(|id| id == placed.resource)
                && [0, increase::encode_state(placed.increase.state)].contains(&request.state)
                && (!request.inbox || placed.awaits_decision_by(&caller.session.rights));
            is_wanted.then(|| increase::view(&state, placed, now))
        };
        let token = |placed: &PlacedIncrease<'_>| (placed.increase.id + 1).to_string();
        let (increases, next_page_token) = page::take(state.increases_from(first), size, wanted, token);
        Ok(v1::ListIncreasesResponse { increases, next_page_token, revision: state.revision() })
    }
}
