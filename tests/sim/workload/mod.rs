//! Clients that reserve, commit, release and renew, and replace, lend and change limits. They repeat
//! each command under the same request_id until they know what became of it, and some of them once more long
//! after that.
//!
//! | file | subject |
//! |---|---|
//! | `request` | what is sent for each thing that is asked for |
//! | `late` | what is sent once more, long after it was answered |
//! | here | what clients do, and what they write down |

mod late;
mod request;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use late::Late;
use quorate::client::v1::CreateScopeRequest;
use quorate::client::v1::rejection::Reason;
use quorate::client::{Client, ClientError, ClientOptions};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use request::Answer;
use tokio::time::sleep;
use tonic::Code;
use uuid::Uuid;

use crate::cluster::Members;
use crate::net::channels;
use crate::quotas::{CHANGED, CHANGED_TO, CLOCKED, RESOURCE, ROOT, SCOPES};
use crate::shape::Shape;
use crate::{quotas, trace};

/// The most that one reservation asks for.
const MOST: u64 = 4;

/// How long a hold lives that does not live until it is resolved, in milliseconds: some end while
/// nobody leads, some are renewed before.
const TTL_MS: std::ops::Range<u64> = 200..6_000;

/// The last hold that does not live for ever ends this long after the last command.
pub const LONGEST_TTL: Duration = Duration::from_millis(TTL_MS.end);

/// Pause before a command whose outcome is unknown is sent again.
const PAUSE: Duration = Duration::from_millis(50);

/// What a client asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Asked {
    Setup,
    Reserve {
        scope: &'static str,
        resource: &'static str,
        amount: u64,
        ttl_ms: Option<u64>,
    },
    Commit(u64),
    Release(u64),
    Renew {
        hold: u64,
        ttl_ms: u64,
    },
    /// Replaces a limit from then (0: at once) until then, in milliseconds since the Unix epoch.
    Override {
        start_ms: u64,
        until_ms: u64,
    },
    /// Lends a part of a limit until then.
    Lend {
        until_ms: u64,
    },
    /// Makes this the limit from then on.
    Change {
        limit: u64,
        at_ms: u64,
    },
    /// Allows to remove the events up to here.
    LetGo(u64),
    /// Something of trees that have nothing to do with all this.
    Elsewhere,
}

/// What it was told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Told {
    Granted {
        revision: u64,
        hold: Option<u64>,
    },
    Denied,
    /// The hold had ended.
    Closed,
    /// The time was past, or another override was there.
    TooLate,
    /// For whatever reason.
    Rejected {
        revision: u64,
    },
    /// Denied after that revision, without an event. Nothing remembers it, so a copy of the request that is still
    /// under way is decided anew, even after this answer.
    Counted {
        revision: u64,
    },
}

/// One command from the first time it was sent until its answer.
#[derive(Debug, Clone)]
pub struct Operation {
    pub request_id: Uuid,
    pub actor: &'static str,
    pub asked: Asked,
    pub told: Told,
    pub invoked: Duration,
    pub returned: Duration,
}

impl Operation {
    /// Whether its event, if it has one, had happened when it was answered.
    pub fn is_final(&self) -> bool {
        !matches!(self.told, Told::Counted { .. })
    }
}

/// All answered commands of all clients.
pub type History = Rc<RefCell<Vec<Operation>>>;

/// The time of the simulation.
pub fn now() -> Duration {
    turmoil::sim_elapsed().expect("clients run on simulated hosts")
}

/// Someone who uses the cluster, and is told where its members are.
pub struct User {
    name: &'static str,
    seed: u64,
    members: Members,
    /// The members that its clients know.
    nodes: Vec<usize>,
    client: Client,
    /// Begins at another node.
    other: Client,
    /// How many of a hundred commands go to both at once.
    twice: u32,
    random: SmallRng,
    history: History,
    pause_ms: std::ops::Range<u64>,
    held: Vec<u64>,
    committed: Vec<u64>,
    late: Vec<Late>,
    try_timeout: Duration,
}

impl User {
    /// Must be made on the simulated host on which it is used.
    pub fn new(name: &'static str, seed: u64, members: Members, shape: &Shape, history: History) -> Self {
        let nodes = members.borrow().clone();
        let [client, other] = clients(name, seed, &nodes, shape.try_timeout);
        Self {
            name,
            seed,
            members,
            nodes,
            client,
            other,
            twice: shape.twice,
            try_timeout: shape.try_timeout,
            random: SmallRng::seed_from_u64(seed),
            history,
            pause_ms: shape.pause_ms.clone(),
            held: Vec::new(),
            committed: Vec::new(),
            late: Vec::new(),
        }
    }

    /// Makes other clients when the members have changed.
    fn turn_to_members(&mut self) {
        let members = self.members.borrow();
        if *members != self.nodes {
            self.nodes.clone_from(&members);
            [self.client, self.other] = clients(self.name, self.seed, &self.nodes, self.try_timeout);
        }
    }

    /// Makes the scopes and quotas.
    pub async fn set_up(&mut self) {
        for (path, amount) in SCOPES {
            self.command(&Asked::Setup, async |client, id| {
                let (path, kind) = (path.to_owned(), "team".to_owned());
                let message = CreateScopeRequest { path, kind, ..Default::default() };
                let made = client.create_scope(id, message).await?;
                Ok(Answer::granted(made.revision, None, made.replayed))
            })
            .await;
            for message in quotas::of(path, amount) {
                self.command(&Asked::Setup, async |client, id| {
                    let set = client.set_quota(id, message.clone()).await?;
                    Ok(Answer::granted(set.revision, None, set.replayed))
                })
                .await;
            }
        }
    }

    /// Takes and gives back for some simulated time.
    pub async fn work_for(&mut self, time: Duration) {
        let end = now() + time;
        while now() < end {
            match self.random.random_range(0..20) {
                0..3 => self.take(RESOURCE).await,
                12..18 => {
                    let clocked = &CLOCKED[self.random.random_range(0..CLOCKED.len())];
                    self.take(clocked.resource).await;
                }
                18 => self.take(CHANGED).await,
                19 => self.change().await,
                3 | 4 if !self.held.is_empty() => {
                    let hold = self.held.swap_remove(self.random.random_range(0..self.held.len()));
                    if self.ask(Asked::Commit(hold)).await != Told::Closed {
                        self.committed.push(hold);
                    }
                }
                5 | 6 if !self.held.is_empty() => {
                    let position = self.random.random_range(0..self.held.len());
                    let (hold, ttl_ms) = (self.held[position], self.random.random_range(TTL_MS));
                    if self.ask(Asked::Renew { hold, ttl_ms }).await == Told::Closed {
                        self.held.swap_remove(position);
                    }
                }
                10 => self.replace().await,
                11 => self.lend().await,
                number => {
                    let from = if number >= 8 { &mut self.committed } else { &mut self.held };
                    if !from.is_empty() {
                        let hold = from.swap_remove(self.random.random_range(0..from.len()));
                        self.ask(Asked::Release(hold)).await;
                    }
                }
            }
            let pause = self.random.random_range(self.pause_ms.clone());
            sleep(Duration::from_millis(pause)).await;
        }
    }

    /// Gives back everything that was taken and has not ended by itself.
    pub async fn give_back(&mut self) {
        for hold in self.held.split_off(0).into_iter().chain(self.committed.split_off(0)) {
            self.ask(Asked::Release(hold)).await;
        }
    }

    /// Makes a deadline of every kind, when nothing else is taken. Then nobody asks for anything any
    /// more, so that they end only if a node sees to it.
    pub async fn leave_deadlines(&mut self) {
        for clocked in &CLOCKED {
            let (resource, amount) = (clocked.resource, clocked.above);
            self.ask(Asked::Reserve { scope: ROOT, resource, amount, ttl_ms: Some(TTL_MS.end) }).await;
        }
        self.replace().await;
        self.lend().await;
        self.change().await;
    }

    async fn take(&mut self, resource: &'static str) {
        let scope = SCOPES[self.random.random_range(1..SCOPES.len())].0;
        let amount = self.random.random_range(1..=MOST);
        let ttl_ms = self.random.random_ratio(2, 3).then(|| self.random.random_range(TTL_MS));
        let asked = Asked::Reserve { scope, resource, amount, ttl_ms };
        if let Told::Granted { hold, .. } = self.ask(asked).await {
            self.held.push(hold.expect("a granted reservation has a hold"));
        }
    }

    /// Some time from now, in milliseconds since the Unix epoch.
    fn until_ms(&mut self) -> u64 {
        let time = turmoil::since_epoch().expect("clients run on simulated hosts");
        let now = u64::try_from(time.as_millis()).expect("not that far in the future");
        now + self.random.random_range(TTL_MS)
    }

    async fn replace(&mut self) {
        let (one, other) = (self.until_ms(), self.until_ms());
        let start_ms = if one != other && self.random.random() { one.min(other) } else { 0 };
        self.ask(Asked::Override { start_ms, until_ms: one.max(other) }).await;
    }

    async fn lend(&mut self) {
        let until_ms = self.until_ms();
        self.ask(Asked::Lend { until_ms }).await;
    }

    async fn change(&mut self) {
        let (limit, at_ms) = (self.random.random_range(CHANGED_TO), self.until_ms());
        self.ask(Asked::Change { limit, at_ms }).await;
    }

    /// Allows the cluster to remove the events up to here.
    pub async fn let_go(&mut self, through_revision: u64) {
        self.ask(Asked::LetGo(through_revision)).await;
    }

    /// Asks for something, and perhaps once more long after the answer.
    async fn ask(&mut self, asked: Asked) -> Told {
        self.repeat_late().await;
        let sent = self.command(&asked, async |client, id| request::send(client, id, &asked).await);
        let (request_id, answer) = sent.await;
        self.choose_for_later(request_id, asked, &answer);
        answer.told
    }

    /// Sends a command until its outcome is known, and writes it down.
    async fn command(
        &mut self,
        asked: &Asked,
        send: impl AsyncFn(&Client, Uuid) -> Result<Answer, ClientError>,
    ) -> (Uuid, Answer) {
        let request_id = self.request_id();
        let invoked = now();
        trace::line(format_args!("{} asks {asked:?} {request_id}", self.name));
        let twice = self.random.random_range(0..100) < self.twice;
        let answer = loop {
            self.turn_to_members();
            let answer = if twice {
                let (one, other) = (send(&self.client, request_id), send(&self.other, request_id));
                let (one, other) = futures_util::future::join(one, other).await;
                let (one, other) = (self.told(asked, request_id, one), self.told(asked, request_id, other));
                if let (Some(one), Some(other)) = (&one, &other) {
                    let (one, other, name) = (one.decided(), other.decided(), self.name);
                    assert_eq!(one, other, "violates S3: {name}: {asked:?} {request_id} has two answers");
                }
                one.or(other)
            } else {
                let answer = send(&self.client, request_id).await;
                self.told(asked, request_id, answer)
            };
            match answer {
                Some(answer) => break answer,
                None => sleep(PAUSE).await,
            }
        };
        trace::line(format_args!("{} is told {:?} {request_id}", self.name, answer.told));
        self.history.borrow_mut().push(Operation {
            request_id,
            actor: self.name,
            asked: asked.clone(),
            told: answer.told.clone(),
            invoked,
            returned: now(),
        });
        (request_id, answer)
    }

    /// What an answer means; `None` when it is not known.
    fn told(&self, asked: &Asked, request_id: Uuid, answer: Result<Answer, ClientError>) -> Option<Answer> {
        match answer {
            Ok(answer) => Some(answer),
            Err(ClientError::Rejected { status, rejection: Some(rejection) }) => {
                let told = match rejection.reason {
                    Some(Reason::Denied(_)) => Told::Denied,
                    Some(Reason::HoldClosed(_)) => Told::Closed,
                    Some(Reason::ScheduleConflict(_)) => Told::TooLate,
                    // That the end is past the ledger says: it stands in the events.
                    Some(Reason::Malformed(found)) if found.field.ends_with("_ms") => Told::TooLate,
                    Some(Reason::RequestIdExpired(_)) => {
                        panic!("violates S4: {}: log time has run ahead of {request_id}", self.name)
                    }
                    reason => panic!("{}: {asked:?} {request_id}: {reason:?}", self.name),
                };
                Some(Answer::rejected(told, &status))
            }
            Err(error @ (ClientError::Unknown { .. } | ClientError::Unavailable { .. })) => {
                trace::line(format_args!("{} {request_id}: {error}", self.name));
                None
            }
            // A node keeps the rest of its disk for what gives back: nothing was decided.
            Err(ClientError::Rejected { status, rejection: None })
                if status.code() == Code::ResourceExhausted =>
            {
                trace::line(format_args!("{} {request_id}: {}", self.name, status.message()));
                None
            }
            // Nobody else touches the holds of this client.
            Err(error) => panic!("{}: {asked:?} {request_id}: {error:?}", self.name),
        }
    }

    fn request_id(&mut self) -> Uuid {
        let time = turmoil::since_epoch().expect("clients run on simulated hosts");
        let time_ms = u64::try_from(time.as_millis()).expect("not that far in the future");
        uuid::Builder::from_unix_timestamp_millis(time_ms, &self.random.random()).into_uuid()
    }
}

/// Two clients of these nodes that begin at different ones.
fn clients(name: &str, seed: u64, nodes: &[usize], try_timeout: Duration) -> [Client; 2] {
    let options = ClientOptions {
        actor: Some(name.to_owned()),
        reason: None,
        timeout: Duration::from_secs(4),
        try_timeout,
        seed: Some(seed),
    };
    let mut elsewhere = channels(nodes);
    elsewhere.rotate_left(1 + usize::try_from(seed).expect("a small number") % (nodes.len() - 1));
    [channels(nodes), elsewhere]
        .map(|nodes| Client::from_channels(nodes, options.clone()).expect("the options are right"))
}
