//! The list of verbs.

use clap::{Args, Subcommand};
use quorate_config::{DevArgs, StartArgs};

use crate::verbs::capacity::{booking, hold, place, queue, reserve, run};
use crate::verbs::define::{increase, plan, quota, resource, rule, scope, template};
use crate::verbs::integrate::{batch, kube, reconcile};
use crate::verbs::meter::{charge, cost, credit, invoice, lease, price, spend};
use crate::verbs::observe::{alert, audit, events, insight, report, usage};
use crate::verbs::operate::backup::BackupCommand;
use crate::verbs::operate::{auth, bench, cluster, recover};
use crate::verbs::shell::{contexts, man};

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
    Rule(rule::RuleCommand),
    /// Manage alerts and notification channels
    #[command(subcommand)]
    Alert(alert::AlertCommand),
    /// Apply a declarative plan; atomic up to 8,192 changes
    Apply(plan::ApplyArgs),
    /// Show what apply would change
    Diff(plan::DiffArgs),
    /// Export the configuration as a plan, in YAML or JSON
    Export(plan::ExportArgs),
    /// Find the scopes that can take a request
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
    /// Show and prioritize queued requests, or reclaim from borrowers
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
}

/// Which shell to complete for.
#[derive(Debug, Args)]
pub struct CompletionsArgs {
    pub(super) shell: clap_complete::Shell,
}
