//! Commands of a shared pool out of bytes: guarantees, waiting, preemptible holds and booking extension.

use quorate::proto::{FieldMask, v1};
use quorate_codec::command;
use quorate_codec::command::Message;
use quorate_ledger::command::Action;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{Command, State};

use super::steps::{Asker, PATHS, name, span};

/// Only ledgers with this resource get these commands, so that the other kept sequences keep their meaning.
const MARKER: &str = "pool";

const SHARED: &str = "memory_gb";

/// Two teams with guarantees below a limit of 20, and a short backfill window.
pub fn furniture() -> Vec<Command> {
    let marker = v1::Resource {
        name: MARKER.into(),
        unit: "seat".into(),
        decimals: 0,
        kind: v1::ResourceKind::Capacity.into(),
    };
    let settings = v1::ClusterSettings { backfill_window_ms: Some(500), ..Default::default() };
    let limited = |limit| v1::Policy {
        limit: Some(v1::Limit { limit: Some(limit) }),
        allow_transfer: true,
        ..Default::default()
    };
    let team = |guarantee: &str| v1::Policy {
        guarantee: guarantee.into(),
        ..limited(v1::limit::Limit::Inherit(v1::Inherit {}))
    };
    let quotas = [
        ("a", v1::Policy { notice_ms: Some(1000), ..limited(v1::limit::Limit::Amount("20".into())) }),
        ("a/x", team("9")),
        ("a/y", v1::Policy { lend: "6".into(), ..team("8") }),
    ];
    let messages = [
        Message::UpgradeCluster(v1::UpgradeClusterRequest { version: NEWEST, ..Default::default() }),
        Message::RegisterResource(v1::RegisterResourceRequest {
            resource: Some(marker),
            ..Default::default()
        }),
        Message::UpdateClusterSettings(v1::UpdateClusterSettingsRequest {
            settings: Some(settings),
            ..Default::default()
        }),
    ];
    let quotas = quotas.map(|(scope, policy)| Message::SetQuota(Box::new(set(scope, policy))));
    messages.into_iter().chain(quotas).map(|message| command::decode(message).expect("a command")).collect()
}

fn set(scope: &str, policy: v1::Policy) -> v1::SetQuotaRequest {
    v1::SetQuotaRequest {
        scope: scope.into(),
        resource: SHARED.into(),
        policy: Some(policy),
        ..Default::default()
    }
}

pub fn has_pool(state: &State) -> bool {
    state.resource_id(&name(MARKER)).is_some()
}

impl Asker<'_, '_> {
    /// `None` when the choice is malformed.
    pub(super) fn pool_command(&mut self) -> Option<Command> {
        let scope = self.source.pick(&PATHS[..7]);
        let message = match self.source.byte() % 20 {
            0 | 1 => Message::SetQuota(Box::new(self.share(scope))),
            2 => {
                let waiter = self.state.waiters_from(0).nth(usize::from(self.source.byte() % 2))?;
                Message::Release(v1::ReleaseRequest { hold_id: waiter.id, ..Default::default() })
            }
            3 | 4 => Message::Release(v1::ReleaseRequest { hold_id: self.hold(), ..Default::default() }),
            5 => Message::ExtendBooking(v1::ExtendBookingRequest {
                booking_id: self.booking(),
                end_ms: self.time(),
                ..Default::default()
            }),
            6 => {
                let alert = v1::Alert {
                    scope: "a".into(),
                    name: "overdue".into(),
                    kind: v1::AlertKind::Overdue.into(),
                    ..Default::default()
                };
                Message::PutAlert(Box::new(v1::PutAlertRequest { alert: Some(alert), ..Default::default() }))
            }
            7 | 8 => {
                let Message::Reserve(any) = command::encode(&Action::Reserve(self.reserve()?).into()) else {
                    unreachable!("it is a reservation")
                };
                self.schedule(any)
            }
            _ => {
                let amount = (1 + self.source.byte() % 12).to_string();
                let lines = vec![v1::Line {
                    scope: scope.into(),
                    resource: SHARED.into(),
                    amount,
                    ..Default::default()
                }];
                let commit = self.source.one_in(4);
                let ttl_ms = (!commit && self.source.one_in(2)).then(|| span(self.source));
                self.schedule(v1::ReserveRequest { lines, commit, ttl_ms, ..Default::default() })
            }
        };
        command::decode(message).ok()
    }

    fn schedule(&mut self, request: v1::ReserveRequest) -> Message {
        let preemptible = !self.source.one_in(4);
        Message::Reserve(v1::ReserveRequest {
            wait_ms: (!self.source.one_in(4)).then(|| 4 * span(self.source)),
            priority: self.source.pick(&[0, 0, 1, i32::MIN, i32::MAX]),
            preemptible,
            confirm_release: preemptible && self.source.one_in(4),
            ..request
        })
    }

    fn share(&mut self, scope: &str) -> v1::SetQuotaRequest {
        let policy = v1::Policy {
            limit: Some(v1::Limit { limit: Some(v1::limit::Limit::Inherit(v1::Inherit {})) }),
            guarantee: self.number().to_string(),
            lend: self.source.pick(&["", "", "0", "2"]).into(),
            weight: self.source.pick(&["", "0.001", "2", "1000000"]).into(),
            notice_ms: self.source.pick(&[None, Some(0), Some(3000)]),
            ..Default::default()
        };
        let field = self.source.pick(&[
            None,
            None,
            Some("guarantee"),
            Some("lend"),
            Some("weight"),
            Some("notice_ms"),
        ]);
        v1::SetQuotaRequest {
            update_mask: field.map(|field| FieldMask { paths: vec![field.into()] }),
            effective_at_ms: if self.source.one_in(6) { self.time() } else { 0 },
            force: self.source.one_in(4),
            ..set(scope, policy)
        }
    }
}
