//! Rejections in words: what stood in the way, and the remedy. Nodes and clients share it, so both say the same.
//!
//! It uses only the protobuf messages, and knows nothing of gRPC or exit codes. Start with [`sentence`]. `escape` makes
//! untrusted text safe to print.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod booking;
pub mod escape;
mod malformed;
mod replay;
#[cfg(test)]
mod samples;
mod stored;
mod time;

use quorate_base::reason;
use quorate_proto::v1;
use quorate_proto::v1::rejection::Reason;

pub use self::malformed::{malformed_sentence, problem_text};
pub use self::replay::replayed_denial;
use self::stored::reworded;
pub use self::time::{distance, span_text, utc};

/// Ends the refusal of a member's address. `cluster replace` tells this refusal from the others by it.
pub const ADDRESS_TAKEN: &str = "another node has this address";

/// All of it in one line: "denied: acme/ml  memory_gb  hard limit 20, …".
pub fn sentence(rejection: &v1::Rejection) -> String {
    let reasons = reasons(rejection).iter().map(|it| it.trim_start()).collect::<Vec<_>>().join("; ");
    match prefix(rejection) {
        Some(prefix) => format!("{prefix}: {reasons}"),
        None => reasons,
    }
}

/// The label of a denial or a refusal of access. The sentences of other rejections need none.
pub fn prefix(rejection: &v1::Rejection) -> Option<&'static str> {
    let is_refusal =
        matches!(reason_of(rejection), Some(reason::PERMISSION_DENIED | reason::UNAUTHENTICATED));
    (is_denial(rejection) || is_refusal).then(|| label(rejection))
}

/// What kind of refusal it is, in a word or two: "denied", "locked".
pub fn label(rejection: &v1::Rejection) -> &'static str {
    reason_of(rejection).map_or("rejected", reason::label)
}

/// The error reason, for programs. `None` for a rejection that only a later release knows.
pub fn reason_of(rejection: &v1::Rejection) -> Option<&str> {
    Some(match rejection.reason.as_ref()? {
        Reason::Malformed(_) => reason::MALFORMED,
        Reason::UnknownScopes(_) => reason::UNKNOWN_SCOPE,
        Reason::UnknownResources(_) => reason::UNKNOWN_RESOURCE,
        Reason::UnknownQuotas(_) => reason::UNKNOWN_QUOTA,
        Reason::UnknownHold(_) => reason::UNKNOWN_HOLD,
        Reason::UnknownTemplate(_) => reason::UNKNOWN_TEMPLATE,
        Reason::UnknownSchedule(_) => reason::UNKNOWN_SCHEDULE,
        Reason::Exists(exists) if exists.what == "resource" => reason::RESOURCE_EXISTS,
        Reason::Exists(_) => reason::SCOPE_EXISTS,
        Reason::HoldClosed(_) => reason::HOLD_CLOSED,
        Reason::HoldTooSmall(_) => reason::HOLD_TOO_SMALL,
        Reason::HasChildren(_) => reason::HAS_CHILDREN,
        Reason::InUse(_) => reason::IN_USE,
        Reason::OnLoan(_) => reason::ON_LOAN,
        Reason::Locked(_) => reason::LOCKED,
        Reason::VersionMismatch(_) => reason::VERSION_MISMATCH,
        Reason::TemplateVersionMismatch(_) => reason::TEMPLATE_VERSION_MISMATCH,
        Reason::SequenceMismatch(_) => reason::SEQUENCE_MISMATCH,
        Reason::SchemaConflict(_) => reason::SCHEMA_CONFLICT,
        Reason::ScheduleConflict(_) => reason::SCHEDULE_CONFLICT,
        Reason::TransferNotAllowed(_) => reason::TRANSFER_NOT_ALLOWED,
        Reason::TtlTooLong(_) => reason::TTL_TOO_LONG,
        Reason::LimitConflict(_) => reason::LIMIT_CONFLICT,
        Reason::BelowUse(_) => reason::BELOW_USE,
        Reason::Denied(_) => reason::DENIED,
        Reason::Unbookable(_) => reason::UNBOOKABLE,
        Reason::Uncountable(_) => reason::UNCOUNTABLE,
        Reason::RequestIdReused(_) => reason::REQUEST_ID_REUSED,
        Reason::RequestIdExpired(_) => reason::REQUEST_ID_EXPIRED,
        Reason::PreconditionFailed(failed) => &failed.reason,
        Reason::PartFailed(part) => return reason_of(part.rejection.as_deref()?),
    })
}

/// Whether it says that there is no room, or that somebody locked it.
pub fn is_denial(rejection: &v1::Rejection) -> bool {
    match &rejection.reason {
        Some(Reason::Denied(_) | Reason::Locked(_) | Reason::Unbookable(_)) => true,
        Some(Reason::PartFailed(part)) => part.rejection.as_deref().is_some_and(is_denial),
        _ => false,
    }
}

/// Each thing that stood in the way, one sentence each.
pub fn reasons(rejection: &v1::Rejection) -> Vec<String> {
    reasons_at(rejection, None)
}

/// As [`reasons`]; a time to come is also said as how far away it is from `now_ms`.
pub fn reasons_at(rejection: &v1::Rejection, now_ms: Option<u64>) -> Vec<String> {
    let mut reasons = listed(rejection, now_ms);
    if rejection.omitted > 0 {
        reasons.push(format!("and {} more; the event has all of them", rejection.omitted));
    }
    reasons
}

fn listed(rejection: &v1::Rejection, now_ms: Option<u64>) -> Vec<String> {
    match &rejection.reason {
        Some(Reason::UnknownScopes(unknown)) => {
            unknown.scopes.iter().map(|scope| format!("there is no scope {scope}")).collect()
        }
        Some(Reason::UnknownResources(unknown)) => {
            unknown.resources.iter().map(|resource| format!("there is no resource {resource}")).collect()
        }
        Some(Reason::UnknownQuotas(unknown)) => {
            let none = |quota| {
                let quota = name(Some(quota));
                // The rejection does not say whether a quota above would have served.
                format!(
                    "{quota} has no quota of its own; using a resource needs a quota at the scope or above it"
                )
            };
            unknown.quotas.iter().map(none).collect()
        }
        Some(Reason::HoldTooSmall(small)) => {
            small.lines.iter().map(|line| too_small(small.hold_id, line)).collect()
        }
        Some(Reason::InUse(in_use)) => in_use.taken.iter().map(undeletable).collect(),
        Some(Reason::OnLoan(loans)) => {
            let loan = |id| format!("loan {id} has not been returned yet; cancel it first");
            loans.transfer_ids.iter().map(loan).collect()
        }
        Some(Reason::Locked(locked)) => locked.locks.iter().map(locked_quota).collect(),
        Some(Reason::SequenceMismatch(mismatch)) => {
            let found = |found: &v1::rejection::SequenceFound| {
                moved("sequence", &name(found.quota.as_ref()), found.expected, found.actual)
            };
            mismatch.found.iter().map(found).collect()
        }
        Some(Reason::Denied(denied)) => {
            let lines = denied.blocking.iter().flat_map(|blocking| blocking_lines(blocking, now_ms));
            // One quota that waiting cannot help decides for the whole request.
            let can_wait = denied.blocking.iter().all(|blocking| blocking.waiting_can_help);
            let lines =
                lines.map(|line| if can_wait { line } else { line.replace("; waiting can help", "") });
            let can_borrow = rejection.omitted == 0
                && !denied.blocking.is_empty()
                && denied.blocking.iter().all(|blocking| blocking.rule() == v1::Rule::Guaranteed);
            let hint = "  the rest is booked, guaranteed to others or about to be cut, but a preemptible request would fit";
            lines.chain(can_borrow.then(|| hint.to_owned())).collect()
        }
        Some(Reason::PreconditionFailed(failed)) if failed.reason == reason::RESOURCE_IN_USE => {
            failed.violations.iter().map(|it| format!("cannot delete the resource: {it}")).collect()
        }
        Some(Reason::PreconditionFailed(failed)) => failed.violations.iter().map(|it| reworded(it)).collect(),
        Some(Reason::Unbookable(refusal)) => booking::refusal(refusal),
        Some(Reason::PartFailed(part)) => {
            let inner = part.rejection.as_deref();
            let reasons = inner.map(|rejection| reasons_at(rejection, now_ms)).unwrap_or_default();
            let command = format!("command {} ({})", part.index, part.command);
            reasons.into_iter().map(|reason| format!("{command}: {reason}")).collect()
        }
        Some(other) => vec![reason(other)],
        None => vec!["the request was rejected for a reason that only a newer client knows".to_owned()],
    }
}

/// The reasons of which there is never more than one.
fn reason(reason: &Reason) -> String {
    match reason {
        Reason::Malformed(it) => malformed_sentence(&it.field, &it.field, &it.problem),
        Reason::UnknownHold(unknown) => format!("there is no hold {}, or it ended long ago", unknown.hold_id),
        Reason::UnknownTemplate(unknown) => {
            format!("there is no template {}", unknown.template)
        }
        Reason::UnknownSchedule(unknown) => format!(
            "{} has no scheduled change, override or loan {}; it may have ended",
            name(unknown.quota.as_ref()),
            unknown.schedule_id
        ),
        Reason::Exists(exists) => format!("{} {} already exists", exists.what, exists.name),
        Reason::HoldClosed(closed) => format!(
            "hold {} was {} at revision {}",
            closed.hold_id,
            hold_state(closed.state()),
            closed.closed_at_revision
        ),
        Reason::HasChildren(parent) => format!(
            "cannot delete {}: it has child scopes ({}), and the deletion is not recursive",
            parent.scope, parent.children
        ),
        Reason::Uncountable(uncountable) => {
            let quotas: Vec<String> = uncountable.quotas.iter().map(|quota| name(Some(quota))).collect();
            format!("the request would make {} too large to count exactly", quotas.join(", "))
        }
        Reason::VersionMismatch(mismatch) => {
            moved("version", &name(mismatch.quota.as_ref()), mismatch.expected, mismatch.actual)
        }
        Reason::TemplateVersionMismatch(mismatch) => {
            let template = format!("template {}", mismatch.template);
            moved("version", &template, mismatch.expected, mismatch.actual)
        }
        Reason::RequestIdReused(reused) => format!(
            "this request id was used for another command, at revision {}; use a new id for a new command",
            reused.first_revision
        ),
        Reason::RequestIdExpired(expired) => format!(
            "the request id is too old, so nothing was done: ids from before {} are forgotten; \
             the events show whether the first attempt took effect",
            utc(expired.oldest_accepted_ms)
        ),
        other => policy_reason(other),
    }
}

/// The reasons that are rules of a policy.
fn policy_reason(reason: &Reason) -> String {
    match reason {
        Reason::SchemaConflict(conflict) => format!("{} {}", conflict.scope, conflict.problem),
        Reason::ScheduleConflict(conflict) => {
            format!("{} {}", name(conflict.quota.as_ref()), reworded(&conflict.problem))
        }
        Reason::TransferNotAllowed(refused) => {
            let quota = name(refused.quota.as_ref());
            format!("{quota} does not allow transfers between its children; set allow_transfer on it")
        }
        Reason::TtlTooLong(long) => format!(
            "{} allows a time to live of at most {}, but {} was requested",
            name(long.quota.as_ref()),
            span_text(long.maximum_ms),
            span_text(long.asked_ms)
        ),
        Reason::LimitConflict(conflict) => {
            let other = match &conflict.other {
                Some(other)
                    if conflict.quota.as_ref() != Some(other) && !conflict.problem.contains(&other.scope) =>
                {
                    format!(" (in the way: {})", name(Some(other)))
                }
                _ => String::new(),
            };
            let (quota, problem) = (name(conflict.quota.as_ref()), reworded(&conflict.problem));
            match problem.strip_prefix("of ").and_then(|rest| rest.split_once(' ')) {
                Some((limit, rest)) => format!("a limit of {limit} on {quota} {rest}{other}"),
                None => format!("the limit on {quota} {problem}{other}"),
            }
        }
        Reason::BelowUse(below) => {
            let v1::rejection::Taken { quota, used, held } = below.taken.clone().unwrap_or_default();
            format!(
                "cannot lower {} to {}: it has {used} used and {held} held, which is {} over that limit",
                name(quota.as_ref()),
                below.limit,
                below.over_by
            )
        }
        // Those with a list, which the caller has put into words.
        _ => String::new(),
    }
}

/// A blocking (scope, resource), and below it who takes most there.
fn blocking_lines(blocking: &v1::Blocking, now_ms: Option<u64>) -> Vec<String> {
    let mut lines = vec![blocking_text(blocking, now_ms)];
    lines.extend(blocking.largest_holders.iter().map(|holder| holder_text(holder, now_ms)));
    lines
}

/// One (scope, resource) that was gone over without a denial: nobody has to wait.
pub fn over_text(over: &v1::Blocking) -> String {
    if is_hidden(over) {
        return format!("{}: over it", numbers(over));
    }
    format!("{}: over by {}", numbers(over), over.shortfall)
}

/// One (scope, resource) without room: which rule, the numbers, and whether waiting can help.
pub fn blocking_text(blocking: &v1::Blocking, now_ms: Option<u64>) -> String {
    let waiting = match (blocking.waiting_can_help, blocking.fits_at_ms) {
        (false, _) => "waiting cannot help".to_owned(),
        (true, 0) => "waiting can help".to_owned(),
        (true, at_ms) => format!("fits at {}", at_text(at_ms, now_ms)),
    };
    if is_hidden(blocking) {
        return format!("{}: not available; {waiting}", numbers(blocking));
    }
    // A request whose cost is not known yet needs only that something is left.
    let lack = match (blocking.requested.as_str(), blocking.resource.as_str()) {
        ("0", "cost_usd") => "nothing is left, and the request has a price".to_owned(),
        ("0", _) => "nothing is left".to_owned(),
        _ => format!("short by {}", blocking.shortfall),
    };
    format!("{}: {lack}; {waiting}{}", numbers(blocking), booking::of_denial(blocking))
}

/// Whether its figures are left out, as it is above the caller's scopes.
pub fn is_hidden(blocking: &v1::Blocking) -> bool {
    match blocking.rule() {
        v1::Rule::Guaranteed => matches!(blocking.shortfall.as_str(), "" | "0"),
        rule => rule == v1::Rule::Hidden,
    }
}

fn numbers(blocking: &v1::Blocking) -> String {
    let v1::Blocking { scope, resource, limit, used, held, requested, window, selector, .. } = blocking;
    let rule = rule_text(blocking.rule());
    if is_hidden(blocking) {
        return format!("{scope}  {resource}  {rule}, requested {requested}");
    }
    let comma = if selector.is_empty() { "" } else { "," };
    let per = if window.is_empty() { "" } else { "/" };
    let requested = if requested == "0" { String::new() } else { format!(", requested {requested}") };
    format!(
        "{scope}  {resource}  {rule} {limit}{per}{window}{comma}{selector}, used {used}, held {held}{requested}"
    )
}

fn holder_text(holder: &v1::Holder, now_ms: Option<u64>) -> String {
    let who: Vec<String> = [("actor", &holder.actor), ("job", &holder.job), ("consumer", &holder.consumer)]
        .into_iter()
        .filter(|(_, name)| !name.is_empty())
        .map(|(what, name)| format!("{what} {name}"))
        .collect();
    let who = if who.is_empty() { String::new() } else { format!(" ({})", who.join(", ")) };
    let until = match holder.expires_at_ms {
        0 => "until it is released".to_owned(),
        at_ms => format!("until {}", at_text(at_ms, now_ms)),
    };
    format!("  taken by hold {}{who}: held {}, used {}, {until}", holder.hold_id, holder.held, holder.used)
}

fn at_text(at_ms: u64, now_ms: Option<u64>) -> String {
    match now_ms {
        Some(now_ms) => format!("{}, {}", utc(at_ms), distance(at_ms, now_ms)),
        None => utc(at_ms),
    }
}

/// A rule in the words of the ledger.
pub fn rule_text(rule: v1::Rule) -> &'static str {
    match rule {
        v1::Rule::HardLimit => "hard limit",
        v1::Rule::BurstLimit => "burst limit",
        v1::Rule::BurstEnded => "limit after the end of its burst",
        v1::Rule::SoftLimit => "soft limit",
        v1::Rule::PeriodLimit => "period limit",
        v1::Rule::Cap => "cap",
        v1::Rule::LabelCap => "label cap",
        v1::Rule::Rate => "rate burst",
        v1::Rule::Booked => "unbooked limit",
        v1::Rule::Guaranteed => "limit for non-preemptible holds",
        v1::Rule::LendingLimit => "limit after guarantees that are not lent",
        v1::Rule::Earmarked => "limit after capacity kept for the queue",
        v1::Rule::Hidden => "a limit above your scopes",
        v1::Rule::Unspecified => "limit",
    }
}

fn too_small(hold_id: u64, line: &v1::rejection::TooSmall) -> String {
    let v1::rejection::TooSmall { quota, asked, live } = line;
    format!("hold {hold_id} has only {live} of {}, but {asked} was requested", name(quota.as_ref()))
}

fn undeletable(taken: &v1::rejection::Taken) -> String {
    let v1::QuotaName { scope, resource } = taken.quota.clone().unwrap_or_default();
    let amount = match (taken.used.as_str(), taken.held.as_str()) {
        ("0", amount) | (amount, "0") => amount.to_owned(),
        (used, held) => format!("{used} + {held}"),
    };
    format!("cannot delete {scope}: it has active holds ({amount} {resource})")
}

fn locked_quota(locked: &v1::rejection::LockedQuota) -> String {
    let quota = name(locked.quota.as_ref());
    match &locked.lock {
        Some(lock) => format!("{quota} is {}", lock_text(lock)),
        None => format!("{quota} is locked"),
    }
}

/// A lock in words: "locked by alice: audit".
pub fn lock_text(lock: &v1::Lock) -> String {
    if lock.actor.is_empty() {
        format!("locked: {}", lock.reason)
    } else {
        format!("locked by {}: {}", lock.actor, lock.reason)
    }
}

fn moved(what: &str, whose: &str, expected: u64, actual: u64) -> String {
    format!("{whose} is at {what} {actual}, not {expected}; read it again, and retry")
}

fn name(quota: Option<&v1::QuotaName>) -> String {
    match quota {
        Some(quota) => format!("{} {}", quota.scope, quota.resource),
        None => "the quota".to_owned(),
    }
}

/// The state of a hold in the words of the ledger.
pub fn hold_state(state: v1::HoldState) -> &'static str {
    match state {
        v1::HoldState::Unspecified => "closed",
        v1::HoldState::Waiting => "waiting",
        v1::HoldState::Held => "held",
        v1::HoldState::Committed => "committed",
        v1::HoldState::Released => "released",
        v1::HoldState::Expired => "expired",
    }
}

/// The word for a credit of a kind.
pub fn credit_noun(kind: v1::CreditKind) -> &'static str {
    match kind {
        v1::CreditKind::Allotment => "allotment",
        v1::CreditKind::Discount => "discount",
        v1::CreditKind::Unspecified | v1::CreditKind::Payment | v1::CreditKind::Carry => "credit",
    }
}

#[cfg(test)]
mod tests {
    use super::samples::{denied, quota, rejection};
    use super::*;

    #[test]
    fn a_denial_says_the_limit_the_counters_and_what_is_missing() {
        assert_eq!(
            reasons(&denied()),
            ["acme/ml  memory_gb  hard limit 20, used 0, held 16, requested 16: short by 12; \
              waiting can help"]
        );
        assert!(sentence(&denied()).starts_with("denied: acme/ml  memory_gb  hard limit 20,"));
    }

    #[test]
    fn a_denial_says_when_it_fits_and_who_takes_most() {
        let Some(Reason::Denied(mut denied)) = denied().reason else { panic!("a denial") };
        denied.blocking[0].fits_at_ms = 240_000;
        denied.blocking[0].largest_holders = vec![v1::Holder {
            hold_id: 17,
            actor: "alice".into(),
            job: "train-7".into(),
            held: "16".into(),
            used: "0".into(),
            expires_at_ms: 240_000,
            ..Default::default()
        }];
        let reasons = reasons_at(&rejection(Reason::Denied(denied)), Some(0));
        assert!(
            reasons[0].ends_with("short by 12; fits at 1970-01-01T00:04:00.000Z, in 4 min"),
            "{reasons:?}"
        );
        assert_eq!(
            reasons[1],
            "  taken by hold 17 (actor alice, job train-7): held 16, used 0, \
             until 1970-01-01T00:04:00.000Z, in 4 min"
        );
    }

    #[test]
    fn a_part_that_failed_says_which_and_has_the_label_of_its_reason() {
        let part = v1::rejection::PartFailed {
            index: 2,
            command: "Reserve".into(),
            rejection: Some(Box::new(denied())),
        };
        let failed = rejection(Reason::PartFailed(Box::new(part)));
        assert_eq!(label(&failed), "denied");
        assert!(reasons(&failed)[0].starts_with("command 2 (Reserve): acme/ml  memory_gb"));
    }

    #[test]
    fn every_lock_on_the_path_is_named_with_its_reason() {
        let lock = |actor: &str| Some(v1::Lock { reason: "audit".into(), actor: actor.into() });
        let locks = vec![
            v1::rejection::LockedQuota { quota: quota("acme"), lock: lock("alice") },
            v1::rejection::LockedQuota { quota: quota("acme/ml"), lock: lock("") },
        ];
        let locked = rejection(Reason::Locked(v1::rejection::Locked { locks }));
        assert_eq!(
            reasons(&locked),
            ["acme memory_gb is locked by alice: audit", "acme/ml memory_gb is locked: audit"]
        );
    }

    #[test]
    fn a_mismatch_says_what_was_found() {
        let mismatch = v1::rejection::VersionMismatch { quota: quota("acme"), expected: 4, actual: 5 };
        let words = reasons(&rejection(Reason::VersionMismatch(mismatch)));
        assert_eq!(words, ["acme memory_gb is at version 5, not 4; read it again, and retry"]);
    }

    #[test]
    fn a_rejection_that_is_no_denial_is_a_sentence_without_a_label() {
        use v1::rejection::*;
        let taken = Taken { quota: quota("s/h"), used: "0".into(), held: "1".into() };
        let over =
            LimitConflict { quota: quota("a/b"), other: None, problem: "of 9 is over the 4 of a".into() };
        for (reason, shown) in [
            (Reason::Exists(Exists { what: "scope".into(), name: "e".into() }), "scope e already exists"),
            (
                Reason::InUse(InUse { taken: vec![taken] }),
                "cannot delete s/h: it has active holds (1 memory_gb)",
            ),
            (Reason::LimitConflict(over), "a limit of 9 on a/b memory_gb is over the 4 of a"),
        ] {
            assert_eq!(sentence(&rejection(reason)), shown);
        }
    }

    #[test]
    fn a_priced_request_under_an_empty_budget_is_not_short_by_a_billionth() {
        let [limit, used, held, requested] = ["0"; 4].map(String::from);
        let (scope, resource, shortfall) = ("acme".into(), "cost_usd".into(), "0.000000001".into());
        let blocking =
            v1::Blocking { scope, resource, limit, used, held, requested, shortfall, ..Default::default() };
        assert_eq!(
            blocking_text(&blocking, None),
            "acme  cost_usd  limit 0, used 0, held 0: nothing is left, and the request has a price; waiting cannot help"
        );
    }

    #[test]
    fn every_reason_has_a_label_and_words() {
        use v1::rejection::*;
        let all = [
            Reason::Malformed(Malformed { field: "lines[0].amount".into(), problem: "is negative".into() }),
            Reason::UnknownScopes(UnknownScopes { scopes: vec!["acme".into()] }),
            Reason::UnknownResources(UnknownResources { resources: vec!["gpu".into()] }),
            Reason::UnknownQuotas(UnknownQuotas { quotas: quota("acme").into_iter().collect() }),
            Reason::UnknownHold(UnknownHold { hold_id: 3 }),
            Reason::Exists(Exists { what: "scope".into(), name: "acme".into() }),
            Reason::HoldClosed(HoldClosed { hold_id: 3, state: 3, closed_at_revision: 9 }),
            Reason::SequenceMismatch(SequenceMismatch {
                found: vec![SequenceFound { quota: quota("acme"), expected: 1, actual: 2 }],
            }),
            Reason::LimitConflict(LimitConflict {
                quota: quota("acme/ml"),
                other: quota("acme"),
                problem: "30 is above the 20 of its parent".into(),
            }),
            Reason::UnknownTemplate(UnknownTemplate { template: "free".into() }),
            Reason::UnknownSchedule(UnknownSchedule { quota: quota("acme"), schedule_id: 3 }),
            Reason::HoldTooSmall(HoldTooSmall {
                hold_id: 3,
                lines: vec![TooSmall { quota: quota("acme"), asked: "3".into(), live: "2".into() }],
            }),
            Reason::HasChildren(HasChildren { scope: "acme".into(), children: 2 }),
            Reason::InUse(InUse { taken: vec![Taken { quota: quota("acme"), ..Default::default() }] }),
            Reason::OnLoan(OnLoan { transfer_ids: vec![9] }),
            Reason::TemplateVersionMismatch(TemplateVersionMismatch {
                template: "free".into(),
                expected: 1,
                actual: 2,
            }),
            Reason::SchemaConflict(SchemaConflict { scope: "acme".into(), problem: "is too deep".into() }),
            Reason::ScheduleConflict(ScheduleConflict { quota: quota("acme"), problem: "overlaps".into() }),
            Reason::TransferNotAllowed(TransferNotAllowed { quota: quota("acme") }),
            Reason::TtlTooLong(TtlTooLong { quota: quota("acme"), maximum_ms: 1_000, asked_ms: 2_000 }),
            Reason::BelowUse(BelowUse { limit: "3".into(), over_by: "2".into(), ..Default::default() }),
            Reason::PartFailed(Box::new(PartFailed {
                index: 2,
                command: "Reserve".into(),
                rejection: Some(Box::new(denied())),
            })),
            Reason::RequestIdReused(RequestIdReused { first_revision: 3 }),
            Reason::RequestIdExpired(RequestIdExpired { oldest_accepted_ms: 0 }),
        ];
        for reason in all {
            let rejection = rejection(reason);
            assert_ne!(label(&rejection), "rejected", "{rejection:?}");
            let words = reasons(&rejection);
            assert!(!words.is_empty() && words.iter().all(|word| !word.is_empty()), "{rejection:?}");
        }
        assert_eq!(label(&v1::Rejection::default()), "rejected");
        assert!(!reasons(&v1::Rejection::default()).is_empty());
    }
}
