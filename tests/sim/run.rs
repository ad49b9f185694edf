//! One run: clients work while faults come and go and clocks are set, then everything heals, the
//! nodes must come to the same state, and that state must be what the clients were told.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use quorate::client::v1::{NodeStatus, Role};
use quorate::client::{Client, ClientOptions};
use quorate_ledger::value::version::{NEWEST, OLDEST_SERVED, Version};
use tokio::time::sleep;

use crate::archive::Archive;
use crate::check::agreement::Observations;
use crate::check::forward::Forward;
use crate::check::proofs::check_proofs;
use crate::check::{check_history, heals, linear, permission, progress, stalls, violates};
use crate::cluster::{Cluster, HOSTS, MAX_CLOCK_STEP, Members, Restarts, Work};
use crate::deadlines::check_time;
use crate::deadlines::spans::{Installs, Spans};
use crate::faults::{Clocks, Fault, Faults};
use crate::flood::Flood;
use crate::net::channels;
use crate::operator::Operator;
use crate::parts::check_parts;
use crate::reads::{Reader, Replies, check_reads};
use crate::repeats::Repeater;
use crate::shape::Shape;
use crate::small::Histories;
use crate::tenants::Tenants;
use crate::usage::check_usage;
use crate::views::check_views;
use crate::watchers::Watchers;
use crate::workload::{History, LONGEST_TTL, User};
use crate::zoo::Keeper;
use crate::{small, trace, wall};

/// Those of a run are the first of these.
const CLIENTS: [&str; 5] = ["client-1", "client-2", "client-3", "client-4", "client-5"];

/// How many read.
const READERS: u64 = 2;

/// Faults begin when the clients have begun.
const FAULTS_BEGIN: Duration = Duration::from_secs(3);

/// By then everything has ended that clients made, whatever clocks say.
const OVER: Duration = LONGEST_TTL.saturating_add(MAX_CLOCK_STEP);

/// Clients work at least until then, however short the faults were.
const LEAST: Duration = Duration::from_millis(27_500);

/// How often the nodes are asked how they are.
const OBSERVE: Duration = Duration::from_millis(150);

/// How often the disks of the nodes are looked at.
const LOOK_AT_DISKS: Duration = Duration::from_millis(200);

/// How long nodes may take to come to the same state once nothing goes wrong any more.
const CONVERGE: Duration = Duration::from_secs(15);

/// How long clients go on after the faults.
const AFTERWARDS: Duration = Duration::from_secs(2);

/// How long the cluster is watched when there is nothing left to do.
const IDLE: Duration = Duration::from_secs(5);

/// What the parts of a run tell each other.
#[derive(Clone, Default)]
struct Shared {
    history: History,
    ready: Rc<Cell<bool>>,
    /// The node that was last seen to lead.
    leader: Rc<Cell<usize>>,
    faults_over: Rc<Cell<bool>>,
    working: Rc<Cell<usize>>,
    histories: Histories,
    tenants: Tenants,
    archive: Archive,
    members: Members,
    /// How many there are in the end.
    events: Rc<Cell<u64>>,
    restarts: Restarts,
    installs: Rc<RefCell<Installs>>,
    watchers: Watchers,
    replies: Replies,
    seen: Rc<RefCell<Observations>>,
    forward: Rc<RefCell<Forward>>,
    looks: Rc<RefCell<Vec<stalls::Look>>>,
    done: Rc<Cell<bool>>,
}

/// What a run was like.
pub struct Summary {
    pub nodes: usize,
    pub ticks: u128,
    pub commands: usize,
    pub reads: usize,
    /// Small histories of one quota.
    pub histories: usize,
    pub events: u64,
    /// Batches that were on a disk in part when its power failed.
    pub torn: u64,
    pub injected: Vec<Fault>,
    /// Faults that were to come, and found nobody to meet.
    pub missed: Vec<Fault>,
}

impl std::fmt::Display for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names = |faults: &[Fault]| {
            let names: Vec<_> = faults.iter().map(|fault| format!("{fault:?}")).collect();
            names.join(",")
        };
        let Self { nodes, ticks, commands, reads, histories, events, torn, injected, missed } = self;
        write!(
            f,
            "run: nodes={nodes} ticks={ticks} commands={commands} reads={reads} histories={histories} events={events} \
             torn={torn} injected={} missed={}",
            names(injected),
            names(missed)
        )
    }
}

/// Runs a seed to its end.
pub fn run(seed: u64, shape: &Shape) -> Result<Summary, Box<dyn Error>> {
    let _collecting = trace::begin(seed);
    let wall = wall::Held::begin();
    trace::line(format_args!("{shape:?}"));
    let mut cluster = Cluster::new(seed, shape);
    let members = Rc::clone(cluster.members());
    let first: Vec<usize> = (0..shape.nodes).collect();
    let shared = Shared {
        members: Rc::clone(&members),
        restarts: cluster.restarts(),
        watchers: Watchers::new(shape.watchers),
        ..Shared::default()
    };
    // Every other run begins at the oldest version that is served, and is upgraded under faults by the keeper.
    let version = if seed % 2 == 1 { OLDEST_SERVED } else { NEWEST };
    let mut clients: Vec<Work> = Vec::new();
    // The keeper, the makers of small histories and the archivist, too.
    shared.working.set(shape.clients + 3);
    for (number, name) in (1..).zip(&CLIENTS[..shape.clients]) {
        clients.push(Box::pin(work(name, seed * 100 + number, shape.clone(), shared.clone())));
    }
    for number in 50..50 + READERS {
        clients.push(Box::pin(read(seed * 100 + number, first.clone(), shared.clone())));
    }
    clients.push(Box::pin(keep(seed * 100 + 60, version, shape.has_garden, first.clone(), shared.clone())));
    clients.push(Box::pin(ask_little(seed * 100 + 70, first.clone(), shared.clone())));
    clients.push(Box::pin(audit(seed * 100, version, shape.clone(), shared.clone())));
    let done = Rc::clone(&shared.done);
    clients.push(Box::pin(shared.archive.clone().keep(first.clone(), move || done.get())));
    clients.push(Box::pin(let_go(seed * 100 + 80, shape.clone(), shared.clone())));
    clients.push(Box::pin(shared.watchers.clone().run(seed * 100 + 50, first)));
    if shape.has_tenants {
        shared.working.set(shared.working.get() + 1);
        clients.push(Box::pin(rent(seed * 100 + 40, shared.clone())));
    }
    let operator = Operator::new(members, shared.archive.clone());
    let over = Rc::clone(&shared.faults_over);
    let repeater = Repeater::new(seed, cluster.disks());
    clients.push(Box::pin(Rc::clone(&operator).run(repeater, move || over.get())));

    cluster.begin(clients);
    let mut faults = Faults::new(seed, FAULTS_BEGIN, &shape.faults, operator);
    let mut clocks = Clocks::new(seed, FAULTS_BEGIN);
    let mut faults_end = Duration::ZERO;
    loop {
        let now = cluster.sim.elapsed();
        trace::set_now(now);
        wall.set(now);
        faults.step(now, &mut cluster, shared.leader.get());
        clocks.step(now, &mut cluster, shared.leader.get());
        shared.archive.all_disks_hang.set(faults.current() == Some(Fault::AllDisksHang));
        shared.faults_over.set(faults.are_over() && now >= LEAST);
        if !shared.faults_over.get() {
            faults_end = now;
        }
        let is_finished = cluster.sim.step()?;
        cluster.reap().map_err(violates("S8"))?;
        note_ends(&mut cluster, &shared);
        if now.as_millis().is_multiple_of(LOOK_AT_DISKS.as_millis()) {
            cluster.look_at_disks().map_err(violates("S6"))?;
        }
        if is_finished {
            break;
        }
    }
    let answered = shared.history.borrow().iter().map(|operation| operation.returned).collect::<Vec<_>>();
    stalls::check(&answered, faults_end, &shared.looks.borrow(), faults.with_majority())
        .map_err(violates("L4"))?;
    progress::check(answered.into_iter(), faults.with_majority()).map_err(violates("L2"))?;
    let histories = shared.histories.borrow();
    histories.iter().try_for_each(|history| linear::check(history)).map_err(violates("S1"))?;
    assert_eq!(quorate_base::panics::isolated_count(), 0, "a read or a projection panicked");
    Ok(Summary {
        nodes: shape.nodes,
        ticks: cluster.sim.elapsed().as_millis(),
        commands: shared.history.borrow().len(),
        reads: shared.replies.borrow().len(),
        histories: histories.len(),
        events: shared.events.get(),
        torn: cluster.torn(),
        injected: faults.injected(),
        missed: faults.missed(),
    })
}

/// Notes which members are down: nobody is started again in the tick in which he ends.
fn note_ends(cluster: &mut Cluster, shared: &Shared) {
    for node in &*shared.members.borrow() {
        if !cluster.sim.is_host_running(HOSTS[*node]) {
            shared.forward.borrow_mut().end(*node);
        }
    }
}

async fn work(name: &'static str, seed: u64, shape: Shape, shared: Shared) -> turmoil::Result {
    while !shared.ready.get() {
        sleep(Duration::from_millis(10)).await;
    }
    let mut user = User::new(name, seed, shared.members, &shape, shared.history);
    while !shared.faults_over.get() {
        user.work_for(Duration::from_millis(100)).await;
    }
    user.work_for(AFTERWARDS).await;
    user.give_back().await;
    shared.working.set(shared.working.get() - 1);
    Ok(())
}

/// Uses all that there is, elsewhere.
async fn keep(
    seed: u64,
    version: Version,
    has_garden: bool,
    nodes: Vec<usize>,
    shared: Shared,
) -> turmoil::Result {
    while !shared.ready.get() {
        sleep(Duration::from_millis(10)).await;
    }
    let mut keeper = Keeper::new(seed, version, has_garden, &nodes, shared.history);
    while !shared.faults_over.get() {
        keeper.work().await;
    }
    keeper.finish().await;
    shared.working.set(shared.working.get() - 1);
    Ok(())
}

/// Makes small histories.
async fn ask_little(seed: u64, nodes: Vec<usize>, shared: Shared) -> turmoil::Result {
    while !shared.ready.get() {
        sleep(Duration::from_millis(10)).await;
    }
    let over = Rc::clone(&shared.faults_over);
    small::run(seed, nodes, shared.history, shared.histories, move || over.get()).await?;
    shared.working.set(shared.working.get() - 1);
    Ok(())
}

/// Turns authentication on, and has tenants work.
async fn rent(seed: u64, shared: Shared) -> turmoil::Result {
    while !shared.ready.get() {
        sleep(Duration::from_millis(10)).await;
    }
    shared.tenants.run(seed, &shared.members, || shared.faults_over.get()).await?;
    shared.working.set(shared.working.get() - 1);
    Ok(())
}

/// Lets go of old events, if that is the shape of the run.
async fn let_go(seed: u64, shape: Shape, shared: Shared) -> turmoil::Result {
    while !shared.ready.get() {
        sleep(Duration::from_millis(10)).await;
    }
    if shape.lets_go {
        let user = User::new("archivist", seed, shared.members, &shape, shared.history);
        shared.archive.let_go(seed, user, || shared.faults_over.get()).await;
    }
    shared.working.set(shared.working.get() - 1);
    Ok(())
}

/// Reads as long as somebody writes.
async fn read(seed: u64, nodes: Vec<usize>, shared: Shared) -> turmoil::Result {
    while !shared.ready.get() {
        sleep(Duration::from_millis(10)).await;
    }
    let nodes = nodes.into_iter().map(node).collect();
    let mut reader = Reader::new(seed, nodes, Rc::clone(&shared.history), Rc::clone(&shared.replies));
    while shared.working.get() > 0 {
        reader.ask().await;
    }
    Ok(())
}

async fn audit(seed: u64, version: Version, shape: Shape, shared: Shared) -> turmoil::Result {
    // Every node has a client from when it is a member.
    let nodes = Nodes::new(Rc::clone(&shared.members));
    while let Err(error) = nodes.of(0).initialize_at(version).await {
        trace::line(format_args!("auditor: not formed yet: {error}"));
        sleep(OBSERVE).await;
    }
    let (members, history) = (Rc::clone(&shared.members), Rc::clone(&shared.history));
    let mut auditor = User::new("auditor", seed, members, &shape, history);
    auditor.set_up().await;
    shared.ready.set(true);

    while shared.working.get() > 0 {
        observe(&nodes, &shared).await?;
        sleep(OBSERVE).await;
    }
    trace::line(format_args!("auditor: the clients are done"));
    sleep(OVER).await;
    observe(&nodes, &shared).await?;
    let flood = Flood::send(seed + 90, shared.leader.get()).await?;
    auditor.leave_deadlines().await;
    sleep(OVER).await;
    flood.check_counted().await.map_err(violates("S4"))?;
    let deadline = tokio::time::Instant::now() + CONVERGE;
    while !heals::have_converged(&observe(&nodes, &shared).await?, shared.members.borrow().len()) {
        if tokio::time::Instant::now() > deadline {
            return Err(format!("violates L1: no convergence within {CONVERGE:?}").into());
        }
        sleep(OBSERVE).await;
    }
    leave_alone(&nodes, &shared).await?;
    shared.done.set(true);
    let mut streams = Vec::new();
    for node in nodes.present() {
        streams.push(shared.archive.whole(&node).await.map_err(violates("S7"))?);
    }
    if streams.iter().any(|stream| stream != &streams[0]) {
        return Err("violates S5, S7: the nodes have different events".into());
    }
    shared.events.set(streams[0].len() as u64);
    shared.watchers.end_at(streams[0].len() as u64);
    let deadline = tokio::time::Instant::now() + CONVERGE;
    while !shared.watchers.are_done() {
        if tokio::time::Instant::now() > deadline {
            return Err(format!("violates S7: some watchers have not seen all within {CONVERGE:?}").into());
        }
        sleep(OBSERVE).await;
    }
    shared.watchers.check(&streams[0]).map_err(violates("S7"))?;
    let mut checkpoints = Vec::new();
    for node in nodes.present() {
        checkpoints.push(node.checkpoint().await?);
    }
    if shape.has_tenants {
        permission::check(&streams[0], &shared.tenants.acknowledged())?;
    }
    check_proofs(&streams[0], &checkpoints).map_err(violates("S5, S7"))?;
    check_history(&streams[0], &shared.history.borrow())?;
    check_reads(&streams[0], &shared.history.borrow(), &shared.replies.borrow())
        .map_err(violates("S1"))?
        .trace();
    let deadlines =
        check_time(&streams[0], &shared.history.borrow(), &shared.archive.looks()).map_err(violates("S4"))?;
    Spans::count(&deadlines, &streams[0], &shared.restarts.borrow(), &shared.installs.borrow()).trace();
    for node in nodes.present() {
        check_usage(&streams[0], &node).await.map_err(violates("S4"))?;
        check_views(&streams[0], &node).await.map_err(violates("S4, S7"))?;
    }
    let members = shared.members.borrow().clone();
    check_parts(seed, &members).await.map_err(violates("S1, S4"))?;
    Ok(())
}

/// With nothing pending and nobody asking, nothing is written.
async fn leave_alone(nodes: &Nodes, shared: &Shared) -> turmoil::Result {
    let before = observe(nodes, shared).await?;
    sleep(IDLE).await;
    let after = observe(nodes, shared).await?;
    heals::check_idle(&before, &after).map_err(violates("L1"))?;
    Ok(())
}

/// A client that asks one node only, and not for long.
fn node(node: usize) -> Client {
    let timeout = Duration::from_millis(300);
    let options = ClientOptions { timeout, try_timeout: timeout, seed: Some(0), ..ClientOptions::default() };
    Client::from_channels(channels(&[node]), options).expect("the options are right")
}

/// Clients of one node each, made when they are needed.
struct Nodes {
    members: Members,
    clients: RefCell<BTreeMap<usize, Client>>,
}

impl Nodes {
    fn new(members: Members) -> Self {
        Self { members, clients: RefCell::default() }
    }

    fn of(&self, host: usize) -> Client {
        self.clients.borrow_mut().entry(host).or_insert_with(|| node(host)).clone()
    }

    /// Those of the present members.
    fn present(&self) -> Vec<Client> {
        self.members.borrow().iter().map(|host| self.of(*host)).collect()
    }
}

/// Asks every node how it is, and checks it against all that was said before.
async fn observe(nodes: &Nodes, shared: &Shared) -> Result<Vec<NodeStatus>, Box<dyn Error>> {
    let members = shared.members.borrow().clone();
    let ends: Vec<u64> = members.iter().map(|node| shared.forward.borrow().ends(*node)).collect();
    let present = nodes.present();
    let asked = present.iter().map(|node| node.status(true, true));
    let mut answers = Vec::new();
    let answered = futures_util::future::join_all(asked).await;
    for ((number, ends), answer) in members.into_iter().zip(ends).zip(answered) {
        let Ok(answer) = answer else {
            trace::line(format_args!("auditor: {} does not answer", HOSTS[number]));
            continue;
        };
        let node = answer.nodes.into_iter().next().ok_or("a node says nothing of itself")?;
        trace::line(format_args!(
            "auditor: {} {:?} term {} last {} applied {} snapshot {} purged {} revision {} {}",
            HOSTS[number],
            node.role(),
            node.term,
            node.last_log_index,
            node.applied_index,
            node.snapshot_index,
            node.purged_index,
            node.revision,
            node.digest,
        ));
        shared.seen.borrow_mut().add(&node).map_err(violates("S5"))?;
        shared.forward.borrow_mut().add(number, ends, &node).map_err(violates("S6"))?;
        shared.installs.borrow_mut().note(&node);
        if node.role() == Role::Leader {
            shared.leader.set(number);
        }
        answers.push(node);
    }
    let now = turmoil::sim_elapsed().expect("it runs on a simulated host");
    shared.looks.borrow_mut().push(stalls::Look::of(now, present.len(), &answers));
    Ok(answers)
}
