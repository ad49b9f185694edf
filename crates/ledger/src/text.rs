//! The characters of names, and the cluster version that a request needs for its names and texts.
//!
//! The rule is a fixed list of code points: Unicode's tables differ between builds. NFC is the business of the edge.

use super::command::{Command, PlannedScope, PutTemplate, Subject};
use super::labels::{Labels, is_basic_text};
use super::name::{Name, Path};
use super::request::Request;
use super::version::Version;

/// The first cluster version with *extended* names: those beyond the *basic* ones, which are short and mostly ASCII.
pub const EXTENDED_SINCE: Version = 13;

/// Most bytes of a segment, a resource or template name, a job, a consumer, a label's key or value, and an actor.
pub const MAX_BYTES: usize = 255;

/// Most characters of an actor at cluster version 12.
const MAX_BASIC_ACTOR: usize = 128;

/// The class of a character that no name may have. Joiners are allowed: Persian and emoji need them.
pub fn unprintable_class(c: char) -> Option<&'static str> {
    match u32::from(c) {
        0..=0x1F | 0x7F..=0x9F => Some("control"),
        0x61C | 0x200E | 0x200F | 0x202A..=0x202E | 0x2066..=0x2069 => Some("bidirectional"),
        0x2028 | 0x2029 => Some("line-breaking"),
        0xAD | 0x200B | 0x2060..=0x2064 | 0x206A..=0x206F | 0xFEFF | 0xFFF9..=0xFFFB | 0xFFFE | 0xFFFF => {
            Some("invisible")
        }
        _ => None,
    }
}

/// Refuses the first unprintable character; the error reads after the name of a field.
pub fn check_printable(text: &str) -> Result<(), String> {
    match text.chars().find_map(|c| Some((c, unprintable_class(c)?))) {
        Some((c, class)) => {
            Err(format!("has the {class} character {c:?}; only printable characters are allowed"))
        }
        None => Ok(()),
    }
}

/// Refuses a text of more than [`MAX_BYTES`].
pub fn check_length(text: &str) -> Result<(), String> {
    match text.len() {
        0..=MAX_BYTES => Ok(()),
        bytes => Err(format!("is {bytes} bytes long; at most {MAX_BYTES} are allowed")),
    }
}

/// The printable white space.
pub(super) fn is_space(c: char) -> bool {
    matches!(u32::from(c), 0x20 | 0xA0 | 0x1680 | 0x2000..=0x200A | 0x202F | 0x205F | 0x3000)
}

impl Request {
    /// The first name or text that cluster version 12 does not have, in words.
    #[inline]
    pub(crate) fn extended_text(&self) -> Option<String> {
        // Whoever upgrades leaves version 12 by that.
        if !matches!(self.command, Command::UpgradeCluster(_)) {
            if !self.actor.is_ascii() || self.actor.len() > MAX_BASIC_ACTOR {
                return found("actor", &self.actor);
            }
            if !self.reason.is_ascii() {
                return found("reason", &self.reason);
            }
        }
        self.command.extended_text()
    }
}

impl Command {
    /// As [`Request::extended_text`]. Commands of later versions are refused whatever they name.
    #[inline]
    #[doc(hidden)]
    pub fn extended_text(&self) -> Option<String> {
        let amounts = match self {
            Self::Commit(command) => &command.lines[..],
            Self::Release(command) => &command.lines,
            Self::Resize(command) => &command.lines,
            _ => &[],
        };
        let in_amounts = || amounts.iter().find_map(|line| quota(&line.scope, &line.resource));
        subject(self.subject()).or_else(in_amounts).or_else(|| match self {
            Self::Reserve(command) => {
                let tags = command.tags.as_deref()?;
                let tag = |what, value: Option<&str>| text(what, value?);
                let job = tag("job", tags.job.as_deref());
                job.or_else(|| tag("consumer", tags.consumer.as_deref())).or_else(|| labels(&tags.labels))
            }
            Self::CreateScope(command) => labels(&command.labels),
            Self::UpdateScope(command) => labels(command.labels.as_ref()?),
            Self::MoveScope(command) => path(&command.to),
            Self::TransferQuota(command) => path(&command.to),
            Self::PutTemplate(command) => template(command),
            Self::ApplyTemplate(command) => name(&command.template),
            Self::ApplyPlan(plan) => (plan.resources.iter().find_map(|resource| name(&resource.name)))
                .or_else(|| plan.templates.iter().find_map(template))
                .or_else(|| plan.scopes.iter().find_map(planned_scope)),
            _ => None,
        })
    }
}

#[inline]
fn subject(subject: Subject<'_>) -> Option<String> {
    match subject {
        Subject::Ledger | Subject::Hold(_) | Subject::HoldKey(_) | Subject::Booking(_) => None,
        Subject::Amounts(lines) => lines.iter().find_map(|line| quota(&line.scope, &line.resource)),
        Subject::Scope(scope) => path(scope),
        Subject::Quota(scope, resource) => quota(scope, resource),
        Subject::Resource(named) | Subject::Template(named) => name(named),
        Subject::Lines(lines) => lines.iter().find_map(|line| quota(&line.scope, &line.resource)),
        Subject::Each(commands) => commands.iter().find_map(Command::extended_text),
    }
}

fn template(template: &PutTemplate) -> Option<String> {
    name(&template.name).or_else(|| template.quotas.iter().find_map(|quota| name(&quota.resource)))
}

fn planned_scope(scope: &PlannedScope) -> Option<String> {
    path(&scope.path)
        .or_else(|| labels(scope.labels.as_ref()?))
        .or_else(|| name(scope.template.as_ref()?))
        .or_else(|| scope.quotas.iter().find_map(|quota| name(&quota.resource)))
}

#[inline]
fn quota(scope: &Path, resource: &Name) -> Option<String> {
    path(scope).or_else(|| name(resource))
}

#[inline]
fn path(path: &Path) -> Option<String> {
    if path.is_basic() { None } else { found("path", path.as_str()) }
}

#[inline]
fn name(name: &Name) -> Option<String> {
    if name.is_basic() { None } else { found("name", name.as_str()) }
}

fn labels(labels: &Labels) -> Option<String> {
    labels.iter().find_map(|(key, value)| text("label key", key).or_else(|| text("label value", value)))
}

#[inline]
fn text(what: &str, text: &str) -> Option<String> {
    if is_basic_text(text) { None } else { found(what, text) }
}

#[cold]
fn found(what: &str, text: &str) -> Option<String> {
    // The advice that follows must survive where messages are cut.
    let shown = &text[..text.floor_char_boundary(96)];
    Some(format!("the {what} \"{shown}{}\"", if shown.len() < text.len() { "…" } else { "" }))
}
