//! A majority starts with clocks that are hours ahead, and they are then corrected, while clients with right clocks
//! work. Nobody can know the time meanwhile, so what `deadlines` asks of log time does not hold, and this is a run of
//! its own. All else does: each command is answered, takes effect once, and gets the same answer when it is repeated.

use std::cell::Cell;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use quorate::client::{Client, ClientOptions, v1};
use tokio::time::sleep;

use crate::archive::Archive;
use crate::check::check_history;
use crate::cluster::{Cluster, EPOCH, Members, SKEW_MS};
use crate::net::channels;
use crate::shape::Shape;
use crate::workload::{History, User};
use crate::{trace, wall};

const AHEAD: Duration = Duration::from_hours(8);

/// How long each phase lasts.
const PHASE: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Nobody writes: an outcome from before the jump may be forgotten before its client hears of it.
    Restarting,
    Wrong,
    Corrected,
    /// Another leader takes over while log time is slewed.
    Slewing,
    Over,
}

/// How clocks are corrected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Correction {
    WhileRunning,
    WithRestart,
}

fn run(seed: u64, correction: Correction) -> Result<(), Box<dyn Error>> {
    let _collecting = trace::begin(seed);
    let wall = wall::Held::begin();
    let shape = Shape { nodes: 3, ..Shape::of(seed) };
    let mut cluster = Cluster::new(seed, &shape);
    let (phase, leader) = (Rc::new(Cell::new(None)), Rc::new(Cell::new(0)));
    let members = Rc::clone(cluster.members());
    cluster.begin(vec![Box::pin(work(seed, shape, members, Rc::clone(&phase), Rc::clone(&leader)))]);
    let mut done = None;
    loop {
        let now = cluster.sim.elapsed();
        trace::set_now(now);
        wall.set(now);
        if phase.get() != done {
            done = phase.get();
            let (down, clock_error): (&[usize], _) = match done.expect("phases only go on") {
                Phase::Restarting => (&[0, 1, 2], Some(i64::try_from(AHEAD.as_millis())?)),
                Phase::Corrected if correction == Correction::WithRestart => (&[0, 1], Some(0)),
                Phase::Corrected => (&[], Some(0)),
                Phase::Slewing => (&[leader.get()], None),
                Phase::Wrong | Phase::Over => (&[], None),
            };
            down.iter().for_each(|node| cluster.kill(*node));
            clock_error.into_iter().for_each(|error| (0..2).for_each(|node| cluster.set_clock(node, error)));
            cluster.heal();
        }
        if cluster.sim.step()? {
            return Ok(());
        }
        cluster.reap()?;
    }
}

async fn work(
    seed: u64,
    shape: Shape,
    members: Members,
    phase: Rc<Cell<Option<Phase>>>,
    leader: Rc<Cell<usize>>,
) -> turmoil::Result {
    let options = ClientOptions { seed: Some(seed), ..ClientOptions::default() };
    let client = Client::from_channels(channels(&[0, 1, 2]), options)?;
    while client.initialize().await.is_err() {
        sleep(Duration::from_millis(100)).await;
    }
    let history = History::default();
    let user = |name, seed| User::new(name, seed, Rc::clone(&members), &shape, Rc::clone(&history));
    let mut early = user("early", seed);
    early.set_up().await;
    early.work_for(PHASE / 3).await;
    phase.set(Some(Phase::Restarting));
    sleep(PHASE).await;

    let mut users = [user("one", seed + 1), user("other", seed + 2)];
    for next in [Phase::Wrong, Phase::Corrected, Phase::Slewing] {
        phase.set(Some(next));
        futures_util::future::join_all(users.iter_mut().map(|user| user.work_for(PHASE))).await;
        let nodes = client.status(false, false).await?.nodes;
        let leading = nodes.iter().position(|node| node.role() == v1::Role::Leader).ok_or("nobody leads")?;
        leader.set(leading);
        if next != Phase::Wrong {
            check_slewing(&client, &nodes[leading]).await?;
        }
    }
    phase.set(Some(Phase::Over));
    let events = Archive::default().whole(&client).await?;
    check_history(&events, &history.borrow())?;
    Ok(())
}

/// The leader knows the time of day, blames no right clock, and lets log time run at half speed.
async fn check_slewing(client: &Client, leader: &v1::NodeStatus) -> turmoil::Result {
    let ahead = Duration::from_millis(leader.log_time_ahead_ms);
    if leader.clock_refused || ahead.abs_diff(AHEAD) > Duration::from_secs(30) {
        return Err(format!("the leader does not say that log time is ahead: {leader:?}").into());
    }
    let first = client.get_time(v1::GetTimeRequest {}).await?;
    sleep(Duration::from_secs(1)).await;
    let last = client.get_time(v1::GetTimeRequest {}).await?;
    let (day, log) = (last.time_of_day_ms - first.time_of_day_ms, last.log_time_ms - first.log_time_ms);
    let now = u64::try_from((EPOCH + crate::workload::now()).as_millis())?;
    if log.abs_diff(day / 2) > 2 || last.request_time_ms.abs_diff(now) > SKEW_MS + 100 {
        return Err(format!("at {now} the time has gone from {first:?} to {last:?}").into());
    }
    Ok(())
}

#[test]
fn right_clocks_are_served_when_a_wrong_majority_is_restarted_with_the_right_time() {
    run(1, Correction::WithRestart).unwrap_or_else(|problem| panic!("{problem}"));
}

#[test]
fn right_clocks_are_served_when_a_wrong_majority_is_corrected_while_it_runs() {
    run(2, Correction::WhileRunning).unwrap_or_else(|problem| panic!("{problem}"));
}
