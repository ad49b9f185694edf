//! Who asks for what, and that as a request.

use std::sync::Arc;

use quorate_codec::command;
use quorate_codec::command::Message;
use quorate_ledger::Command;
use quorate_ledger::access::Identity;
use quorate_proto::v1;

pub const TOP: &str = "/";

const RESOURCE: &str = "vcpus";

/// Later than any run, so that time ends no booking.
const BOOKED_MS: u64 = 1_800_000_000_000;

#[derive(Debug, Clone, Copy)]
pub struct Caller {
    pub principal: &'static str,
    /// Of an API key; otherwise 0.
    pub token: u64,
    pub group: Option<&'static str>,
}

impl Caller {
    pub fn signed(&self) -> Arc<str> {
        let principal = if self.principal == "anonymous" { "" } else { self.principal };
        let credential = if self.token == 0 { "" } else { &token_hash(self.token)[..16] };
        Identity { principal, credential, groups: Vec::from_iter(self.group) }.sign("somebody")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grant {
    pub principal: &'static str,
    pub role: &'static str,
    pub scope: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wish {
    Create(&'static str),
    Delete(&'static str),
    Move(&'static str, &'static str),
    Label(&'static str),
    Quota(&'static str, u64),
    Reserve {
        scopes: Vec<&'static str>,
        amount: u64,
        force: bool,
    },
    /// A preemptible request that may queue.
    Wait {
        scope: &'static str,
        amount: u64,
        confirm_release: bool,
    },
    Release(u64),
    Book(&'static str),
    /// With the time that it adds to the first end.
    Extend(u64, u64),
    Compact,
    /// With its token and its expiry.
    CreateKey(Grant, u64, Option<u64>),
    /// With its token, expiry and overlap.
    RotateKey(&'static str, u64, Option<u64>, u64),
    RevokeKey(&'static str),
    Grant(Grant),
    Revoke(Grant),
    PutRole(&'static str, Vec<&'static str>),
    /// Of reservations and quotas.
    Batch(Vec<Wish>),
}

pub fn token_hash(token: u64) -> String {
    format!("{token:016x}").repeat(4)
}

/// A message with these fields, each converted.
macro_rules! message {
    ($variant:ident $type:ident { $($field:ident: $value:expr),* }) => {
        Message::$variant(v1::$type { $($field: From::from($value),)* ..Default::default() })
    };
}

impl Wish {
    pub fn command(&self) -> Command {
        let command = match self {
            Self::Batch(wishes) => {
                let one = |wish: &Self| v1::BatchCommand { tag: 0, command: Some(wish.message()) };
                command::decode_batch(wishes.iter().map(one).collect())
            }
            _ => command::decode(self.message()),
        };
        command.unwrap_or_else(|malformed| panic!("{self:?}: {malformed}"))
    }

    #[allow(clippy::useless_conversion)]
    fn message(&self) -> Message {
        match *self {
            Self::Create(path) => message!(CreateScope CreateScopeRequest { path: path }),
            Self::Delete(path) => message!(DeleteScope DeleteScopeRequest { path: path, recursive: true }),
            Self::Move(path, to) => message!(MoveScope MoveScopeRequest { path: path, to: to }),
            Self::Label(path) => {
                message!(UpdateScope UpdateScopeRequest { path: path, labels: v1::Labels::default() })
            }
            Self::Quota(scope, limit) => {
                let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Amount(limit.to_string())) });
                let (scope, resource) = (scope.into(), RESOURCE.into());
                let policy = Some(v1::Policy { limit, ..Default::default() });
                Message::SetQuota(Box::new(v1::SetQuotaRequest {
                    scope,
                    resource,
                    policy,
                    ..Default::default()
                }))
            }
            Self::Reserve { ref scopes, amount, force } => {
                let line = |scope: &&str| {
                    let (scope, resource, amount) = ((*scope).into(), RESOURCE.into(), amount.to_string());
                    v1::Line { scope, resource, amount, ..Default::default() }
                };
                let mode = if force { v1::Mode::Force } else { v1::Mode::default() };
                message!(Reserve ReserveRequest { lines: Vec::from_iter(scopes.iter().map(line)), mode: mode })
            }
            Self::Wait { scope, amount, confirm_release } => {
                let (scope, resource, amount) = (scope.into(), RESOURCE.into(), amount.to_string());
                let lines = [v1::Line { scope, resource, amount, ..Default::default() }];
                message!(Reserve ReserveRequest {
                    lines: lines, wait_ms: 60_000_u64, preemptible: true, confirm_release: confirm_release
                })
            }
            Self::Book(scope) => {
                let lines =
                    [v1::HoldAmount { scope: scope.into(), resource: RESOURCE.into(), amount: "1".into() }];
                message!(CreateBooking CreateBookingRequest { lines: lines, end_ms: BOOKED_MS })
            }
            Self::Extend(id, more) => {
                message!(ExtendBooking ExtendBookingRequest { booking_id: id, end_ms: BOOKED_MS + more })
            }
            Self::Release(id) => message!(Release ReleaseRequest { hold_id: id }),
            Self::Compact => message!(CompactEvents CompactEventsRequest { through_revision: 1_u64 }),
            Self::CreateKey(Grant { principal, role, scope }, token, end) => {
                message!(CreateApiKey CreateApiKeyRequest {
                    name: principal, token_hash: token_hash(token), role: role, scope: scope, expires_at_ms: end.unwrap_or(0)
                })
            }
            Self::RotateKey(name, token, end, overlap) => message!(RotateApiKey RotateApiKeyRequest {
                name: name, token_hash: token_hash(token), expires_at_ms: end.unwrap_or(0), overlap_ms: overlap
            }),
            Self::RevokeKey(name) => message!(RevokeApiKey RevokeApiKeyRequest { name: name }),
            Self::Grant(Grant { principal, role, scope }) => {
                message!(GrantRole GrantRoleRequest { principal: principal, role: role, scope: scope })
            }
            Self::Revoke(Grant { principal, role, scope }) => {
                message!(RevokeRole RevokeRoleRequest { principal: principal, role: role, scope: scope })
            }
            Self::PutRole(name, ref permissions) => {
                let permissions = Vec::from_iter(permissions.iter().copied().map(String::from));
                message!(PutRole PutRoleRequest { name: name, permissions: permissions })
            }
            Self::Batch(_) => unreachable!("a batch is no part of a batch"),
        }
    }
}
