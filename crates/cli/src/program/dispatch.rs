//! Hands a parsed command to its verb, with a client that suits it.

use std::time::Duration;

use quorate_client::{Client, ClientError, ClientOptions, new_request_id};
use rustix::fs::Mode;
use rustix::process::umask;

use super::command::{Command, CompletionsArgs};
use super::definition::{CommandLine, definition};
use super::key::NOT_A_COMMAND;
use crate::args::global::Global;
use crate::call::context::Context;
use crate::call::credentials::discovery_is_on;
use crate::call::failure::Failure;
use crate::call::spelling;
use crate::render::output::{Format, Output};
use crate::verbs::capacity::hold;
use crate::verbs::meter::price::PriceCommand;
use crate::verbs::observe::events::EventsCommand;
use crate::verbs::operate::auth::AuthCommand;
use crate::verbs::operate::backup::BackupCommand;
use crate::verbs::operate::cluster::ClusterCommand;

pub(crate) async fn carry_out(
    line: CommandLine,
    output: &mut Output,
    hint: &mut Option<String>,
    is_outage: &mut bool,
) -> Result<(), Failure> {
    let CommandLine { ref global, command, credentials: given, key } = line;
    if matches!(command, Command::Run(_)) && (key.is_some() || global.request_id.is_some()) {
        let message =
            "each `run` has a hold of its own: leave out --key and --request-id, and name it with --job";
        return Err(Failure::Usage(message.to_owned()));
    }
    let is_preview = global.invocation.iter().any(|word| word == "--preview");
    if key.is_some() && !command.has_request_id() && !is_preview {
        return Err(Failure::Usage(NOT_A_COMMAND.to_owned()));
    }
    if global.request_id.is_some() && !command.has_request_id() {
        let message = "--request-id is for commands that change the ledger: this one has none, leave it out";
        return Err(Failure::Usage(message.to_owned()));
    }
    if command.shows_progress() {
        crate::render::progress::begin();
    }
    // These need no node.
    match &command {
        Command::Completions(arguments) => return completions(arguments, output),
        Command::Man(arguments) => return arguments.run(super::help::for_manual_pages(definition()), output),
        Command::Insight(command) => {
            if let Some(result) = command.run_on_file(output) {
                return result;
            }
        }
        Command::Report(command) => {
            if let Some(result) = command.run_offline(output).await {
                return result;
            }
        }
        Command::Run(arguments) if arguments.is_launcher() => return Box::pin(arguments.launch()).await,
        Command::Verify(arguments) => return arguments.run(output).await,
        Command::Replay(arguments) => return arguments.run(output).await,
        Command::Backup(BackupCommand::Verify(arguments)) => return arguments.run(output),
        Command::Backup(BackupCommand::Restore(arguments)) => return arguments.run(output).await,
        Command::Cluster(ClusterCommand::New(arguments)) => return arguments.run(output),
        Command::Backup(BackupCommand::List(arguments)) => return arguments.run(output).await,
        Command::Cluster(ClusterCommand::NewNode(arguments)) => return arguments.run(output),
        Command::Cluster(ClusterCommand::Certificate(arguments)) => return arguments.run(output),
        Command::Auth(AuthCommand::Recover(arguments)) => return arguments.run(output),
        Command::Context(command) => return command.run(global, given, output),
        _ => {}
    }
    let (endpoints, credentials) = given.resolve(global)?;
    let global = &Global { endpoints, ..global.clone() };
    // These have their own clients.
    match &command {
        Command::Recover(arguments) => {
            // It asks the members under their own addresses, in the way that the endpoints are asked.
            let scheme = match global.endpoints.iter().any(|endpoint| endpoint.starts_with("http://")) {
                _ if credentials.use_tls(&global.endpoints) => "https://",
                true => "http://",
                false => "",
            };
            return arguments.run(&credentials, scheme, output).await;
        }
        Command::Bench(arguments) => return arguments.run(global, credentials, output).await,
        _ => {}
    }
    let options = ClientOptions {
        actor: global.actor.clone(),
        reason: global.why.clone(),
        timeout: match command {
            Command::Kube(_) => global.timeout.min(crate::verbs::integrate::kube::CALL_TIMEOUT),
            _ => global.timeout,
        },
        try_timeout: command.try_timeout(global.timeout),
        seed: None,
    };
    let client = Client::with_credentials(&global.endpoints, options, &credentials)?;
    let client = if discovery_is_on()? && command.runs_long() { client } else { client.without_discovery() };
    let client = client.noting_tries();
    let request_id = global.request_id.unwrap_or_else(new_request_id);
    let mut context = Context {
        client,
        request_id,
        is_id_settled: global.request_id.is_some(),
        key,
        output,
        questions: Vec::new(),
    };
    let result = match command {
        Command::Scope(command) => command.run(&mut context).await,
        Command::Resource(command) => command.run(&mut context).await,
        Command::Quota(command) => command.run(&mut context).await,
        Command::Template(command) => command.run(&mut context).await,
        Command::Rule(command) => Box::pin(command.run(&mut context)).await,
        Command::Alert(command) => Box::pin(command.run(&mut context)).await,
        Command::Apply(arguments) => arguments.run(&mut context).await,
        Command::Diff(arguments) => arguments.run(&mut context).await,
        Command::Export(arguments) => arguments.run(&mut context).await,
        Command::Place(arguments) => Box::pin(arguments.run(&mut context)).await,
        Command::Reserve(arguments) => Box::pin(arguments.run(&mut context)).await,
        Command::Commit(arguments) => arguments.run(&mut context).await,
        Command::Release(arguments) => arguments.run(&mut context).await,
        Command::Renew(arguments) => arguments.run(&mut context).await,
        Command::Resize(arguments) => arguments.run(&mut context).await,
        Command::Run(arguments) => Box::pin(arguments.supervise(&mut context)).await,
        Command::Consume(arguments) => arguments.run(&mut context).await,
        Command::Refund(arguments) => arguments.run(&mut context).await,
        Command::Lease(command) => Box::pin(command.run(&mut context)).await,
        Command::Charge(command) => Box::pin(command.run(&mut context)).await,
        Command::Increase(command) => Box::pin(command.run(&mut context)).await,
        Command::Invoice(command) => Box::pin(command.run(&mut context)).await,
        Command::Credit(command) => command.run(&mut context).await,
        Command::Price(command) => command.run(&mut context).await,
        Command::Insight(command) => Box::pin(command.run(&mut context)).await,
        Command::Cost(command) => command.run(&mut context).await,
        Command::Booking(command) => command.run(&mut context).await,
        Command::Kube(arguments) => Box::pin(arguments.run(&mut context, global, &credentials)).await,
        Command::Batch(arguments) => arguments.run(&mut context).await,
        Command::Reconcile(arguments) => Box::pin(arguments.run(&mut context)).await,
        Command::Hold(command) => command.run(&mut context).await,
        Command::Queue(command) => Box::pin(command.run(&mut context)).await,
        Command::Events(command) => command.run(&mut context).await,
        Command::Usage(command) => command.run(&mut context).await,
        Command::History(command) => command.run(&mut context).await,
        Command::Report(command) => Box::pin(command.run(&mut context)).await,
        Command::Projection(command) => command.run(&mut context).await,
        Command::Cluster(command) => command.run(&mut context).await,
        Command::Auth(command) => Box::pin(command.run(&mut context)).await,
        Command::Backup(BackupCommand::Create(arguments)) => arguments.run(&mut context).await,
        Command::Start(_)
        | Command::Dev(_)
        | Command::Backup(_)
        | Command::Recover(_)
        | Command::Completions(_)
        | Command::Man(_)
        | Command::Verify(_)
        | Command::Replay(_)
        | Command::Context(_)
        | Command::Bench(_) => {
            Err(Failure::Usage("this is not a verb of the client: its caller carries it out".to_owned()))
        }
    };
    *is_outage =
        matches!(result, Err(Failure::Client(ClientError::Unavailable { .. } | ClientError::Unknown { .. })))
            && context.client.met_outage() == Some(true);
    if let (Err(failure), Format::Table) = (&result, global.output) {
        let advice =
            Box::pin(crate::call::advice::after_denial(&context.client, failure, context.questions)).await;
        *hint = spelling::hint(&context.client, failure, &global.invocation).await.or(advice);
    }
    result
}

impl Command {
    /// Makes the files that this process creates private to its user, if they will hold the ledger's data. The other
    /// subcommands keep the umask, since they write public files or start other programs.
    pub fn restrict_new_files(&self) {
        if matches!(
            self,
            Self::Start(_)
                | Self::Dev(_)
                | Self::Backup(_)
                | Self::Recover(_)
                | Self::Events(_)
                | Self::Report(_)
        ) {
            let others = Mode::RWXG | Mode::RWXO;
            umask(umask(others) | others);
        }
    }

    /// Whether its work grows with the data, and it prints only at the end.
    fn shows_progress(&self) -> bool {
        matches!(
            self,
            Self::Cost(_)
                | Self::Insight(_)
                | Self::Report(_)
                | Self::Usage(_)
                | Self::Verify(_)
                | Self::Replay(_)
                | Self::Backup(_)
                | Self::Events(EventsCommand::Export(_))
        )
    }

    /// Whether members may come and go meanwhile. The other verbs end before they would have discovered any.
    fn runs_long(&self) -> bool {
        matches!(
            self,
            Self::Events(_)
                | Self::Kube(_)
                | Self::Run(_)
                | Self::Report(_)
                | Self::Batch(_)
                | Self::Apply(_)
                | Self::Price(PriceCommand::Import(_))
        ) || matches!(self, Self::Reserve(arguments) if arguments.blocks())
    }

    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Apply(_) => true,
            Self::Commit(hold::CommitArgs { preview, .. })
            | Self::Release(hold::ReleaseArgs { preview, .. })
            | Self::Hold(hold::HoldCommand::StartCost(hold::StartCostArgs { preview, .. }))
            | Self::Hold(hold::HoldCommand::Extend(hold::ExtendArgs { preview, .. }))
            | Self::Renew(hold::RenewArgs { preview, .. })
            | Self::Resize(hold::ResizeArgs { preview, .. }) => !preview.is_wanted(),
            Self::Consume(arguments) => !arguments.preview.is_wanted(),
            Self::Refund(arguments) => !arguments.preview.is_wanted(),
            Self::Lease(command) => command.has_request_id(),
            Self::Queue(command) => command.has_request_id(),
            Self::Charge(_) => false,
            Self::Increase(command) => command.has_request_id(),
            Self::Invoice(command) => command.has_request_id(),
            Self::Credit(command) => command.has_request_id(),
            Self::Price(command) => command.has_request_id(),
            Self::Booking(command) => command.has_request_id(),
            Self::Batch(arguments) => arguments.has_request_id(),
            Self::Reserve(arguments) => arguments.has_request_id(),
            Self::Scope(command) => command.has_request_id(),
            Self::Resource(command) => command.has_request_id(),
            Self::Quota(command) => command.has_request_id(),
            Self::Template(command) => command.has_request_id(),
            Self::Rule(command) => command.has_request_id(),
            Self::Alert(command) => command.has_request_id(),
            Self::Events(command) => command.has_request_id(),
            Self::Cluster(command) => command.has_request_id(),
            Self::Auth(command) => command.has_request_id(),
            Self::Start(_)
            | Self::Dev(_)
            | Self::Man(_)
            | Self::Run(_)
            | Self::Context(_)
            | Self::Hold(_)
            | Self::Reconcile(_)
            | Self::Cost(_)
            | Self::Kube(_)
            | Self::Place(_)
            | Self::Verify(_)
            | Self::Insight(_)
            | Self::Report(_)
            | Self::Replay(_)
            | Self::Usage(_)
            | Self::History(_)
            | Self::Projection(_)
            | Self::Backup(_)
            | Self::Recover(_)
            | Self::Bench(_)
            | Self::Diff(_)
            | Self::Export(_)
            | Self::Completions(_) => false,
        }
    }

    /// What reads or writes a whole state may take all the time there is on the first node.
    fn try_timeout(&self, timeout: Duration) -> Duration {
        match self {
            Self::Cluster(command) if command.is_long() => timeout,
            // A checkpoint reads the whole state.
            Self::Events(_) | Self::Report(_) | Self::Backup(_) => timeout,
            // What is large may take long.
            Self::Apply(_) | Self::Diff(_) | Self::Export(_) | Self::Batch(_) => timeout,
            Self::Reconcile(_) | Self::Insight(_) | Self::Price(PriceCommand::Import(_)) => timeout,
            Self::Run(arguments) => arguments.try_timeout(),
            Self::Kube(_) => timeout.min(crate::verbs::integrate::kube::CALL_TIMEOUT) / 2,
            _ => ClientOptions::default().try_timeout,
        }
    }
}

fn completions(arguments: &CompletionsArgs, output: &mut Output) -> Result<(), Failure> {
    // Into memory first: the generator panics when what it writes to fails.
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut definition(), "quorate", &mut script);
    output.raw(&script)?;
    Ok(())
}
