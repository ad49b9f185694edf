//! What each fault is made of.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_engine::projection;
use quorate_store::simulated::Defect;
use rand::RngExt as _;
use rand::rngs::SmallRng;

use super::{Fault, SLOW};
use crate::check::progress::LONGEST_WHEN_SLOW;
use crate::check::stalls;
use crate::cluster::Cluster;
use crate::operator::{Operator, Task};

/// How long a fault lasts, in milliseconds.
const LASTING_MS: std::ops::Range<u64> = 400..3_000;

/// How long a node is away that is to be sent a snapshot.
const AWAY_MS: std::ops::Range<u64> = 2_000..4_000;

/// When it loses its power after it has come back.
const CATCHING_UP_MS: std::ops::Range<u64> = 5..250;

/// How long a node runs that is to be replaced: long enough to see that it must not.
const REPLACED_MS: std::ops::Range<u64> = 2_000..3_500;

/// How long a majority has to do without something: longer than it may be without an answer, or nobody would
/// see that it stands still.
const OUTLASTING_MS: std::ops::Range<u64> = 6_000..7_000;

/// How long a machine takes to start.
const BOOT: Duration = Duration::from_millis(150);

/// When a node ends that was asked to make a projection anew: before it hears of it, over it, or after it.
const REBUILDING_MS: std::ops::Range<u64> = 0..400;

/// The most that a message takes on slow links.
const SLOW_LINKS: Duration = Duration::from_millis(45);

/// … and from and to a node that is far away.
const FAR: Duration = Duration::from_millis(180);

/// How many times longer than usual a disk takes that cannot keep up: some seconds for each sync.
const TOO_SLOW: u32 = 80 * SLOW;

/// Bytes a second.
const NARROW: u32 = 10_000;

/// How likely it is that a link fails with a message.
const LOSS: f64 = 0.002;

/// One thing that is done to the cluster.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    CutPower(usize),
    Kill(usize),
    /// First members that are down get other addresses, and the operator waits until the membership has them.
    Relocate(Vec<usize>),
    BreakAsLeader(usize),
    Isolate(usize),
    Deafen(usize),
    Mute(usize),
    CutLink(usize, usize),
    Split(Vec<usize>),
    Hold(usize),
    LoseMessages(f64),
    SlowLinks(Option<Duration>),
    FixLatency(Duration),
    SlowLinksOf(usize, Duration),
    SlowDisk(usize, u32),
    SlowDisks(u32),
    HangDisk(usize),
    NarrowLinksTo(usize, u32),
    Break(usize, Defect),
    NearlyFill(usize),
    FlipBit(usize),
    CutLogTail(usize),
    LoseDisk(usize),
    /// Ends everything that lasts, and starts whoever is down.
    Heal,
    /// Takes a node off for good, and has another take its place.
    Replace(usize),
    Ask(Task),
    Grow(Vec<usize>),
    Retire(Vec<usize>),
    /// Goes on when the operator has nothing left to do.
    AwaitOperator,
}

impl Action {
    pub fn take(self, cluster: &mut Cluster, operator: &Operator) {
        match self {
            Self::CutPower(node) => cluster.cut_power(node),
            Self::Kill(node) => cluster.kill(node),
            Self::Relocate(nodes) => {
                for (to, node) in cluster.relocate(&nodes).into_iter().zip(nodes) {
                    operator.ask(Task::SeeMoved { node, to });
                }
            }
            Self::BreakAsLeader(node) => cluster.break_as_leader(node),
            Self::Isolate(node) => cluster.isolate(node),
            Self::Deafen(node) => cluster.deafen(node),
            Self::Mute(node) => cluster.mute(node),
            Self::CutLink(one, other) => cluster.cut_link(one, other),
            Self::Split(side) => cluster.split(&side),
            Self::Hold(node) => cluster.hold(node),
            Self::LoseMessages(rate) => cluster.lose_messages(rate),
            Self::SlowLinks(latency) => cluster.slow_links(latency),
            Self::FixLatency(latency) => cluster.fix_latency(latency),
            Self::SlowLinksOf(node, latency) => cluster.slow_links_of(node, latency),
            Self::SlowDisk(node, times) => cluster.slow_disk(node, times),
            Self::SlowDisks(times) => cluster.slow_disks(times),
            Self::HangDisk(node) => cluster.hang_disk(node),
            Self::NarrowLinksTo(node, rate) => cluster.narrow_links_to(node, rate),
            Self::Break(node, defect) => cluster.break_disk(node, defect),
            Self::NearlyFill(node) => cluster.nearly_fill(node),
            Self::FlipBit(node) => cluster.flip_bit(node),
            Self::CutLogTail(node) => cluster.cut_log_tail(node),
            Self::LoseDisk(node) => cluster.lose_disk(node),
            Self::Heal => cluster.heal(),
            Self::Replace(node) => {
                cluster.retire(node);
                let by = cluster.start_new();
                operator.ask(Task::Replace { node, by });
            }
            Self::Ask(task) => operator.ask(task),
            Self::Grow(nodes) => {
                for node in nodes {
                    let started = cluster.start_new();
                    assert_eq!(started, node, "they are taken in their order");
                    operator.ask(Task::Add(node));
                }
            }
            Self::Retire(nodes) => nodes.into_iter().for_each(|node| cluster.retire(node)),
            Self::AwaitOperator => {}
        }
    }
}

/// Both phases outlast the longest gap that `progress` allows.
fn all_is_slow(leader: usize) -> VecDeque<(Duration, Action)> {
    let phase = LONGEST_WHEN_SLOW + Duration::from_secs(2);
    [
        (Duration::ZERO, Action::FixLatency(Duration::from_millis(150))),
        (Duration::ZERO, Action::SlowDisks(156)),
        (phase, Action::Kill(leader)),
        (phase, Action::Heal),
        (Duration::ZERO, Action::FixLatency(Duration::from_millis(1))),
        (Duration::ZERO, Action::SlowLinks(None)),
        (Duration::ZERO, Action::SlowDisks(1)),
    ]
    .into()
}

fn hang(nodes: impl IntoIterator<Item = usize>) -> VecDeque<(Duration, Action)> {
    let hangs = nodes.into_iter().map(|node| (Duration::ZERO, Action::HangDisk(node)));
    hangs.chain([(stalls::HAND_OVER, Action::Heal)]).collect()
}

/// Writes scripts.
pub struct Script<'a> {
    pub leader: usize,
    pub cluster: &'a Cluster,
    pub random: &'a mut SmallRng,
}

impl Script<'_> {
    /// Each action, and how long after the one before it comes.
    pub fn of(mut self, fault: Fault) -> VecDeque<(Duration, Action)> {
        let members = self.cluster.members().borrow().clone();
        let leader = if members.contains(&self.leader) { self.leader } else { members[0] };
        let followers: Vec<usize> = members.iter().copied().filter(|node| *node != leader).collect();
        let follower = followers[self.random.random_range(0..followers.len())];
        match fault {
            Fault::LeaderLosesPower => self.lasting([Action::CutPower(leader)]),
            Fault::FollowerLosesPower => self.lasting([Action::CutPower(follower)]),
            Fault::AllLosePower => self.lasting(members.into_iter().map(Action::CutPower)),
            Fault::PowerLossDuringPartition => {
                self.lasting([Action::Isolate(leader), Action::CutPower(follower)])
            }
            Fault::PowerLossDuringCatchUp => {
                let (away, on_the_way) = (self.ms(AWAY_MS), self.ms(CATCHING_UP_MS));
                [
                    (Duration::ZERO, Action::Isolate(follower)),
                    (away, Action::Heal),
                    (on_the_way, Action::CutPower(follower)),
                    (self.ms(LASTING_MS), Action::Heal),
                ]
                .into()
            }
            Fault::CatchUpIsSlow => [
                (Duration::ZERO, Action::Isolate(follower)),
                (self.ms(AWAY_MS), Action::SlowLinksOf(follower, FAR)),
                (Duration::ZERO, Action::Heal),
                (Duration::ZERO, Action::Ask(Task::CatchUp(follower))),
                (Duration::ZERO, Action::AwaitOperator),
                (Duration::ZERO, Action::SlowLinks(None)),
            ]
            .into(),
            Fault::FollowerFallsBehind => [
                (Duration::ZERO, Action::SlowDisk(follower, TOO_SLOW)),
                (Duration::ZERO, Action::Ask(Task::LeaveBehind(follower))),
                (Duration::ZERO, Action::AwaitOperator),
                (Duration::ZERO, Action::SlowDisks(1)),
                (Duration::ZERO, Action::Ask(Task::CatchUp(follower))),
                (Duration::ZERO, Action::AwaitOperator),
            ]
            .into(),
            Fault::LeaderIsKilled => self.lasting([Action::Kill(leader)]),
            Fault::FollowerIsKilled => self.lasting([Action::Kill(follower)]),
            Fault::AllAreKilled => self.lasting(members.into_iter().map(Action::Kill)),
            Fault::LeaderBreaksAgain => self.outlasting(Action::BreakAsLeader(leader)),
            Fault::LeaderIsIsolated => self.lasting([Action::Isolate(leader)]),
            Fault::FollowerIsIsolated => self.lasting([Action::Isolate(follower)]),
            Fault::LeaderIsDeaf => self.lasting([Action::Deafen(leader)]),
            Fault::LeaderIsMute => self.lasting([Action::Mute(leader)]),
            Fault::FollowerIsDeaf => self.lasting([Action::Deafen(follower)]),
            Fault::FollowerIsMute => self.outlasting(Action::Mute(follower)),
            Fault::LinkIsCut => self.outlasting(Action::CutLink(leader, follower)),
            Fault::Split => {
                let mut side = if self.random.random() { vec![leader] } else { vec![follower] };
                side.extend(followers.iter().copied().find(|node| *node != follower));
                self.lasting([Action::Split(side)])
            }
            Fault::LeaderPauses => self.lasting([Action::Hold(leader)]),
            Fault::FollowerPauses => self.lasting([Action::Hold(follower)]),
            Fault::LinksLoseMessages => {
                let mut script = self.lasting([Action::LoseMessages(LOSS)]);
                script.insert(1, (self.ms(LASTING_MS), Action::LoseMessages(0.0)));
                script
            }
            Fault::LinksAreSlow => {
                let mut script = self.lasting([Action::SlowLinks(Some(SLOW_LINKS))]);
                script.push_back((Duration::ZERO, Action::SlowLinks(None)));
                script
            }
            Fault::AllIsSlow => all_is_slow(leader),
            Fault::LinkIsNarrow => self.outlasting(Action::NarrowLinksTo(follower, NARROW)),
            Fault::CatchUpIsNarrow => [
                (Duration::ZERO, Action::Isolate(follower)),
                (Duration::from_secs(12), Action::Heal),
                (Duration::ZERO, Action::NarrowLinksTo(follower, 4 * NARROW)),
                (Duration::ZERO, Action::Ask(Task::Reach(follower))),
                (Duration::ZERO, Action::AwaitOperator),
                (Duration::ZERO, Action::Heal),
            ]
            .into(),
            Fault::LeaderDiskHangs => hang([leader]),
            Fault::FollowerDiskHangs => hang([follower]),
            Fault::AllDisksHang => hang(members),
            Fault::LeaderDiskIsSlow => self.slow_disk(leader),
            Fault::FollowerDiskIsSlow => self.slow_disk(follower),
            Fault::LeaderSyncFails => self.lasting([Action::Break(leader, Defect::SyncFails)]),
            Fault::FollowerSyncFails => self.lasting([Action::Break(follower, Defect::SyncFails)]),
            Fault::LeaderDiskIsFull => self.lasting([Action::Break(leader, Defect::Full)]),
            Fault::FollowerDiskIsFull => self.lasting([Action::Break(follower, Defect::Full)]),
            Fault::LeaderDiskIsNearlyFull => self.lasting([Action::NearlyFill(leader)]),
            Fault::AllDisksAreNearlyFull => self.lasting(members.into_iter().map(Action::NearlyFill)),
            Fault::BitFlips => {
                let node = if self.random.random() { leader } else { follower };
                self.replaced([Action::FlipBit(node), Action::CutPower(node)], node)
            }
            Fault::LogTailIsLost => self.lost_tail(leader, follower),
            Fault::DiskIsLost => {
                self.replaced([Action::CutPower(follower), Action::LoseDisk(follower)], follower)
            }
            Fault::MembersChange => self.members_change(leader, follower),
            Fault::AddressChanges if self.random.random() => self.relocated(&[leader]),
            Fault::AddressChanges => self.relocated(&[follower]),
            Fault::AllAddressesChange => self.relocated(&members),
            Fault::LeadershipMoves => {
                let mut script = self.lasting([Action::Ask(Task::Lead(follower))]);
                script.push_back((Duration::ZERO, Action::AwaitOperator));
                script
            }
            Fault::AppendsArriveAgain => {
                let mut script = self.lasting([Action::Ask(Task::RepeatAppends)]);
                script.push_back((Duration::ZERO, Action::AwaitOperator));
                script
            }
            Fault::VotesArriveAgain => {
                // There are votes when there is an election.
                let mut script = self.lasting([Action::Isolate(leader)]);
                script.push_back((Duration::ZERO, Action::Ask(Task::RepeatVotes)));
                script.push_back((Duration::ZERO, Action::AwaitOperator));
                script
            }
            Fault::RebuildIsInterrupted if self.random.random() => self.rebuild(leader, follower),
            Fault::RebuildIsInterrupted => self.rebuild(follower, leader),
        }
    }

    /// They come back elsewhere, and one loses its power again while the others learn of it, or soon after.
    fn relocated(&mut self, nodes: &[usize]) -> VecDeque<(Duration, Action)> {
        let mut script = self
            .lasting(nodes.iter().copied().map(Action::CutPower).chain([Action::Relocate(nodes.to_vec())]));
        script.push_back((self.ms(CATCHING_UP_MS), Action::CutPower(nodes[0])));
        script.push_back((BOOT, Action::Heal));
        script.push_back((Duration::ZERO, Action::AwaitOperator));
        script
    }

    /// A projection is made anew on a node that ends over it, and once more on one that does not.
    fn rebuild(&mut self, node: usize, other: usize) -> VecDeque<(Duration, Action)> {
        let all = projection::all();
        let mut ask = |node| {
            let projection = all[self.random.random_range(0..all.len())].about().name;
            Action::Ask(Task::Rebuild { node, projection })
        };
        let (one, next) = (ask(node), ask(other));
        let end = if self.random.random() { Action::Kill(node) } else { Action::CutPower(node) };
        [
            (Duration::ZERO, one),
            (self.ms(REBUILDING_MS), end),
            (self.ms(LASTING_MS), Action::Heal),
            (Duration::ZERO, Action::AwaitOperator),
            (Duration::ZERO, next),
            (Duration::ZERO, Action::AwaitOperator),
        ]
        .into()
    }

    fn ms(&mut self, range: std::ops::Range<u64>) -> Duration {
        Duration::from_millis(self.random.random_range(range))
    }

    /// All at once, healed after a while. Disks are slow afterwards in half of the cases, so that both
    /// are there when the next fault comes.
    fn lasting(&mut self, actions: impl IntoIterator<Item = Action>) -> VecDeque<(Duration, Action)> {
        let mut script: VecDeque<_> = actions.into_iter().map(|action| (Duration::ZERO, action)).collect();
        script.push_back((self.ms(LASTING_MS), Action::Heal));
        let times = if self.random.random() { 1 } else { SLOW };
        script.push_back((Duration::ZERO, Action::SlowDisks(times)));
        script
    }

    /// Healed when a majority must have gone on long ago.
    fn outlasting(&mut self, action: Action) -> VecDeque<(Duration, Action)> {
        [(Duration::ZERO, action), (self.ms(OUTLASTING_MS), Action::Heal)].into()
    }

    /// A sync of it takes longer than an election.
    fn slow_disk(&mut self, node: usize) -> VecDeque<(Duration, Action)> {
        self.lasting([Action::SlowDisk(node, 10 * SLOW)])
    }

    /// The node starts once more as it is, and then another takes its place.
    fn replaced(
        &mut self,
        actions: impl IntoIterator<Item = Action>,
        node: usize,
    ) -> VecDeque<(Duration, Action)> {
        let mut script: VecDeque<_> = actions.into_iter().map(|action| (Duration::ZERO, action)).collect();
        script.push_back((BOOT, Action::Heal));
        script.push_back((self.ms(REPLACED_MS), Action::Replace(node)));
        script.push_back((Duration::ZERO, Action::AwaitOperator));
        script
    }

    /// The damaged node and those that lag would be a quorum without the last entries.
    fn lost_tail(&mut self, leader: usize, follower: usize) -> VecDeque<(Duration, Action)> {
        let members = self.cluster.members().borrow().clone();
        let others = members.iter().filter(|node| ![leader, follower].contains(node));
        let mut script: VecDeque<_> =
            others.take(members.len() / 2).map(|node| (Duration::ZERO, Action::CutPower(*node))).collect();
        script.push_back((self.ms(LASTING_MS), Action::CutPower(leader)));
        script.extend(self.replaced([Action::CutPower(follower), Action::CutLogTail(follower)], follower));
        script
    }

    fn members_change(&mut self, leader: usize, follower: usize) -> VecDeque<(Duration, Action)> {
        let new = self.cluster.next_hosts(2);
        let mut script: VecDeque<_> = [
            (Duration::ZERO, Action::Grow(new.clone())),
            (self.ms(0..400), Action::CutPower(if self.random.random() { leader } else { follower })),
            (self.ms(LASTING_MS), Action::Heal),
            (Duration::ZERO, Action::AwaitOperator),
        ]
        .into();
        script.extend(new.iter().map(|node| (Duration::ZERO, Action::Ask(Task::Remove(*node)))));
        script.push_back((self.ms(0..400), Action::Isolate(leader)));
        script.push_back((self.ms(LASTING_MS), Action::Heal));
        script.push_back((Duration::ZERO, Action::AwaitOperator));
        script.push_back((Duration::ZERO, Action::Retire(new)));
        script
    }
}
