//! The command line: verbs over the client, for people and for scripts.
//!
//! It knows how arguments are written, how answers are shown, and the exit codes. It knows
//! nothing of nodes, retries or the rules of the ledger: what was decided, and why, is read from
//! the answers. Starting a node is parsed here and carried out by the program's `main`.

#![forbid(unsafe_code)]
#![warn(missing_docs, unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod arguments;
mod audit;
mod auth;
mod automation;
mod backup;
mod batch;
mod bench;
mod booking;
mod charge;
mod claim;
mod cluster;
mod contexts;
mod cost;
mod credentials;
mod credit;
mod dispatch;
mod document;
mod event_source;
mod event_text;
mod event_text_queue;
mod event_text_time;
mod events;
mod failure;
mod flags;
mod help;
mod hold;
mod increase;
mod insight;
mod invoice;
mod job;
mod key;
mod kube;
mod lease;
mod man;
mod output;
mod pages;
mod place;
mod plan;
mod policy;
mod policy_sharing;
mod policy_time;
mod preview;
mod price;
mod progress;
mod provision;
mod queue;
mod quota;
mod quota_view;
mod read;
mod reconcile;
mod recover;
mod report;
mod request;
mod reserve;
mod resource;
mod restore;
mod rollout;
mod run;
#[cfg(test)]
#[path = "../../describe/src/samples.rs"]
mod samples;
mod scope;
mod secret_file;
mod settings;
mod spelling;
mod spend;
mod standing;
mod start;
mod template;
mod times;
mod usage;
mod waiting;
mod what_if;

use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use quorate_client::{Client, new_request_id, request_time_ms};
use quorate_config::{DevArgs, StartArgs};
use quorate_describe::escape;
use uuid::Uuid;

use self::backup::BackupCommand;
pub use self::document::{command_from_json, plan_from_document, plan_to_document};
use self::failure::Failure;
pub use self::output::Format;
use self::output::Output;

const DEFAULT_ENDPOINTS: &str = "127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103";

const EXIT_CODES: &str = "\
Exit codes:
  0  done
  1  error: not found, more digits than can be counted, no node answered, the outcome is unknown
  2  usage: malformed arguments, or refused as malformed by the server
  3  denied: no room, locked, or not granted within --wait
  4  conflict: exists already, closed, in use, another version or sequence, limits that do not fit
  5  differs: `diff`, `reconcile` or `template drift` found a difference
  6  refused: no valid token, or no permission

Every command that changes something carries a request id. When its outcome is unknown,
repeat it with the --request-id that was printed: it takes effect at most once. To repeat
a command under an id of your own, give it --key TEXT.";

/// A replicated quota ledger: reserve before you use.
#[derive(Debug, Parser)]
#[command(name = "quorate", version, long_version = quorate_base::build_info::long_version(), after_help = EXIT_CODES)]
struct CommandLine {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    credentials: credentials::CredentialArgs,
}

/// The options that every client verb has.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = help::GLOBAL_OPTIONS)]
pub struct Global {
    /// Nodes to talk to; any of them will do
    #[arg(
        long,
        global = true,
        env = "QUORATE_ENDPOINTS",
        value_name = "HOST:PORT,…",
        value_delimiter = ',',
        default_value = DEFAULT_ENDPOINTS
    )]
    pub endpoints: Vec<String>,

    /// The output format
    #[arg(long, global = true, env = "QUORATE_OUTPUT", value_enum, default_value_t = Format::Table)]
    pub output: Format,

    /// The name of the caller; recorded in the event of every command [default: $USER]
    #[arg(long, global = true, env = "QUORATE_ACTOR", value_name = "NAME")]
    pub actor: Option<String>,

    /// The reason; recorded in the event of every command
    #[arg(long, global = true, env = "QUORATE_WHY", value_name = "TEXT")]
    pub why: Option<String>,

    /// Repeat an earlier command under its request id (a version 7 UUID): it takes effect once
    #[arg(long, global = true, value_name = "UUID", value_parser = arguments::request_id)]
    pub request_id: Option<Uuid>,

    /// The deadline, retries included, such as 10s or 500ms; at most 24h
    #[arg(
        long,
        global = true,
        value_name = "DURATION",
        value_parser = times::timeout,
        default_value = "10s"
    )]
    pub timeout: Duration,

    /// The words of the command line after the name of the program, to show how to repeat it.
    #[arg(skip)]
    pub invocation: Vec<String>,
}

/// What the program is told to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a node
    Start(StartArgs),
    /// Run a one-node cluster for development, without configuration
    Dev(DevArgs),
    /// Manage scopes, the nodes of the quota tree
    #[command(subcommand)]
    Scope(scope::ScopeCommand),
    /// Manage resources, the things that are counted
    #[command(subcommand)]
    Resource(resource::ResourceCommand),
    /// Set, schedule, lock, transfer and show quotas
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Manage templates: named sets of quotas
    #[command(subcommand)]
    Template(template::TemplateCommand),
    /// Manage assignment rules, which apply templates to scopes
    #[command(subcommand)]
    Rule(automation::rule::RuleCommand),
    /// Manage alerts and notification channels
    #[command(subcommand)]
    Alert(automation::alert::AlertCommand),
    /// Apply a declarative plan; atomic up to 8,192 changes
    Apply(plan::ApplyArgs),
    /// Show what apply would change
    Diff(plan::DiffArgs),
    /// Export the configuration as a plan, in YAML or JSON
    Export(plan::ExportArgs),
    /// Find the scopes that have room for a request
    Place(Box<place::PlaceArgs>),
    /// Reserve amounts: all lines or none
    Reserve(Box<reserve::ReserveArgs>),
    /// Commit a hold, or a part of it: held becomes used
    Commit(hold::CommitArgs),
    /// Release a hold, or a part of it
    Release(hold::ReleaseArgs),
    /// Set a new TTL for a hold
    Renew(hold::RenewArgs),
    /// Resize a hold, or correct its spend
    Resize(hold::ResizeArgs),
    /// Run a command under a hold: reserve, renew meanwhile, release at the end
    Run(Box<run::RunArgs>),
    /// Show holds, extend their run time, or start their cost
    #[command(subcommand)]
    Hold(hold::HoldCommand),
    /// Show and prioritize waiters, or reclaim from borrowers
    #[command(subcommand)]
    Queue(queue::QueueCommand),
    /// Compare holds with an inventory, and repair the drift
    Reconcile(reconcile::ReconcileArgs),
    /// Spend budgets in one step, without a hold
    Consume(Box<spend::ConsumeArgs>),
    /// Report the use of a lease: a slice of a budget that is spent locally
    #[command(subcommand, after_help = lease::HELP)]
    Lease(lease::LeaseCommand),
    /// Refund a spend
    Refund(Box<spend::RefundArgs>),
    /// Issue, show, extend and void prepaid credits
    #[command(subcommand)]
    Credit(credit::CreditCommand),
    /// Show charges with their receipts
    #[command(subcommand)]
    Charge(charge::ChargeCommand),
    /// Close the months of customers, and show their statements
    #[command(subcommand)]
    Invoice(invoice::InvoiceCommand),
    /// Ask for more quota, and decide such requests
    #[command(subcommand)]
    Increase(increase::IncreaseCommand),
    /// Set and show prices
    #[command(subcommand)]
    Price(price::PriceCommand),
    /// Report cost, and write invoices
    #[command(subcommand)]
    Cost(cost::CostCommand),
    /// Book capacity for a time window
    #[command(subcommand)]
    Booking(booking::BookingCommand),
    /// Run the commands of a file
    Batch(batch::BatchArgs),
    /// Run the Kubernetes admission webhook and controller
    Kube(Box<kube::KubeArgs>),
    /// List, follow, export and prove events
    #[command(subcommand)]
    Events(events::EventsCommand),
    /// Show usage, its history, top consumers and denials
    #[command(subcommand)]
    Usage(usage::UsageCommand),
    /// Show the events of a quota, a hold or a job
    #[command(subcommand)]
    History(usage::HistoryCommand),
    /// Forecasts, anomalies, trends, recommendations and what-if
    #[command(subcommand)]
    Insight(insight::InsightCommand),
    /// Write compliance reports
    #[command(subcommand)]
    Report(report::ReportCommand),
    /// List and rebuild projections
    #[command(subcommand)]
    Projection(usage::ProjectionCommand),
    /// Verify an export of events, offline
    Verify(audit::VerifyArgs),
    /// Rebuild the state from an export of events, offline
    Replay(audit::ReplayArgs),
    /// Create a cluster, show its status and change its members
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Manage authentication, API keys, roles and grants
    #[command(subcommand)]
    Auth(auth::AuthCommand),
    /// Save endpoints and credentials under a name
    #[command(subcommand)]
    Context(contexts::ContextCommand),
    /// Create, verify and restore backups
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Turn a survivor into a one-node cluster, after a permanent loss of quorum
    Recover(recover::RecoverArgs),
    /// Benchmark a cluster
    Bench(Box<bench::BenchArgs>),
    /// Print a completion script for a shell
    Completions(CompletionsArgs),
    /// Print the manual page
    Man(man::ManArgs),
    /// A verb with the idempotency key that `--key` gave it.
    #[command(skip)]
    Keyed(String, Box<Command>),
    /// `start` with the value of `--http-listen`.
    #[command(skip)]
    StartWithHttp(StartArgs, String),
    /// A verb with the credentials that flags or variables gave it.
    #[command(skip)]
    WithCredentials(Box<credentials::CredentialArgs>, Box<Command>),
}

/// Which shell to complete for.
#[derive(Debug, Args)]
pub struct CompletionsArgs {
    shell: clap_complete::Shell,
}

/// Every word that an option chooses from may be written in any letter case.
fn in_any_case(command: clap::Command) -> clap::Command {
    let in_any = |argument: clap::Arg| {
        let takes_values = argument.get_action().takes_values();
        argument.ignore_case(takes_values)
    };
    command.mut_args(in_any).mut_subcommands(in_any_case)
}

fn definition() -> clap::Command {
    let program = CommandLine::command().mut_subcommands(bench::hide_unused_options);
    help::lay_out(start::with_flag(key::with_flag(program)))
}

/// The definition that a command line is read with.
fn definition_for(words: &[String]) -> clap::Command {
    key::with_hold_key(in_any_case(definition()), words)
}

/// `start` and `dev` alone. The definitions of the client verbs would stay resident in a node.
fn node_definition() -> clap::Command {
    let program =
        credentials::CredentialArgs::augment_args(Global::augment_args(clap::Command::new("quorate")));
    let verbs = [
        StartArgs::augment_args(clap::Command::new("start")),
        DevArgs::augment_args(clap::Command::new("dev")),
    ];
    in_any_case(start::with_flag(program.subcommands(verbs)))
}

/// Help and errors always come from the whole definition.
fn read(words: Vec<OsString>) -> Result<CommandLine, clap::Error> {
    let texts: Vec<_> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    read_with(node_definition(), &words).or_else(|_| read_with(definition_for(&texts), &words))
}

fn read_with(mut definition: clap::Command, words: &[OsString]) -> Result<CommandLine, clap::Error> {
    let matches = definition.try_get_matches_from_mut(words)?;
    let mut line = CommandLine::from_arg_matches(&matches).map_err(|error| error.format(&mut definition))?;
    line.command = start::with_given(line.command, &matches);
    match &key::given(&matches)[..] {
        [] => {}
        [key] => line.command = Command::Keyed(key.clone(), Box::new(line.command)),
        _ => return Err(definition.error(clap::error::ErrorKind::ArgumentConflict, "--key is given twice")),
    }
    let is_node = matches!(line.command, Command::Start(_) | Command::StartWithHttp(..) | Command::Dev(_));
    if !is_node && line.credentials != Default::default() {
        line.command = Command::WithCredentials(Box::new(line.credentials.clone()), Box::new(line.command));
    }
    Ok(line)
}

/// Reads the command line. Ends the program on `--help`, `--version` and usage errors.
pub fn parse() -> (Global, Command) {
    let CommandLine { mut global, command, .. } =
        read(std::env::args_os().collect()).unwrap_or_else(|error| exit_with(&error));
    global.invocation = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    credentials::hide_token(&mut global.invocation);
    // Completed here and not by clap, so that it is not taken for a value that somebody gave. Only ASCII: a default
    // must work at every cluster version.
    global.actor = global
        .actor
        .or_else(|| std::env::var("USER").ok().filter(|user| user.is_ascii()))
        .filter(|actor| !actor.is_empty());
    (global, command)
}

/// clap quotes words and environment variables as they are, so an error about an unprintable one is made anew.
fn exit_with(error: &clap::Error) -> ! {
    let escaped = |word: OsString| escape::line(&word.to_string_lossy()).into_owned();
    let is_unprintable = |word: &OsString| word.to_string_lossy().contains(escape::is_unprintable);
    if std::env::args_os().any(|word| is_unprintable(&word))
        && let Err(error) = read(std::env::args_os().map(|word| escaped(word).into()).collect())
    {
        exit_escaped(&error);
    }
    let ours = std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"QUORATE_"));
    if std::env::args_os().chain(ours.map(|(_, value)| value)).any(|word| is_unprintable(&word)) {
        exit_escaped(error);
    }
    error.exit()
}

fn exit_escaped(error: &clap::Error) -> ! {
    let text = error.render().to_string();
    let text = escape::lines(&text);
    // The exit code tells what happened even when nobody listens.
    let _ = match error.use_stderr() {
        true => write!(std::io::stderr(), "{text}"),
        false => write!(std::io::stdout(), "{text}"),
    };
    std::process::exit(error.exit_code())
}

/// Writes an error of the program to standard error, without its unprintable characters.
#[doc(hidden)]
pub fn print_error(message: &str) {
    // There is nowhere left to say it when this cannot be written.
    drop(writeln!(std::io::stderr(), "error: {}", escape::lines(message)));
}

/// Carries out a client verb, writes its answer, and says how it went.
pub async fn run(global: Global, command: Command) -> ExitCode {
    let mut output = Output::new(global.output, Box::new(std::io::stdout()));
    let (mut hint, mut is_outage) = (None, false);
    let is_run = run::is_run(&command);
    let result = dispatch::carry_out(&global, command, &mut output, &mut hint, &mut is_outage).await;
    progress::end();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            // The exit code tells what happened even when nobody listens.
            let explanation = failure.explain(&global.invocation, now_ms());
            let _ = write!(std::io::stderr(), "{}", escape::lines(&explanation));
            if let Some(hint) = hint {
                output.note(&hint);
            }
            if let Some(json) = failure.json(is_outage).filter(|_| global.output == Format::Json) {
                let _ = output.line(&json);
            }
            ExitCode::from(if is_run { run::exit_code(&failure) } else { failure.exit_code() })
        }
    }
}

/// What a verb needs besides its own arguments.
struct Context<'a> {
    client: Client,
    /// Given, or made for this command.
    request_id: Uuid,
    /// Whether the command is bound to that id. Otherwise `send` makes its own.
    is_id_settled: bool,
    /// The idempotency key, which `send` adds to the command.
    key: Option<String>,
    output: &'a mut Output,
    /// To be asked for advice if the verb ends in a denial.
    questions: Vec<quorate_client::v1::GetStandingRequest>,
}

impl Context<'_> {
    /// Now, to tell people how far away a time is.
    fn now_ms(&self) -> u64 {
        now_ms()
    }
}

/// Now, by the clock that makes request ids.
fn now_ms() -> u64 {
    request_time_ms(new_request_id())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(words: &str) -> Result<CommandLine, clap::Error> {
        read(std::iter::once("quorate").chain(words.split(' ')).map(Into::into).collect())
    }

    #[test]
    fn the_definition_of_the_command_line_has_no_contradictions() {
        definition().debug_assert();
        key::with_hold_key(definition(), &["--hold-key".to_owned()]).debug_assert();
    }

    #[test]
    fn the_verbs_of_a_node_read_the_same_without_the_client_verbs() {
        for line in ["quorate start --http-listen a:1 --config c", "quorate --output JSON dev --demo"] {
            let words: Vec<_> = line.split(' ').map(Into::into).collect();
            let [alone, whole] = [node_definition(), definition_for(&[])]
                .map(|definition| format!("{:?}", read_with(definition, &words).expect("valid")));
            assert_eq!(alone, whole);
        }
    }

    #[test]
    fn global_options_may_stand_behind_the_verb() {
        let line = parsed("scope get acme --output json --endpoints a:1,b:2 --timeout 500ms").expect("valid");
        assert_eq!(line.global.output, Format::Json);
        assert_eq!(line.global.endpoints, ["a:1", "b:2"]);
        assert_eq!(line.global.timeout, Duration::from_millis(500));
    }

    #[test]
    fn a_negative_delta_is_not_taken_for_an_option() {
        assert!(parsed("quota adjust acme gpu -2.5").is_ok());
        assert!(parsed("quota adjust acme gpu --if-version 3 -2.5").is_ok());
        assert!(parsed("quota adjust acme gpu -x").is_err());
    }

    #[test]
    fn malformed_arguments_are_usage_errors() {
        for words in [
            "reserve acme/ml",
            "reserve",
            "scope get acme --request-id 67e55044-10b1-426f-9247-bb680e5fe0c8",
            "scope get acme --timeout 10",
            "quota set acme gpu -1",
            "commit seventeen",
            "commit 17 --keep-rest",
            "batch -f - --preview",
            "quota set acme gpu",
            "quota set acme gpu --autoscale 8",
            "quota set acme gpu --autoscale 1...5",
            "quota set acme gpu --autoscale-up 0",
            "rule put all --scope acme",
            "scope update acme --default-template free --no-default-template",
            "alert put full --scope acme --warning 0.8",
            "alert list --firing --undelivered",
            "consume",
            "price set gpu 1 --per day",
            "booking create a:gpu=1 --until +1h --count 2",
            "quota set acme gpu 5 --at tomorrow",
            "quota override acme gpu 5",
            "renew 17",
            "resize 17",
            "batch",
            "scope update acme --label a=b --no-labels",
            "events list --since tomorrow",
            "events list --request 17",
            "events list --from 0",
            "events tail --from 7 --since-start",
            "scope get acme --at-least 5 --at 5",
            "quota list --max-lag 5s --at-least 3",
            "hold list --at tomorrow",
            "reserve acme:gpu=1 --at-least 3",
        ] {
            let error = parsed(words).expect_err(words);
            assert_eq!(error.exit_code(), 2, "{words}");
        }
    }

    #[test]
    fn only_commands_of_the_ledger_have_a_request_id() {
        let takes = |words| parsed(words).expect(words).command.has_request_id();
        assert!(takes("scope create acme"));
        assert!(takes("quota lock acme gpu --reason audit"));
        assert!(takes("reserve acme:gpu=1"));
        assert!(takes("batch -f -") && takes("apply -f plan.yaml") && takes("quota set acme gpu 5"));
        assert!(!takes("quota set acme gpu 5 --preview") && !takes("diff -f plan.yaml"));
        assert!(!takes("reserve acme:gpu=1 --check") && !takes("scope delete acme --preview"));
        assert!(!takes("commit 3 --preview") && !takes("batch -f - --atomic --preview"));
        assert!(!takes("scope list"));
        assert!(!takes("quota get acme gpu"));
        assert!(!takes("cluster transfer 2"));
    }

    #[test]
    fn every_verb_that_reads_can_say_how_new_the_answer_must_be() {
        let verbs = "scope get acme,scope list,resource list,quota get acme gpu,quota list acme,template get a,\
                     template list,template drift,export acme,rule list,rule explain a,alert list,\
                     alert channels,hold get 3,hold list acme,events list";
        for verb in verbs.split(',') {
            for read in ["--at-least 7", "--max-lag 500ms", "--at 7", "--at -2h", "--at 2026-11-21T12:00:00Z"]
            {
                assert!(parsed(&format!("{verb} {read}")).is_ok(), "{verb} {read}");
            }
        }
    }

    #[test]
    fn a_patch_needs_no_limit() {
        assert!(parsed("quota set acme gpu --patch --soft 5").is_ok());
        assert!(parsed("quota set acme gpu 9 --soft 5 --grace 4h --at +2h").is_ok());
        assert!(parsed("quota override acme gpu unlimited --until +2h").is_ok());
        assert!(parsed("quota transfer gpu acme/a acme/b 5 --until 2026-11-21T12:00:00Z").is_ok());
    }

    #[test]
    fn events_are_filtered_by_what_they_concern() {
        let filter = "--scope acme/ml --resource gpu --kind reserved --kind rejected --by bob --since 2h \
                      --until 2026-11-21T12:00:00Z --hold 7 --actor alice";
        assert!(parsed(&format!("events list --from 3 --limit 5 {filter}")).is_ok());
        assert!(parsed(&format!("events tail --since-start --until-caught-up {filter}")).is_ok());
    }

    #[test]
    fn the_help_names_the_exit_codes() {
        let help = CommandLine::command().render_long_help().to_string();
        assert!(help.contains("3  denied") && help.contains("`template drift`"), "{help}");
    }
}
