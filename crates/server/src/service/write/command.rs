//! The door of one command.

use quorate_base::panics::Isolated;
use quorate_codec::command::{self, Message};
use quorate_proto::v1;

use super::finish::CommandResult;
use super::identity;
use super::prepare::{Door, Preparation, request};
use crate::service::{Caller, Failure, Service};

impl Service {
    /// Carries out a ledger command, or makes a dry run of it when its message says so.
    pub(in crate::service) async fn run<R: From<CommandResult>>(
        &self,
        caller: &Caller,
        mut message: Message,
    ) -> Result<R, Failure> {
        let is_dry_run = take_dry_run(&mut message);
        let run = std::pin::pin!(self.run_one(caller, message, is_dry_run));
        Isolated::when(is_dry_run, "a dry run", run).await?.map(Into::into)
    }

    pub(in crate::service) async fn check(
        &self,
        caller: &Caller,
        request: v1::ReserveRequest,
    ) -> Result<v1::ReserveResponse, Failure> {
        let mut message = Message::Reserve(request);
        take_dry_run(&mut message);
        self.run_one(caller, message, true).await.map(Into::into)
    }

    async fn run_one(
        &self,
        caller: &Caller,
        message: Message,
        is_dry_run: bool,
    ) -> Result<CommandResult, Failure> {
        let sent = vec![v1::BatchCommand { tag: 0, command: Some(message) }];
        let (mut envelopes, commands) = Preparation::new(self, caller, Door::Single).all(sent).await;
        let mut message = commands?.remove(0).command.expect("it was set above");
        let mut answers = if is_dry_run {
            let id = identity::request_id(&command::take_request_id(&mut message))?;
            // Boxed: it is rare, and would make the future of every command large.
            Box::pin(self.preview(caller, id, command::decode(message)?)).await?
        } else {
            self.decide(caller, Door::Single, vec![request(caller, message)?]).await
        };
        if !is_dry_run && envelopes[0].budget.is_some() {
            answers.await_budgets().await;
        }
        answers.take_for(envelopes.remove(0))
    }
}

/// Takes out of a message whether it asks for a dry run.
fn take_dry_run(message: &mut Message) -> bool {
    match message {
        Message::Reserve(reserve) if reserve.mode == i32::from(v1::Mode::Check) => {
            reserve.set_mode(v1::Mode::Strict);
            true
        }
        message => command::take_validate_only(message),
    }
}
