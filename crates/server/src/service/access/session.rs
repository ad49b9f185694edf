//! Authentication: from what a call presents to a principal with its rights.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_base::net::Origin;
use quorate_config::auth::oidc::{Claims, Refusal};
use quorate_config::auth::{recovery, token};
use quorate_ledger::State;
use quorate_ledger::access::{self, Identity, PrincipalName, Rights, TokenHash};
use quorate_node::{Error, ErrorKind};
use tokio::time::Instant;

use super::{BeforeAuth, link};
use crate::service::call::session::{Proof, Session};
use crate::service::call::sight::Sight;
use crate::service::{Caller, Failure, Service};

/// For so long a signature is not looked at again.
const CACHED_FOR: Duration = Duration::from_secs(1);
const MAX_CACHED: usize = 16_384;
/// Stale sessions are dropped whenever the cache has grown by so many, since each may hold a thousand groups.
const SWEEP_EVERY: usize = 256;
/// How long a refusal waits to learn whether this node only lags.
const CATCH_UP: Duration = Duration::from_secs(1);

/// What came with a call.
#[derive(Clone, Copy)]
pub(crate) struct Presented<'a> {
    /// "" is a malformed one.
    pub token: Option<&'a str>,
    pub origin: Option<&'a Origin>,
}

impl Presented<'_> {
    fn subject(&self) -> Option<&str> {
        self.origin?.subject.as_deref()
    }

    /// A token goes before a certificate, which may be that of a proxy.
    fn cache_key(&self) -> (bool, TokenHash) {
        (self.token.is_some(), self.token.or(self.subject()).map(token::hash).unwrap_or_default())
    }
}

type Cache = BTreeMap<(bool, TokenHash), (Arc<Session>, Instant)>;

pub(super) struct Sessions {
    /// Of everybody on an open cluster.
    open: Arc<Session>,
    cache: Mutex<Cache>,
}

impl Default for Sessions {
    fn default() -> Self {
        Self { open: Arc::new(Session::nobody(Proof::Nothing, 0, Rights::ALL)), cache: Mutex::default() }
    }
}

impl Sessions {
    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn unauthenticated(problem: impl Into<String>) -> Failure {
    Failure::not_found(access::unauthenticated(problem), 0)
}

pub(super) fn untried(problem: impl std::fmt::Display) -> Failure {
    Error::new(
        ErrorKind::Untried,
        format!("it was not tried: this node cannot tell who the caller is: {problem}"),
    )
    .into()
}

impl Service {
    /// The session of a call, if nothing has to be verified or waited for; otherwise see [`Service::authenticate`].
    pub(crate) fn known_session(&self, presented: Presented<'_>) -> Option<Result<Arc<Session>, Failure>> {
        if presented.origin.is_some_and(|origin| origin.lacks_tls) {
            return Some(Err(unauthenticated(
                "this port requires TLS: connect with https://, or give --ca-cert; for a proxy, see proxy.trusted",
            )));
        }
        let sessions = &self.gate.sessions;
        if presented.token.is_none() && presented.subject().is_none() && !self.has_auth() {
            return Some(Ok(Arc::clone(&sessions.open)));
        }
        let key = presented.cache_key();
        let (session, made) = sessions.cache().get(&key).cloned()?;
        // A stalled node cannot renew a session, and must still answer for its status and metrics.
        let is_fresh = made.elapsed() < CACHED_FOR || self.node.check_state().is_err();
        (is_fresh && self.is_current(&session)).then(|| self.count_call(session))
    }

    /// Finds out who calls. A failure is slowed and counted, and nothing of it reaches the log.
    pub(crate) async fn authenticate(&self, presented: Presented<'_>) -> Result<Arc<Session>, Failure> {
        if let Some(known) = self.known_session(presented) {
            return known;
        }
        match self.verify(presented).await {
            Ok(session) => {
                // A node that only lags takes its ledger for an open one.
                if session.generation > 0 {
                    let mut cache = self.gate.sessions.cache();
                    if cache.len() >= MAX_CACHED {
                        cache.clear();
                    }
                    let now = Instant::now();
                    let is_new = cache.insert(presented.cache_key(), (Arc::clone(&session), now)).is_none();
                    if is_new && cache.len().is_multiple_of(SWEEP_EVERY) {
                        cache.retain(|_, (_, made)| now - *made < CACHED_FOR);
                    }
                }
                self.count_call(session)
            }
            Err(failure @ Failure::Rejected { .. }) => {
                self.metrics.note_failed_sign_in(presented.token.is_some());
                if presented.token.is_some() {
                    self.slow_down(presented.origin.and_then(|origin| origin.address)).await;
                }
                Err(failure)
            }
            Err(failure) => Err(failure),
        }
    }

    /// After a failed sign-in.
    pub(crate) async fn slow_down(&self, address: Option<IpAddr>) {
        tokio::time::sleep(self.gate.limits.note_failure(address)).await;
    }

    fn count_call(&self, session: Arc<Session>) -> Result<Arc<Session>, Failure> {
        session.account().map_or(Ok(()), |principal| self.gate.limits.count_call(principal))?;
        Ok(session)
    }

    async fn verify(&self, presented: Presented<'_>) -> Result<Arc<Session>, Failure> {
        let proof = match self.proof_of(presented).await {
            // On an open cluster the header may be meant for a proxy.
            Err(_) if !self.has_auth() => Proof::Nothing,
            proof => proof?,
        };
        let first = self.session_of(proof.clone());
        let is_settled = |session: &Arc<Session>| {
            session.link.is_some() || session.generation > 0 && !session.rights.anywhere().is_empty()
        };
        if matches!(proof, Proof::Nothing) || first.as_ref().is_ok_and(is_settled) {
            return first;
        }
        // The key or the grant may be newer than this replica.
        self.node.check_state()?;
        let caught_up = self.catch_up().await;
        match (self.session_of(proof), caught_up) {
            (Err(_), Err(error)) if self.node.access_generation() > 0 || self.node.knows_leader() => {
                Err(untried(error))
            }
            (Ok(session), Err(_)) if session.generation == 0 => Ok(Arc::new(Session {
                is_in_doubt: true,
                ..Session::nobody(session.proof.clone(), 0, Rights::ALL)
            })),
            (session, _) => session,
        }
    }

    pub(super) async fn catch_up(&self) -> Result<(), Error> {
        if self.node.access_generation() == 0 && !self.node.knows_leader() {
            return Err(Error::new(ErrorKind::Untried, "it knows no leader"));
        }
        self.node.linearize(Instant::now() + CATCH_UP).await.map(drop)
    }

    async fn proof_of(&self, presented: Presented<'_>) -> Result<Proof, Failure> {
        let claims = match (presented.token, presented.subject()) {
            (None, None) => return Ok(Proof::Nothing),
            (None, Some(subject)) => Claims { principal: format!("cert:{subject}"), ..Claims::default() },
            (Some(token), _) if token::is_ours(token) => return Ok(Proof::Token(token::hash(token))),
            (Some(token), _) if token.starts_with(link::PREFIX) => return Ok(Proof::Link(token.into())),
            (Some(_), _) if self.gate.oidc.all().is_empty() => {
                return Err(unauthenticated(
                    "the token is malformed: a token is qrt_ followed by 64 hexadecimal digits",
                ));
            }
            (Some(token), _) => match Box::pin(self.gate.oidc.verify(token)).await {
                Ok(claims) => claims,
                Err(Refusal::Invalid(problem)) => {
                    return Err(unauthenticated(format!("the token {problem}")));
                }
                Err(Refusal::Unavailable(problem)) => return Err(untried(problem)),
            },
        };
        PrincipalName::parse("the subject", &claims.principal)
            .map_err(|error| unauthenticated(error.to_string()))?;
        Ok(Proof::Vouched(Arc::new(claims)))
    }

    /// By this replica as it is.
    fn session_of(&self, proof: Proof) -> Result<Arc<Session>, Failure> {
        // Before the state: a session may be newer than its generation, and never older.
        let (generation, now) = (self.node.access_generation(), self.now_ms());
        if let Proof::Link(token) = &proof {
            let link = self.verify_link(token, now).map_err(|refusal| Failure::not_found(refusal, 0))?;
            // The links of one scope share their limits, and use up none of their maker's.
            let (principal, expires_ms) = (format!("link:{}", link.scope.0), Some(link.expires_at));
            let nobody = Session::nobody(proof, generation, Rights::default());
            return Ok(Arc::new(Session { principal, expires_ms, link: Some(link), ..nobody }));
        }
        self.node.check_state()?;
        let state = self.node.state();
        if !state.has_auth() {
            const FIRST_TOKEN_ONLY: &str =
                "until the cluster is formed this node takes only the first administrator's token";
            return match (self.gate.before_auth, &proof) {
                (BeforeAuth::Nobody, _) => Err(untried(
                    "it has not received a ledger with authentication yet; add it to a secured cluster, or start it \
                     with QUORATE_INSECURE=1 and without auth.first_token_hash",
                )),
                (BeforeAuth::FirstToken(first), _) if !matches!(proof, Proof::Token(hash) if hash == first) =>
                {
                    // Without a ledger, it cannot tell whether the other nodes know the caller.
                    let may_be_known = state.revision() == 0 && !matches!(proof, Proof::Nothing);
                    Err(if may_be_known {
                        untried(FIRST_TOKEN_ONLY)
                    } else {
                        unauthenticated(FIRST_TOKEN_ONLY)
                    })
                }
                _ => Ok(Arc::new(Session::nobody(proof, generation, Rights::ALL))),
            };
        }
        let mut session = self.identified(&state, proof, generation)?;
        if session.expires_ms.is_some_and(|end| now >= end) {
            return Err(unauthenticated("the token has expired"));
        }
        let rights =
            state.rights_of(&session.identity(), now).map_err(|refusal| Failure::not_found(refusal, 0))?;
        session.rights = Arc::new(rights);
        session.sight = Sight::of(Arc::clone(&session.rights));
        Ok(Arc::new(session))
    }

    /// Still without rights.
    fn identified(&self, state: &State, proof: Proof, generation: u64) -> Result<Session, Failure> {
        let mut session = Session::nobody(proof, generation, Rights::default());
        match &session.proof {
            Proof::Nothing | Proof::Link(_) => {}
            Proof::Vouched(claims) => {
                let Claims { principal, groups, expires_ms, .. } = &**claims;
                let subject = Identity::named(principal);
                let granted =
                    groups.iter().filter(|group| state.principal(&subject.group_principal(group)).is_some());
                (session.principal, session.groups) = (principal.clone(), granted.cloned().collect());
                session.expires_ms = *expires_ms;
            }
            Proof::Token(hash) => {
                if let Some(principal) = state.principal_with_token(hash) {
                    (session.principal, session.credential) =
                        (principal.name.to_string(), access::credential_of(hash));
                    session.expires_ms = principal.key.as_ref().and_then(|key| key.end_of(hash));
                    let tenant = principal
                        .origin()
                        .map(|origin| origin.tenant.as_str())
                        .filter(|name| !name.is_empty());
                    session.groups.extend(tenant.map(Identity::group_of_tenant));
                } else {
                    let until =
                        self.gate.data_dir.as_ref().and_then(|directory| recovery::expiry(directory, hash));
                    let unknown = || unauthenticated("the token is unknown, or was revoked or rotated");
                    session.expires_ms = Some(until.ok_or_else(unknown)?);
                    session.principal = format!("recovery:node-{}", self.node.id());
                    session.is_recovery = true;
                }
            }
        }
        Ok(session)
    }

    #[inline]
    fn is_current(&self, session: &Session) -> bool {
        session.generation == self.node.access_generation()
            && !session.is_recovery
            && session.expires_ms.is_none_or(|end| self.now_ms() < end)
    }

    /// For a call during which this replica has caught up with a leader.
    pub(in crate::service) fn without_doubt(&self, caller: &Caller) -> Result<Caller, Failure> {
        Ok(caller.renewed(self.session_of(caller.session.proof.clone())?))
    }

    /// The same caller as of now; `None` if nothing has changed.
    #[inline]
    pub(in crate::service) fn renewed(&self, session: &Session) -> Result<Option<Arc<Session>>, Failure> {
        if self.is_current(session) { Ok(None) } else { self.session_of(session.proof.clone()).map(Some) }
    }
}
