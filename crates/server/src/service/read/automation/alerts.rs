//! Lists alerts, their incidents, and what is undelivered.

use std::collections::BTreeMap;

use quorate_codec::automation::{encode_alert, encode_notice, encode_notification};
use quorate_ledger::automation::{Named, Notice};
use quorate_ledger::{Revision, State};
use quorate_proto::v1;

use super::Listing;
use crate::service::{Caller, Failure, Service};

impl Service {
    pub(in crate::service) async fn list_alerts(
        &self,
        caller: &Caller,
        request: v1::ListAlertsRequest,
    ) -> Result<v1::ListAlertsResponse, Failure> {
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let listing = Listing::new(&state, &request.scope, request.page_size, &request.page_token)?;
        let firing = by_alert(state.incidents_from(0));
        let undelivered = by_alert(state.notifications_from(0).map(|waiting| &waiting.notice));

        let (alerts, next_page_token) = listing.page(
            state
                .alerts_from(listing.first)
                .filter(|monitor| listing.covers(&state.scope(monitor.scope).path)),
            |monitor| monitor.id,
            |monitor| v1::AlertStatus {
                alert: Some(encode_alert(&Named::of(&state, monitor), &monitor.value.alert)),
                silenced_until_ms: if monitor.value.silenced_until > now {
                    monitor.value.silenced_until
                } else {
                    0
                },
                firing: firing.get(&monitor.id).copied().unwrap_or_default(),
                undelivered: undelivered.get(&monitor.id).copied().unwrap_or_default(),
            },
        );
        Ok(v1::ListAlertsResponse { alerts, next_page_token, revision: state.revision() })
    }

    pub(in crate::service) async fn list_incidents(
        &self,
        caller: &Caller,
        request: v1::ListIncidentsRequest,
    ) -> Result<v1::ListIncidentsResponse, Failure> {
        let state = self.view(caller, request.read).await?;
        let listing = Listing::new(&state, &request.scope, request.page_size, &request.page_token)?;
        let (incidents, next_page_token) = listing.page(
            state.incidents_from(listing.first).filter(|notice| is_shown(&state, caller, &listing, notice)),
            |notice| notice.incident,
            |notice| encode_notice(notice),
        );
        Ok(v1::ListIncidentsResponse { incidents, next_page_token, revision: state.revision() })
    }

    pub(in crate::service) async fn list_undelivered(
        &self,
        caller: &Caller,
        request: v1::ListUndeliveredRequest,
    ) -> Result<v1::ListUndeliveredResponse, Failure> {
        let state = self.view(caller, request.read).await?;
        let listing = Listing::new(&state, &request.scope, request.page_size, &request.page_token)?;
        let waiting = state.notifications_from(listing.first.max(request.from_revision));
        let (notifications, next_page_token) = listing.page(
            waiting.filter(|waiting| is_shown(&state, caller, &listing, &waiting.notice)),
            |waiting| waiting.revision,
            |waiting| encode_notification(waiting),
        );
        Ok(v1::ListUndeliveredResponse { notifications, next_page_token, revision: state.revision() })
    }
}

fn by_alert<'a>(notices: impl Iterator<Item = &'a Notice>) -> BTreeMap<Revision, u32> {
    let mut counts = BTreeMap::new();
    notices.for_each(|notice| *counts.entry(notice.key.alert).or_default() += 1);
    counts
}

/// A notice has the paths of when it was made, which must have been the caller's then.
fn is_shown(state: &State, caller: &Caller, listing: &Listing, notice: &Notice) -> bool {
    let is_within = listing.covers(&notice.scope)
        || state.find_scope(notice.key.scope).is_some_and(|scope| listing.covers(&scope.path));
    is_within
        && caller
            .sight
            .as_of(notice.incident)
            .as_ref()
            .unwrap_or(&caller.sight)
            .sees(notice.alert.scope.as_str())
}
