//! Which events a reader wants.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use quorate_ledger::{Malformed, Name, Path};
use quorate_proto::v1;
use quorate_proto::v1::event::Body;

use super::kinds::Kind;
use super::names;
use super::names::Named;
use crate::command;

/// The kinds of events: the names of their bodies.
pub const KINDS: [&str; Body::FIELD_NAMES.len()] = Body::FIELD_NAMES;

/// The kind of a body.
pub fn kind(body: &Body) -> &'static str {
    body.field_name()
}

/// A key by which an event finds the filters that it may pass. It is a hash: a collision only costs a look at the filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic(u64);

impl Topic {
    const ANY: Self = Self(0);
    const END_OF_WAIT: Self = Self(1);

    fn of(name: impl Hash) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::new().hash_one(name))
    }

    /// The topics of an event, with repeats. `None` stands for all: a move or a deletion takes unnamed scopes along.
    pub fn all_of(event: &v1::Event) -> Option<Vec<Self>> {
        if matches!(event.body, Some(Body::ScopeMoved(_) | Body::ScopeDeleted(_))) {
            return None;
        }
        let mut topics = vec![Self::ANY];
        topics.extend(ends_wait(event).then_some(Self::END_OF_WAIT));
        names::any(event, |named| {
            match named {
                Named::Hold(id) => topics.push(Self::of(id)),
                Named::Scope(path) => {
                    let ancestors = path.match_indices('/').map(|(end, _)| &path[..end]);
                    topics.extend(ancestors.chain([path]).map(Self::of));
                }
                Named::Resource(_) => {}
            }
            false
        });
        Some(topics)
    }
}

/// What events must be to be wanted; the default wants all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    scope: Option<Path>,
    resource: Option<Name>,
    /// Empty is any.
    kinds: Vec<Kind>,
    /// "" is any.
    actor: String,
    /// "" is any.
    principal: String,
    /// As events write it; "" is any.
    request_id: String,
    from_ms: u64,
    /// 0 is no end.
    to_ms: u64,
    /// 0 is any.
    hold_id: u64,
    ends_wait: bool,
}

impl Filter {
    /// A filter from its message, which stands in a field "filter"; absent, it wants all.
    pub fn decode(message: Option<v1::EventFilter>) -> Result<Self, Malformed> {
        message.map_or_else(|| Ok(Self::default()), Self::decode_message)
    }

    fn decode_message(message: v1::EventFilter) -> Result<Self, Malformed> {
        let v1::EventFilter {
            scope,
            resource,
            kinds,
            actor,
            request_id,
            from_ms,
            to_ms,
            hold_id,
            principal,
            ends_wait,
        } = message;
        let scope = said(&scope).map(|scope| command::path("filter.scope", scope)).transpose()?;
        let resource = said(&resource).map(|name| command::name("filter.resource", name)).transpose()?;
        let known = |(position, given): (usize, &String)| {
            Some(Kind::parse(given)).filter(|kinds| !kinds.is_empty()).ok_or_else(|| {
                let field = format!("filter.kinds[{position}]");
                Malformed::new(field, Kind::why_unknown(given))
            })
        };
        let kinds = kinds.iter().enumerate().map(known).collect::<Result<Vec<_>, _>>()?.concat();
        let request_id = match said(&request_id) {
            None => String::new(),
            Some(id) => {
                let id = command::request_id(id).map_err(|error| command::within("filter", error))?;
                id.to_string()
            }
        };
        if to_ms != 0 && to_ms <= from_ms {
            let problem = format!("is {to_ms}, not after from_ms, which is {from_ms}");
            return Err(Malformed::new("filter.to_ms", problem));
        }
        Ok(Self { scope, resource, kinds, actor, request_id, from_ms, to_ms, hold_id, principal, ends_wait })
    }

    /// The subtree that is wanted; `None` for everything.
    pub fn scope(&self) -> Option<&Path> {
        self.scope.as_ref()
    }

    /// Whether a scope is in the subtree that is wanted.
    pub fn wants_scope(&self, path: &Path) -> bool {
        self.scope.as_ref().is_none_or(|scope| path.is_within(scope))
    }

    /// Whether a resource is wanted.
    pub fn wants_resource(&self, name: &str) -> bool {
        self.resource.as_ref().is_none_or(|resource| resource.as_str() == name)
    }

    /// The first log time that is wanted; 0 for any.
    pub fn from_ms(&self) -> u64 {
        self.from_ms
    }

    /// Whether nothing at or after a log time is wanted.
    pub fn is_past(&self, time_ms: u64) -> bool {
        self.to_ms != 0 && time_ms >= self.to_ms
    }

    /// A topic of every event that passes.
    pub fn topic(&self) -> Topic {
        match &self.scope {
            _ if self.hold_id != 0 => Topic::of(self.hold_id),
            _ if self.ends_wait => Topic::END_OF_WAIT,
            Some(scope) => Topic::of(scope.as_str()),
            None => Topic::ANY,
        }
    }

    /// Whether every event passes.
    pub fn is_all(&self) -> bool {
        *self == Self::default()
    }

    /// Whether an event is wanted. It must have its commands.
    pub fn passes(&self, event: &v1::Event) -> bool {
        let is = |wanted: &str, actual: &str| wanted.is_empty() || wanted == actual;
        // The cheap questions first.
        event.log_time_ms >= self.from_ms
            && (self.to_ms == 0 || event.log_time_ms < self.to_ms)
            && (!self.ends_wait || ends_wait(event))
            && is(&self.actor, requester(event))
            && is(&self.principal, &event.principal)
            && is(&self.request_id, &event.request_id)
            && (self.kinds.is_empty()
                || event.body.as_ref().is_some_and(|body| self.kinds.iter().any(|kind| kind.matches(body))))
            && (self.hold_id == 0 || names::any(event, |named| named == Named::Hold(self.hold_id)))
            && (self.is_taken_along(event) || self.names_the_place(event))
    }

    /// Whether the scope that is wanted was moved or deleted with one above it, or came to where it is looked for.
    fn is_taken_along(&self, event: &v1::Event) -> bool {
        let is_within =
            |top: &str| self.scope.as_ref().is_some_and(|scope| is_at_or_below(scope.as_str(), top));
        match &event.body {
            Some(Body::ScopeMoved(moved)) => is_within(&moved.from) || is_within(&moved.to),
            Some(Body::ScopeDeleted(deleted)) => is_within(&deleted.path),
            _ => false,
        }
    }

    fn names_the_place(&self, event: &v1::Event) -> bool {
        let names_resource = |name: &Name| names::any(event, |named| named == Named::Resource(name.as_str()));
        let names_scope = |scope: &Path| {
            names::any(event, |named| match named {
                Named::Scope(path) => is_at_or_below(path, scope.as_str()),
                Named::Resource(_) | Named::Hold(_) => false,
            })
        };
        self.resource.as_ref().is_none_or(names_resource) && self.scope.as_ref().is_none_or(names_scope)
    }
}

fn ends_wait(event: &v1::Event) -> bool {
    match &event.body {
        Some(Body::Reserved(reserved)) => reserved.queued_at_ms.is_some(),
        body => matches!(body, Some(Body::Dequeued(_))),
    }
}

/// The grant of a waiter has no request of its own.
fn requester(event: &v1::Event) -> &str {
    match &event.body {
        Some(Body::Reserved(reserved)) if reserved.queued_at_ms.is_some() => &reserved.actor,
        _ => &event.actor,
    }
}

fn said(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

fn is_at_or_below(path: &str, top: &str) -> bool {
    path.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;
    use quorate_proto::v1::batch_command::Command;
    use quorate_proto::v1::rejection::Reason;

    use super::*;

    fn filter(message: v1::EventFilter) -> Filter {
        Filter::decode(Some(message)).expect("a filter")
    }

    fn scope(path: &str) -> Filter {
        filter(v1::EventFilter { scope: path.into(), ..Default::default() })
    }

    fn resource(name: &str) -> Filter {
        filter(v1::EventFilter { resource: name.into(), ..Default::default() })
    }

    fn hold(hold_id: u64) -> Filter {
        filter(v1::EventFilter { hold_id, ..Default::default() })
    }

    fn with_body(body: Body) -> v1::Event {
        v1::Event { body: Some(body), ..Default::default() }
    }

    fn asked(command: Command) -> v1::Event {
        let command = v1::BatchCommand { tag: 0, command: Some(command) };
        v1::Event { command: Some(command), ..with_body(Body::Unchanged(Default::default())) }
    }

    fn line(scope: &str, resource: &str) -> v1::EventLine {
        v1::EventLine { scope: scope.into(), resource: resource.into(), ..Default::default() }
    }

    #[test]
    fn the_kinds_are_the_names_of_the_bodies_in_the_protocol() {
        let pool = DescriptorPool::decode(v1::DESCRIPTORS).expect("descriptors");
        let event = pool.get_message_by_name("quorate.v1.Event").expect("the message");
        let body = event.oneofs().find(|oneof| oneof.name() == "body").expect("the oneof");
        let names: Vec<String> = body.fields().map(|field| field.name().to_owned()).collect();
        assert_eq!(names, KINDS);
        // And a body says its own, whatever its place in the list.
        for field in body.fields() {
            let mut message = prost_reflect::DynamicMessage::new(event.clone());
            let empty = prost_reflect::Value::Message(prost_reflect::DynamicMessage::new(
                field.kind().as_message().expect("a message").clone(),
            ));
            message.set_field(&field, empty);
            let event: v1::Event = message.transcode_to().expect("an event");
            assert_eq!(kind(&event.body.expect("a body")), field.name());
        }
    }

    #[test]
    fn no_filter_and_an_empty_one_want_all() {
        assert!(Filter::decode(None).expect("a filter").is_all());
        assert!(filter(v1::EventFilter::default()).is_all() && !hold(1).is_all());
        assert!(Filter::default().passes(&v1::Event::default()));
    }

    #[test]
    fn a_malformed_filter_is_refused_with_the_field_named() {
        let refused = |message| Filter::decode(Some(message)).expect_err("malformed");
        let none = v1::EventFilter::default;
        assert_eq!(refused(v1::EventFilter { scope: "a//b".into(), ..none() }).field, "filter.scope");
        assert_eq!(refused(v1::EventFilter { resource: "a:b".into(), ..none() }).field, "filter.resource");
        let version_4 = "67e55044-10b1-426f-9247-bb680e5fe0c8".to_owned();
        for request_id in [version_4, "17".to_owned()] {
            assert_eq!(refused(v1::EventFilter { request_id, ..none() }).field, "filter.request_id");
        }
        let kinds = vec!["reserved".to_owned(), "reserve".to_owned()];
        let unknown = refused(v1::EventFilter { kinds, ..none() });
        assert_eq!(unknown.field, "filter.kinds[1]");
        assert!(unknown.problem.contains("did you mean reserved?"), "{}", unknown.problem);
        assert_eq!(refused(v1::EventFilter { from_ms: 7, to_ms: 7, ..none() }).field, "filter.to_ms");
    }

    #[test]
    fn a_scope_is_concerned_with_everything_at_and_below_it_and_nothing_beside_it() {
        let event = |scope: &str| {
            with_body(Body::Reserved(v1::Reserved { lines: vec![line(scope, "gpu")], ..Default::default() }))
        };
        let wanted = scope("acme/ml");
        assert!(wanted.passes(&event("acme/ml")) && wanted.passes(&event("acme/ml/alice")));
        assert!(!wanted.passes(&event("acme")) && !wanted.passes(&event("acme/mlx")));
        let touched = v1::Touched { scope: "acme/ml".into(), resource: "gpu".into(), ..Default::default() };
        let touched = v1::Event { touched: vec![touched], ..with_body(Body::QuotaSet(Default::default())) };
        assert!(wanted.passes(&touched) && resource("gpu").passes(&touched));
        assert!(!resource("cpu").passes(&touched) && !scope("other").passes(&touched));
    }

    #[test]
    fn who_looks_at_a_quota_is_told_when_its_scope_goes_or_comes_with_one_above_it() {
        let moved = |from: &str, to: &str| {
            with_body(Body::ScopeMoved(v1::ScopeMoved {
                from: from.into(),
                to: to.into(),
                ..Default::default()
            }))
        };
        let deleted =
            with_body(Body::ScopeDeleted(v1::ScopeDeleted { path: "acme".into(), ..Default::default() }));
        let wanted =
            filter(v1::EventFilter { scope: "acme/ml".into(), resource: "gpu".into(), ..Default::default() });
        assert!(wanted.passes(&moved("acme", "old")) && wanted.passes(&moved("new", "acme")));
        assert!(wanted.passes(&moved("acme/ml", "acme/web")) && wanted.passes(&deleted));
        assert!(!wanted.passes(&moved("acme/web", "acme/mlx")) && !resource("gpu").passes(&deleted));
    }

    #[test]
    fn a_denial_concerns_what_was_asked_for_although_another_scope_was_in_the_way() {
        let blocking = v1::Blocking { scope: "acme".into(), resource: "gpu".into(), ..Default::default() };
        let denied = Reason::Denied(v1::rejection::Denied { blocking: vec![blocking] });
        let rejection = Some(v1::Rejection { reason: Some(denied), omitted: 0 });
        let body = Body::Rejected(v1::Rejected { command: "Reserve".into(), rejection });
        let lines = vec![v1::Line { scope: "acme/ml".into(), resource: "gpu".into(), ..Default::default() }];
        let command = Command::Reserve(v1::ReserveRequest { lines, ..Default::default() });
        let command = v1::BatchCommand { tag: 0, command: Some(command) };
        let one = v1::Event { command: Some(command.clone()), ..with_body(body.clone()) };
        let batch = v1::BatchRequest { commands: vec![command], ..Default::default() };
        let many = v1::Event { batch: Some(batch), ..with_body(body) };
        for event in [one, many] {
            assert!(scope("acme/ml").passes(&event) && scope("acme").passes(&event));
            assert!(resource("gpu").passes(&event) && !scope("acme/web").passes(&event));
        }
    }

    #[test]
    fn a_rejected_part_concerns_what_its_own_reason_names() {
        let mismatch = v1::rejection::VersionMismatch {
            quota: Some(v1::QuotaName { scope: "acme/ml".into(), resource: "gpu".into() }),
            ..Default::default()
        };
        let inner = v1::Rejection { reason: Some(Reason::VersionMismatch(mismatch)), omitted: 0 };
        let part = v1::rejection::PartFailed { rejection: Some(Box::new(inner)), ..Default::default() };
        let rejection = Some(v1::Rejection { reason: Some(Reason::PartFailed(Box::new(part))), omitted: 0 });
        let event = with_body(Body::Rejected(v1::Rejected { command: "Batch".into(), rejection }));
        assert!(scope("acme/ml").passes(&event) && resource("gpu").passes(&event));
        assert!(!scope("acme/web").passes(&event));
    }

    #[test]
    fn what_was_asked_for_is_found_in_every_command_that_names_it() {
        let moved = v1::MoveScopeRequest { path: "acme/a".into(), to: "acme/b".into(), ..Default::default() };
        let moved = asked(Command::MoveScope(moved));
        assert!(scope("acme/a").passes(&moved) && scope("acme/b").passes(&moved));
        let lent = v1::TransferQuotaRequest {
            resource: "gpu".into(),
            from: "acme/a".into(),
            to: "acme/b".into(),
            ..Default::default()
        };
        let lent = asked(Command::TransferQuota(lent));
        assert!(
            scope("acme/a").passes(&lent) && scope("acme/b").passes(&lent) && resource("gpu").passes(&lent)
        );
        let policy = |name: &str| v1::ResourcePolicy { resource: name.into(), policy: None };
        let planned =
            v1::PlannedScope { path: "acme/ml".into(), quotas: vec![policy("gpu")], ..Default::default() };
        let plan = Some(v1::Plan { scopes: vec![planned], ..Default::default() });
        let plan = asked(Command::ApplyPlan(v1::ApplyPlanRequest { plan, ..Default::default() }));
        assert!(scope("acme/ml").passes(&plan) && resource("gpu").passes(&plan));
        let put = v1::PutTemplateRequest { quotas: vec![policy("gpu")], ..Default::default() };
        assert!(resource("gpu").passes(&asked(Command::PutTemplate(put))));
    }

    #[test]
    fn a_hold_is_found_from_its_reservation_to_what_was_refused_of_it() {
        let body = |body| hold(7).passes(&with_body(body));
        assert!(body(Body::Reserved(v1::Reserved { hold_id: 7, ..Default::default() })));
        assert!(body(Body::Renewed(v1::Renewed { hold_id: 7, ..Default::default() })));
        assert!(body(Body::Expired(v1::Expired { hold_id: 7, ..Default::default() })));
        assert!(!body(Body::Released(v1::Released { hold_id: 8, ..Default::default() })));
        let commit = v1::CommitRequest { hold_id: 7, ..Default::default() };
        assert!(hold(7).passes(&asked(Command::Commit(commit))));
        let closed = Reason::HoldClosed(v1::rejection::HoldClosed { hold_id: 7, ..Default::default() });
        let rejection = Some(v1::Rejection { reason: Some(closed), omitted: 0 });
        assert!(body(Body::Rejected(v1::Rejected { command: "Commit".into(), rejection })));
    }

    #[test]
    fn a_grant_from_the_queue_is_found_by_the_actor_that_waited() {
        let grant = v1::Reserved { queued_at_ms: Some(0), actor: "alice".into(), ..Default::default() };
        let grant = with_body(Body::Reserved(grant));
        let by = |actor: &str| filter(v1::EventFilter { actor: actor.into(), ..Default::default() });
        assert!(by("alice").passes(&grant) && !by("bob").passes(&grant));
    }

    #[test]
    fn a_preemption_concerns_its_victim_and_not_its_claimant() {
        let lines = vec![line("acme/ml", "gpu")];
        let event = with_body(Body::Preempted(v1::Preempted {
            hold_id: 7,
            claimant_id: 8,
            lines,
            ..Default::default()
        }));
        assert!(hold(7).passes(&event) && scope("acme/ml").passes(&event) && resource("gpu").passes(&event));
        assert!(!hold(8).passes(&event) && !scope("acme/web").passes(&event));
    }

    #[test]
    fn kind_actor_request_and_time_must_all_be_as_said() {
        let id = "019a9f2e-0000-7000-8000-000000000001";
        let event = v1::Event {
            log_time_ms: 100,
            actor: "alice".into(),
            request_id: id.into(),
            ..with_body(Body::Committed(Default::default()))
        };
        let all = v1::EventFilter {
            kinds: vec!["reserved".into(), "committed".into()],
            actor: "alice".into(),
            request_id: id.to_uppercase(),
            from_ms: 100,
            to_ms: 101,
            ..Default::default()
        };
        assert!(filter(all.clone()).passes(&event));
        let other_id = id.replace('1', "2");
        for other in [
            v1::EventFilter { kinds: vec!["reserved".into()], ..all.clone() },
            v1::EventFilter { actor: "bob".into(), ..all.clone() },
            v1::EventFilter { request_id: other_id, ..all.clone() },
            v1::EventFilter { from_ms: 101, to_ms: 0, ..all.clone() },
            v1::EventFilter { from_ms: 99, to_ms: 100, ..all.clone() },
        ] {
            assert!(!filter(other.clone()).passes(&event), "{other:?}");
        }
    }
}
