//! The first step of a write: checks a client's commands, and brings them into the form that the ledger takes.

use quorate_base::reason;
use std::sync::Arc;

use quorate_codec::batch::Prepared;
use quorate_codec::command::sent::Sent;
use quorate_codec::command::{self, Message};
use quorate_ledger::command::{Action, LEADER_ONLY, NO_UPGRADE_IN_BATCH};
use quorate_ledger::{Command, Malformed, Rejection, RequestId};
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;
use quorate_proto::version::{Requirement, Versioned as _};

use super::budget::BudgetQuery;
use super::identity;
use super::keys::IssuedKey;
use super::misleading;
use crate::service::call::normalize::amounts::{self, Units};
use crate::service::call::normalize::text;
use crate::service::read::explain::Asking;
use crate::service::{Caller, Failure, Service};

/// The kind of call that carries a command.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::service) enum Door {
    Single,
    Batch,
    Atomic,
    Stream,
}

impl Door {
    /// Makes the failure of a command name its place in the call.
    pub(super) fn locate(self, position: usize, field: &str, failure: Failure) -> Failure {
        match (self, failure) {
            (Self::Stream, Failure::Malformed(error)) => command::within(field, error).into(),
            (Self::Batch | Self::Atomic, Failure::Malformed(error)) => {
                command::within(&format!("commands[{position}].{field}"), error).into()
            }
            (Self::Atomic, Failure::Rejected { rejection, revision, .. }) => {
                let index = u32::try_from(position).expect("a batch is bounded");
                Failure::not_found(
                    Rejection::PartFailed { index, command: field.into(), rejection },
                    revision,
                )
            }
            (_, failure) => failure,
        }
    }
}

/// The parts of a command that its answer needs.
#[derive(Default)]
pub(super) struct Envelope {
    pub tag: u64,
    /// How many of the largest holders a denial names.
    pub holders: usize,
    pub asking: Asking,
    pub budget: Option<Box<BudgetQuery>>,
    pub key: Option<Box<IssuedKey>>,
    /// Under that name the state may still show an earlier lease, of another resource.
    pub names_new_lease: bool,
}

pub(super) struct Draft {
    pub envelope: Envelope,
    pub sent: Sent,
    pub checked: Result<(), Failure>,
}

/// Prepares the commands of one call, in order.
pub(super) struct Preparation<'a> {
    pub service: &'a Service,
    pub caller: &'a Caller,
    pub door: Door,
    units: Units,
    /// The scopes and names of the leases that the call has opened so far.
    new_leases: Vec<(String, String)>,
    /// The commands from the first that needs the current state, for its amounts or for the cluster version.
    deferred: Vec<Draft>,
}

impl<'a> Preparation<'a> {
    pub(super) fn new(service: &'a Service, caller: &'a Caller, door: Door) -> Self {
        let units =
            if matches!(door, Door::Single | Door::Atomic) { Units::atomic() } else { Units::default() };
        Self { service, caller, door, units, new_leases: Vec::new(), deferred: Vec::new() }
    }

    /// Returns the prepared command, unless it is deferred to [`Self::rest`].
    #[inline]
    pub(super) fn add(&mut self, mut sent: Sent) -> Option<Draft> {
        let mut envelope = Envelope::default();
        let needs_state = match &mut sent {
            Sent::Plain { tag, request } => {
                envelope.tag = *tag;
                if let Action::Reserve(reserve) = &request.request.command.action
                    && let Some(tags) = &reserve.tags
                {
                    envelope.asking.labels = tags.labels.clone();
                }
                Ok(false)
            }
            Sent::Message(sent) => {
                envelope.tag = sent.tag;
                // This replica may lag behind an upgrade, so only `rest` refuses the command.
                let seems_too_new = self.unmet_requirement(sent).is_some();
                let check = |message| self.check(message, &mut envelope, seems_too_new);
                sent.command.as_mut().map_or(Ok(false), check)
            }
        };
        let is_ready = self.deferred.is_empty() && !matches!(needs_state, Ok(true));
        let draft = Draft { envelope, sent, checked: needs_state.map(drop) };
        if is_ready {
            return Some(draft);
        }
        self.deferred.push(draft);
        None
    }

    /// A field that a member of an older release would ignore when it applies the log.
    fn unmet_requirement(&self, command: &v1::BatchCommand) -> Option<Requirement> {
        command.newest_field().filter(|field| field.version > self.service.node.cluster_version())
    }

    /// The steps that need no current state. Returns whether the command needs that state.
    fn check(
        &mut self,
        message: &mut Message,
        envelope: &mut Envelope,
        seems_too_new: bool,
    ) -> Result<bool, Failure> {
        text::command(message)?;
        misleading::check(message)?;
        self.service.check_alert(self.caller, message)?;
        envelope.key = IssuedKey::complete(self.caller, self.door, message);
        envelope.asking = Asking::of(message);
        envelope.budget = BudgetQuery::of(message);
        if let Message::Reserve(reserve) = message {
            envelope.holders = reserve.largest_holders as usize;
            let line = reserve.lines.first().filter(|_| reserve.lease && !reserve.name.is_empty());
            self.new_leases.extend(line.map(|line| (line.scope.clone(), reserve.name.clone())));
        } else if let Message::ReportLease(report) = message {
            envelope.names_new_lease = self
                .new_leases
                .iter()
                .any(|(scope, name)| *scope == report.hold_scope && *name == report.hold_name);
        }
        let needs_state = amounts::spell_out(message)? || seems_too_new;
        if !needs_state && self.deferred.is_empty() {
            self.units.note(message);
        }
        Ok(needs_state)
    }

    /// The deferred commands, checked and converted by a state with every upgrade and registration so far.
    pub(super) async fn rest(&mut self) -> Vec<Draft> {
        let (service, caller, mut deferred) = (self.service, self.caller, std::mem::take(&mut self.deferred));
        if deferred.is_empty() {
            return deferred;
        }
        // Nothing is proposed yet, so a failure leaves nothing unknown.
        let current =
            Box::pin(service.node.linearize(caller.deadline)).await.map_err(|error| match error.kind {
                ErrorKind::Unavailable => {
                    Error::new(ErrorKind::Untried, format!("it was not tried: {error}"))
                }
                _ => error,
            });
        for draft in deferred.iter_mut().filter(|draft| draft.checked.is_ok()) {
            if let Err(error) = &current {
                // Commands without a suffix fail too: they may depend on earlier ones.
                draft.checked = Err(error.clone().into());
            } else if let Sent::Message(sent) = &draft.sent
                && let Some(field) = self.unmet_requirement(sent)
            {
                let rejection = Rejection::PreconditionFailed {
                    reason: reason::UPGRADE_REQUIRED.into(),
                    violations: vec![field.violation(service.node.cluster_version())],
                };
                let revision = service.node.state().revision();
                draft.checked = Err(Failure::rejected(Box::new(rejection), revision, false));
            } else if let Sent::Message(sent) = &mut draft.sent
                && let Some(message) = &mut sent.command
            {
                draft.checked = self.convert(message, &draft.envelope);
            }
        }
        deferred
    }

    fn convert(&mut self, message: &mut Message, envelope: &Envelope) -> Result<(), Failure> {
        if let Message::ReportLease(report) = message {
            let resource = self.service.lease_resource(self.caller, &report.request_id, &envelope.asking)?;
            self.units.lease_resource = resource.filter(|_| !envelope.names_new_lease);
        }
        self.units.convert(&self.service.node.state(), message)
    }

    /// Prepares commands that fail together.
    pub(super) async fn all(
        mut self,
        commands: Vec<v1::BatchCommand>,
    ) -> (Vec<Envelope>, Result<Vec<v1::BatchCommand>, Failure>) {
        let door = self.door;
        let mut drafts: Vec<_> =
            commands.into_iter().filter_map(|it| self.add(Sent::Message(it.into()))).collect();
        let is_malformed = drafts.iter().chain(&self.deferred).any(|draft| draft.checked.is_err());
        drafts.extend(if is_malformed { self.deferred } else { self.rest().await });
        let envelopes = drafts.iter_mut().map(|draft| std::mem::take(&mut draft.envelope)).collect();
        let commands = drafts.into_iter().enumerate().map(|(position, draft)| {
            let Sent::Message(sent) = draft.sent else { unreachable!("only messages were added") };
            let field = sent.command.as_ref().map_or("", command::field);
            draft.checked.map(|()| *sent).map_err(|failure| door.locate(position, field, failure))
        });
        (envelopes, commands.collect())
    }
}

/// A request of the ledger from the message of a client.
pub(in crate::service) fn request(caller: &Caller, mut message: Message) -> Result<Prepared, Malformed> {
    if let Message::UpgradeCluster(_) = message {
        return Err(Malformed::new("version", NO_UPGRADE_IN_BATCH));
    }
    if let Message::ReportFinding(_) = message {
        return Err(Malformed::new("alert", LEADER_ONLY));
    }
    if let Message::RecordOperation(_) = message {
        return Err(Malformed::new("kind", LEADER_ONLY));
    }
    if let Message::CountDenials(_) = message {
        return Err(Malformed::new("counts", LEADER_ONLY));
    }
    let id = identity::request_id(&command::take_request_id(&mut message))?;
    let command = command::decode(message)?;
    Ok(identified(caller, id, command))
}

/// A command with its identity.
pub(in crate::service) fn identified(caller: &Caller, id: RequestId, command: Command) -> Prepared {
    Prepared::new(id, Arc::clone(&caller.actor), Arc::clone(&caller.reason), command)
}
