//! One node at work: it proposes commands, forwards what only the leader can do, and answers reads
//! from its own state.
//!
//! [`Node`] is a facade: it wires the parts together and delegates to them. Each part owns its state and knows only
//! parts above it in this table; only `relay` and `signed_state` know the facade.
//!
//! It uses the engine and the crates below it, and knows nothing of client transports or settings. Start with `write/`.
//!
//! | module | subject |
//! |---|---|
//! | `error`, `deadline`, `context`, `retry` | shared by all: failures, handles, leader lookup, retries |
//! | `time/` | the skew-checked time with which the leader stamps entries |
//! | `disk_space` | the low-disk watermark |
//! | `write/` | the write path: admission, batching, proposing, forwarding |
//! | `read/` | the read path: consistency levels, earlier states, projections, stored events |
//! | `watch/` | events as they come, for many readers |
//! | `proofs` | signed checkpoints and Merkle proofs |
//! | `signed_state` | an earlier state, signed, for audits |
//! | `destination` | keeps backups and the archive apart from another ledger's |
//! | `backup` | backups as streams |
//! | `membership/` | status, membership changes, leadership transfer |
//! | `archive` | reads from the archive |
//! | `disk_trend` | when the disk will be full |
//! | `snapshot` | a Raft snapshot on request |
//! | `backlog` | queue lengths and replication lag |
//! | `background/` | tasks that no caller waits for |
//! | `relay` | what nodes ask of each other on behalf of clients |
//!
//! A request may be sent again at any time: its id makes that safe. So whatever is unclear here
//! (no leader, a leader that is going) is tried again until the caller's deadline, and then
//! reported as *unknown*, never as done or not done.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod archive;
mod attestation;
pub mod background;
mod backlog;
pub(crate) mod backup;
mod context;
pub mod deadline;
mod destination;
mod disk_space;
mod disk_trend;
mod error;
pub mod membership;
pub mod proofs;
mod read;
pub mod relay;
mod retry;
mod signed_state;
mod snapshot;
mod time;
pub mod watch;
pub mod write;

use std::sync::Arc;
use std::time::Duration;

use quorate_base::clock::Clock;
use quorate_base::read_pool::ReadPool;
use quorate_base::rng::Rng;
use quorate_codec::batch::Prepared;
use quorate_codec::proof::signed_note::{Checkpoint, NoteSigner};
use quorate_engine::projection::runner::Progress;
use quorate_engine::projection::{About, ProjectionError, usage};
use quorate_engine::raft::{Faults, Member, NodeId, Peers, Raft};
use quorate_engine::replica::epoch::SharedEpochs;
use quorate_engine::replica::statements;
use quorate_engine::replica::{Replica, StateGuard};
use quorate_ledger as ledger;
use quorate_ledger::money::StatementNumber;
use quorate_ledger::{Command, LogTime, Outcome, Request, Revision, State};
use quorate_proto::v1;
use quorate_store::{Medium, StateStore};
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::archive::ArchiveReader;
use self::background::Background;
use self::background::archiver::Archiver;
use self::background::denial_counts::DenialRecorder;
use self::background::disk_monitor::DiskMonitor;
use self::background::election_delay::ElectionDelay;
use self::background::joint_consensus::JointConsensus;
use self::background::member_keys::MemberKeys;
use self::background::proposer::Proposer;
use self::background::retention::Compactor;
pub use self::background::retention::Retention;
use self::background::scrub::Scrubber;
use self::background::stall_monitor::StallMonitor;
use self::background::tick::Ticker;
use self::background::tree_check::TreeCheck;
use self::backup::Backups;
use self::context::Context;
use self::destination::Ownership;
use self::disk_space::DiskSpace;
pub use self::error::{Error, ErrorKind};
use self::membership::Membership;
pub(crate) use self::membership::SecurityReport;
pub use self::membership::empty_disk_check;
pub use self::membership::formation::Formation;
use self::membership::status::ClusterStatus;
use self::proofs::{Claim, Proof, Prover};
use self::read::ReadPath;
pub use self::read::consistency::{Read, View};
use self::read::event_tree::EventTree;
use self::read::events::{EventReader, Page};
use self::read::point_in_time::PastStates;
use self::read::projections::Projections;
pub use self::read::projections::journal;
use self::read::read_index::ReadIndex;
use self::time::LeaderClock;
pub use self::time::Times;
use self::watch::{NoEvents, Wanted, Watcher, Watches};
use self::write::WritePath;

/// What a node is made of.
pub struct Parts {
    /// Its number.
    pub id: NodeId,
    /// The name of its cluster.
    pub cluster: String,
    /// Who forms the cluster with it.
    pub members: Vec<(NodeId, Member)>,
    /// The consensus engine.
    pub raft: Raft,
    /// What it has applied.
    pub applied: Arc<Replica>,
    /// Its connections.
    pub peers: Arc<Peers>,
    /// Where its faults go.
    pub faults: Faults,
    /// The time of day.
    pub clock: Arc<dyn Clock>,
    /// How far the clock may be from what time it must be, in milliseconds, to be followed.
    pub max_clock_step_ms: u64,
    /// For jitter.
    pub rng: Arc<dyn Rng>,
    /// Signs checkpoints.
    pub signer: NoteSigner,
    /// How long events are kept, as far as this node has a say.
    pub retention: Retention,
    /// What it keeps its data on.
    pub medium: Arc<dyn Medium>,
    /// With less than this free on it, what takes or adds is not decided.
    pub reserve_bytes: u64,
    /// How long usage over time is kept.
    pub usage_retention: usage::Retention,
    pub archive: Option<quorate_engine::archive::ArchiveSettings>,
    /// The labels that cost reports keep or drop.
    pub cost_labels: quorate_engine::projection::costs::LabelSettings,
    pub schedules_backups: bool,
    /// Whether the event tree is pruned; by default, if the archive has every event.
    pub prunes_tree: Option<bool>,
}

/// One node.
pub struct Node {
    context: Arc<Context>,
    writes: Arc<WritePath>,
    reads: Arc<ReadPath>,
    projections: Arc<Projections>,
    events: Arc<EventReader>,
    tree: Arc<EventTree>,
    watches: Arc<Watches>,
    prover: Arc<Prover>,
    backups: Arc<Backups>,
    ownership: Arc<Ownership>,
    membership: Membership,
    formation: Formation,
    usage_retention: usage::Retention,
    proposer: Proposer,
    _background: Background,
}

impl Node {
    /// Begins to work; the tasks are added to `tasks` and end when the node is dropped.
    pub fn start(parts: Parts, tasks: &mut JoinSet<()>) -> Result<Arc<Self>, ProjectionError> {
        let context = Arc::new(Context {
            role_changes: quorate_engine::raft::role_changes(&parts.raft),
            id: parts.id,
            cluster: parts.cluster,
            configured_members: parts.members,
            raft: parts.raft,
            progress: parts.applied.progress(),
            replica: parts.applied,
            peers: parts.peers,
            faults: parts.faults,
            clock: parts.clock,
            rng: parts.rng,
            archive: parts.archive.clone().map(|settings| Arc::new(ArchiveReader::new(settings))),
            read_pool: ReadPool::default(),
            tree_pins: Arc::default(),
            view_pins: Arc::default(),
        });
        let clock = Arc::new(LeaderClock::new(context.clone(), parts.max_clock_step_ms));
        let disk = Arc::new(DiskSpace::new(parts.reserve_bytes));
        let (writes, proposed) = WritePath::new(context.clone(), clock.clone(), disk.clone());

        let (index, waiting) = ReadIndex::new(context.clone(), clock.clone());
        let (past, wanted) = PastStates::new(context.clone());
        let reads = Arc::new(ReadPath::new(
            context.clone(),
            clock.clone(),
            writes.clone(),
            index.clone(),
            past.clone(),
        ));
        let watches = Arc::new(Watches::new(context.clone(), reads.clone()));
        let events = Arc::new(EventReader::new(context.clone(), reads.clone()));
        let (projections, projector) = read::projections::open(
            context.clone(),
            parts.usage_retention,
            parts.cost_labels.clone(),
            parts.prunes_tree,
        )?;
        let tree = Arc::new(EventTree::new(context.clone(), projections.clone()));

        let verifier_key = parts.signer.verifier().to_string();
        let signer = Arc::new(parts.signer);
        let backups = Arc::new(Backups::new(
            context.clone(),
            reads.clone(),
            projections.clone(),
            tree.clone(),
            signer.clone(),
            parts.schedules_backups || parts.archive.as_ref().is_some_and(|it| it.snapshot_interval_ms > 0),
        ));
        let prover =
            Arc::new(Prover::new(context.clone(), reads.clone(), projections.clone(), tree.clone(), signer));
        let ownership = Arc::new(Ownership::new(context.clone(), prover.clone(), events.clone()));
        let status = ClusterStatus::new(
            context.clone(),
            clock.clone(),
            disk.clone(),
            backups.clone(),
            projections.clone(),
            verifier_key.clone(),
        );
        let membership = Membership::new(&context, status, &tree);
        let formation = Formation::new(context.clone(), reads.clone());

        let proposer = Proposer { context: context.clone(), clock: clock.clone(), writes: writes.clone() };
        let background = Background {
            tree_check: Arc::new(TreeCheck::new(context.clone(), tree.clone())),
            scrubber: Arc::new(Scrubber::new(context.clone(), projections.clone())),
            denial_recorder: Arc::new(DenialRecorder {
                context: Arc::clone(&context),
                clock: Arc::clone(&clock),
                writes: Arc::clone(&writes),
            }),
            compactor: Arc::new(Compactor::new(
                context.clone(),
                parts.retention,
                clock.clone(),
                writes.clone(),
                events.clone(),
                projections.clone(),
            )),
            archiver: parts.archive.zip(context.archive.clone()).map(|(settings, reader)| {
                Arc::new(Archiver {
                    context: context.clone(),
                    settings,
                    reader,
                    backups: backups.clone(),
                    ownership: ownership.clone(),
                    tree: tree.clone(),
                    proposer: proposer.clone(),
                    prover: prover.clone(),
                    verifier_key,
                })
            }),
            ticker: Arc::new(Ticker::new(context.clone(), clock.clone(), writes.clone())),
            election_delay: Arc::new(ElectionDelay::new(context.clone())),
            disk_monitor: Arc::new(DiskMonitor::new(
                context.clone(),
                parts.medium,
                disk,
                membership.status.clone(),
                membership.leadership.clone(),
            )),
            stall_monitor: Arc::new(StallMonitor {
                context: context.clone(),
                status: membership.status.clone(),
                leadership: membership.leadership.clone(),
            }),
            joint_consensus: Arc::new(JointConsensus::new(context.clone())),
            member_keys: Arc::new(MemberKeys::new(context.clone(), membership.status.clone())),
        };

        // A different order changes the run of every simulation seed.
        tasks.spawn(read::projections::run(projector));
        tasks.spawn(background::tree_check::run(Arc::downgrade(&background.tree_check)));
        tasks.spawn(background::scrub::run(Arc::downgrade(&background.scrubber)));
        tasks.spawn(background::retention::run(Arc::downgrade(&background.compactor)));
        tasks.spawn(write::batcher::run(Arc::downgrade(&writes), proposed));
        tasks.spawn(read::read_index::run(Arc::downgrade(&index), waiting));
        tasks.spawn(read::point_in_time::run(Arc::downgrade(&past), wanted));
        tasks.spawn(background::tick::run(Arc::downgrade(&background.ticker)));
        tasks.spawn(background::election_delay::run(Arc::downgrade(&background.election_delay)));
        tasks.spawn(watch::pump::run(Arc::downgrade(&watches)));
        tasks.spawn(background::clock_check::run(Arc::downgrade(&clock)));
        tasks.spawn(background::disk_monitor::run(Arc::downgrade(&background.disk_monitor)));
        tasks.spawn(background::joint_consensus::run(Arc::downgrade(&background.joint_consensus)));
        tasks.spawn(membership::addresses::greet::run(Arc::downgrade(&membership.addresses)));
        tasks.spawn(background::member_keys::run(Arc::downgrade(&background.member_keys)));
        tasks.spawn(background::denial_counts::run(Arc::downgrade(&background.denial_recorder)));
        tasks.spawn(background::hold_index::run(Arc::downgrade(&context.replica)));
        tasks.spawn(background::stall_monitor::run(Arc::downgrade(&background.stall_monitor)));
        if let Some(archiver) = &background.archiver {
            tasks.spawn(background::archiver::run(Arc::downgrade(archiver)));
        }
        Ok(Arc::new(Self {
            context,
            writes,
            reads,
            projections,
            events,
            tree,
            watches,
            prover,
            backups,
            ownership,
            membership,
            formation,
            usage_retention: parts.usage_retention,
            proposer,
            _background: background,
        }))
    }

    /// Its number.
    pub fn id(&self) -> NodeId {
        self.context.id
    }

    /// The name of the cluster.
    pub fn cluster(&self) -> &str {
        &self.context.cluster
    }

    /// The public key that checks what this node signs.
    pub fn verifier_key(&self) -> String {
        self.membership.status.verifier_key().to_owned()
    }

    /// Reads the state as this node has it. Nothing may be awaited while the guard lives.
    pub fn state(&self) -> StateGuard<'_> {
        self.context.state()
    }

    /// Events up to this revision were let go of; 0 for none.
    pub fn compacted_at(&self) -> Revision {
        self.context.compacted_at()
    }

    /// Has a request decided, by this node or through the leader, and returns its outcome.
    pub async fn decide(&self, request: Prepared, deadline: Instant) -> Result<Outcome, Error> {
        self.writes.decide(request, deadline).await
    }

    /// Has requests decided in their order, together as far as possible; returns one result for
    /// each. The first that is not decided is the last that was tried, except that a request which
    /// can never be decided, or for which there is no room, does not stand in the way of those after
    /// it.
    pub async fn decide_all(
        &self,
        requests: Vec<Prepared>,
        deadline: Instant,
    ) -> Vec<Result<Outcome, Error>> {
        self.writes.decide_all(requests, deadline).await
    }

    /// Whether one more command of an actor is likely to be decided in time, by how long its caller waits in all and
    /// has waited. Else it is refused before it costs anything.
    pub fn has_time(&self, actor: &str, timeout: Duration, waited: Duration) -> Result<(), Error> {
        self.writes.has_time(actor, timeout, waited)
    }

    /// Whether so many commands of an actor may find a place in the queue. Else they are refused before they are read.
    pub fn has_room(&self, actor: &str, commands: usize) -> Result<(), Error> {
        self.writes.has_room(actor, commands)
    }

    /// What a whole call of an actor ends with: a refusal for too much work says when to come again.
    pub fn put_off(&self, actor: &str, error: Error) -> Error {
        self.writes.with_retry_after(actor, error)
    }

    /// Waits until this node's state shows everything that was acknowledged anywhere before the
    /// call. Returns what the leader believed the time to be.
    pub async fn linearize(&self, deadline: Instant) -> Result<LogTime, Error> {
        self.reads.linearize(deadline).await
    }

    /// As [`Node::linearize`], with the time of day. Both are 0 from a leader that does not know them yet.
    pub async fn leader_times(&self, deadline: Instant) -> Result<Times, Error> {
        self.reads.linearize_at(deadline).await
    }

    /// 128 random bits.
    pub fn random(&self) -> u128 {
        u128::from(self.context.rng.next_u64()) << 64 | u128::from(self.context.rng.next_u64())
    }

    /// A state that is as new as `read` says.
    pub async fn view(&self, read: Read, deadline: Instant) -> Result<View<'_>, Error> {
        self.reads.view(read, deadline).await
    }

    /// Waits until this node can answer what is as new as `read` says. Returns the revision when it is
    /// to be answered as it was then; it has been applied.
    pub async fn reach(&self, read: Read, deadline: Instant) -> Result<Option<Revision>, Error> {
        self.reads.reach(read, deadline).await
    }

    /// Everything as it is now, or newer, and stays so: as of one revision, which is what it says, and
    /// no older than what was acknowledged anywhere before the call.
    pub async fn frozen(&self, deadline: Instant) -> Result<Arc<State>, Error> {
        self.reads.frozen(deadline).await
    }

    /// A private copy of the applied state, without its request table. It is read from the store, so nothing waits for it.
    pub async fn copy_of_state(&self) -> Result<State, Error> {
        self.reads.copy_of_state().await
    }

    /// What a request would lead to now, after everything that was acknowledged anywhere before the
    /// call, at the time that the leader believes. `look` sees the state after it, what was
    /// decided and the revision there is; then everything is as it was before.
    pub async fn preview_with<T>(
        &self,
        request: &Request,
        deadline: Instant,
        look: impl FnOnce(&State, &ledger::Applied, Revision) -> T,
    ) -> Result<T, Error> {
        self.reads.preview_with(request, deadline, look).await
    }

    /// As [`Node::preview_with`], on the replica as it is, and not before a time.
    pub async fn preview_at<T>(
        &self,
        time: LogTime,
        request: &Request,
        deadline: Instant,
        look: impl FnOnce(&State, &ledger::Applied, Revision) -> T,
    ) -> Result<T, Error> {
        self.reads.preview_at(time, request, deadline, look).await
    }

    /// Decides each reservation alone, on the replica as it is and not before a time. Returns the revision.
    pub async fn dry_run_each(
        &self,
        time: LogTime,
        actor: &Arc<str>,
        reservations: &[ledger::command::Reserve],
        deadline: Instant,
        visit: ledger::DryRunVisitor<'_>,
    ) -> Result<Revision, Error> {
        let _turn = self.reads.preview_turn(deadline).await?;
        Ok(self.context.replica.dry_run_each(time, actor, reservations, visit))
    }

    /// Whether a read that begins now is answered without a round to the leader.
    pub fn needs_no_leader(&self, read: Read) -> bool {
        self.reads.needs_no_leader(read)
    }

    /// The own clock, right or wrong.
    pub fn clock_ms(&self) -> LogTime {
        self.context.clock_ms()
    }

    pub fn read_pool(&self) -> &ReadPool {
        &self.context.read_pool
    }

    /// How far the projections of this node are.
    pub fn projections(&self) -> Vec<Progress> {
        self.projections.progress()
    }

    /// Waits until a projection shows an event. Returns the revision that it shows.
    pub async fn projected(
        &self,
        name: &'static str,
        revision: Revision,
        deadline: Instant,
    ) -> Result<Revision, Error> {
        self.projections.projected(name, revision, deadline).await
    }

    /// Reads what a projection has written, as of one revision, which is at least this one; returns that,
    /// too. What cannot be read is a fault.
    pub async fn read_views<T>(
        &self,
        about: About,
        least: Revision,
        deadline: Instant,
        read: impl FnOnce(&dyn quorate_store::Read) -> Result<T, ProjectionError>,
    ) -> Result<(T, Revision), Error> {
        self.projections.read_views(about, least, deadline, read).await
    }

    /// Has this node make a projection anew.
    pub async fn rebuild(&self, name: &str) -> Result<(), Error> {
        self.projections.rebuild(name, &self.prover).await
    }

    /// A page of the events from `from` (0 for the first there is) to the end of the log entry with
    /// `to` (0 for everything acknowledged before the call).
    pub async fn export(&self, from: Revision, to: Revision, deadline: Instant) -> Result<Page, NoEvents> {
        self.events.export(from, to, deadline).await
    }

    pub async fn export_with_archive(
        &self,
        from: Revision,
        to: Revision,
        deadline: Instant,
    ) -> Result<Page, NoEvents> {
        Box::pin(self.events.export_with_archive(from, to, deadline)).await
    }

    /// The events with some revisions, in that order, up to the one with which they have so many bytes. What was
    /// removed is left out.
    pub fn events_at(&self, revisions: &[Revision], most_bytes: usize) -> Result<Vec<v1::Event>, Error> {
        self.events.events_at(revisions, most_bytes)
    }

    /// The first revision from `from` on that is not before a time.
    pub async fn first_at(
        &self,
        time: LogTime,
        from: Revision,
        newest: Revision,
        deadline: Instant,
    ) -> Result<Revision, NoEvents> {
        self.events.first_at(time, from, newest, deadline).await
    }

    /// Events from exactly this revision on: at most `limit`, fewer when they are large, and none only
    /// when none is there yet. Lets others run before it returns.
    pub async fn events_from(&self, from: Revision, limit: usize) -> Result<Vec<v1::Event>, NoEvents> {
        self.watches.events_from(from, limit).await
    }

    /// Begins to watch. An initial snapshot is at least of revision `oldest`.
    pub async fn watch(
        &self,
        wanted: Wanted,
        oldest: Revision,
        deadline: Instant,
    ) -> Result<Watcher, NoEvents> {
        self.watches.watch(wanted, oldest, deadline).await
    }

    /// Ends all watches, and those that begin from now on.
    pub fn stop_watches(&self) {
        self.watches.stop();
    }

    /// How far the ledger has come: at least everything that was acknowledged anywhere before the call.
    /// Returns the signed note, too.
    pub async fn checkpoint(self: &Arc<Self>, deadline: Instant) -> Result<(Checkpoint, String), Error> {
        self.prover.checkpoint(false, deadline).await
    }

    /// The same of what this node has applied, without a quorum.
    pub async fn local_checkpoint(&self, deadline: Instant) -> Result<(Checkpoint, String), Error> {
        self.prover.checkpoint(true, deadline).await
    }

    pub fn usage_retention(&self) -> usage::Retention {
        self.usage_retention
    }

    pub fn statement(&self, number: StatementNumber) -> Result<Option<v1::Statement>, Error> {
        self.read_store(|store| statements::get(store, number))
    }

    /// The first statement from a month and a customer on.
    pub fn seek_statement(&self, from: statements::Position) -> Result<Option<v1::Statement>, Error> {
        self.read_store(|store| statements::seek(store, from))
    }

    /// Reads the state store, unless a snapshot replaces it meanwhile.
    fn read_store<T>(
        &self,
        read: impl FnOnce(&dyn StateStore) -> Result<T, quorate_store::StoreError>,
    ) -> Result<T, Error> {
        let replica = &self.context.replica;
        let (generation, found) = (replica.generation(), read(&**replica.store()));
        if replica.is_replaced_since(generation) {
            return Err(Error::unavailable(
                "a snapshot is being installed here; ask another node or try again",
            ));
        }
        found.map_err(|error| self.context.broken("read the state", &error))
    }

    pub fn backups(&self) -> &Backups {
        &self.backups
    }

    pub fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    /// Readable without the lock of the state.
    pub fn epochs(&self) -> &SharedEpochs {
        self.context.replica.epochs()
    }

    /// Readable without the lock of the state.
    pub fn cluster_version(&self) -> u32 {
        self.context.replica.version()
    }

    /// Readable without the lock of the state: it rises whenever rights may have changed, and is 0 on an open cluster.
    pub fn access_generation(&self) -> u64 {
        self.context.replica.access_generation()
    }

    /// Fails on a node that knows of its own removal, since its view of the cluster no longer changes.
    pub fn check_member(&self) -> Result<(), Error> {
        let id = self.context.id;
        if self.context.replica.shared_version().removed_nodes.contains(id) {
            return Err(Error::unavailable(format!(
                "node {id} was removed from the cluster; stop it, and ask a member"
            )));
        }
        Ok(())
    }

    /// Fails while this node is stalled and others are not.
    pub fn check_progress(&self) -> Result<(), Error> {
        self.context.local_stall().map_or(Ok(()), |stall| Err(Error::stalled(&stall)))
    }

    /// Fails while a stalled `apply` holds the lock of the state.
    pub fn check_state(&self) -> Result<(), Error> {
        let stall = self.context.peers.stalls().current();
        let blocking = stall.filter(|stall| stall.is_overdue() && self.context.replica.is_locked());
        blocking.map_or(Ok(()), |stall| Err(Error::stalled(&stall)))
    }

    /// Whether it follows a leader, which may know more than it has applied.
    pub fn knows_leader(&self) -> bool {
        use openraft::async_runtime::watch::WatchReceiver as _;
        self.context.raft.metrics().borrow_watched().current_leader.is_some()
    }

    /// Has the status say what the server knows of its ports and certificates.
    pub fn report_security(&self, report: SecurityReport) {
        self.membership.status.security.get_or_init(|| report);
    }

    /// Passes the events that this node applies from now on to an observer.
    pub fn observe_events(&self, observer: quorate_engine::replica::EventObserver) {
        self.context.replica.observe_events(observer);
    }

    /// Adds the problems of channels to this node's status.
    pub fn report_channels(&self, report: membership::ChannelReport) {
        self.membership.status.channels.get_or_init(|| report);
    }

    /// Whether this node takes itself for the leader; no quorum is asked.
    pub fn is_leader(&self) -> bool {
        self.context.leading_term().is_some()
    }

    /// Proposes a command as the system principal; `None` when this node does not lead, or the outcome is unknown.
    pub async fn decide_own(&self, command: Command) -> Option<Outcome> {
        Box::pin(self.proposer.decide(command)).await
    }

    /// The actor of the system principal.
    pub fn own_actor(&self) -> Arc<str> {
        background::retention::own_actor(&self.state())
    }

    /// The log time of the last entry that it has applied.
    pub fn log_time(&self) -> LogTime {
        self.context.progress.borrow().time
    }

    /// A proof about the tree of some size; `None` is what is written of it, or as much more as is asked about.
    pub async fn proof(&self, claim: Claim, size: Option<u64>, deadline: Instant) -> Result<Proof, Error> {
        self.prover.proof(claim, size, deadline).await
    }

    /// Every node this one knows of.
    pub async fn status(&self, digest: bool) -> v1::StatusResponse {
        self.membership.status.all(digest).await
    }

    /// This node alone.
    pub async fn own_status(&self, digest: bool) -> v1::NodeStatus {
        self.membership.status.own(digest).await
    }

    pub fn formation(&self) -> &Formation {
        &self.formation
    }

    /// Forms the cluster from the configured members.
    pub async fn initialize(&self) -> Result<Vec<v1::Member>, Error> {
        self.membership.changes.initialize().await
    }

    /// Adds a node that does not vote.
    pub async fn add_node(&self, request: v1::AddNodeRequest, deadline: Instant) -> Result<(), Error> {
        self.membership.changes.add_node(request, deadline).await
    }

    /// Gives a node a vote.
    pub async fn promote_node(
        &self,
        request: v1::PromoteNodeRequest,
        deadline: Instant,
    ) -> Result<(), Error> {
        self.membership.changes.promote_node(request, deadline).await
    }

    /// Takes a node out.
    pub async fn remove_node(&self, request: v1::RemoveNodeRequest, deadline: Instant) -> Result<(), Error> {
        self.membership.changes.remove_node(request, deadline).await
    }

    /// Gives a member new addresses.
    pub async fn move_node(
        &self,
        request: v1::MoveNodeRequest,
        deadline: Instant,
    ) -> Result<v1::MoveNodeResponse, Error> {
        self.membership.addresses.move_node(request, deadline).await
    }

    /// The members as this node knows them.
    pub fn list_members(&self) -> v1::ListMembersResponse {
        self.membership.addresses.list()
    }

    /// Makes another voter the leader, and waits until it is.
    pub async fn transfer_leadership(
        &self,
        request: v1::TransferLeadershipRequest,
        deadline: Instant,
    ) -> Result<(), Error> {
        self.membership.leadership.transfer(request, deadline).await
    }

    /// Before this node stops: if it leads, another one leads from now on, so that nobody has to wait for an
    /// election. When none can it stops all the same.
    pub async fn hand_over(&self) {
        self.membership.leadership.hand_over().await;
    }

    /// Takes a snapshot on this node; returns the log index it stands at.
    pub async fn take_snapshot(&self, deadline: Instant) -> Result<u64, Error> {
        snapshot::take(&self.context, deadline).await
    }
}
