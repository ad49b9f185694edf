//! A log entry in words, for an operator who has to get past it.

use std::fmt;

use quorate_base::panics;
use quorate_codec::{Corrupt, batch};
use quorate_describe::utc;
use quorate_ledger::access::Identity;
use quorate_ledger::{LogTime, Request};
use quorate_proto::storage::v1 as storage;

use super::entry::EntryId;

/// An entry may have thousands of commands; its text names this many.
const COMMANDS_SHOWN: usize = 8;

#[derive(Debug)]
pub struct EntrySummary {
    pub id: EntryId,
    /// `None` for an entry of the consensus engine, and for one that cannot be decoded.
    pub time: Option<LogTime>,
    pub commands: Vec<CommandSummary>,
    /// Why the entry cannot be decoded.
    pub problem: Option<String>,
}

#[derive(Debug)]
pub struct CommandSummary {
    pub verb: &'static str,
    pub request_id: String,
    pub actor: String,
    pub principal: String,
    pub message: Option<storage::request::Command>,
}

impl EntrySummary {
    /// Never panics: the bug that an entry triggers may be in its decoder.
    pub(crate) fn new(id: EntryId, packed: Option<&[u8]>) -> Self {
        let mut summary = Self { id, time: None, commands: Vec::new(), problem: None };
        if let Some(packed) = packed {
            summary.problem = attempt(|| summary.read(packed)).err();
        }
        summary
    }

    fn read(&mut self, packed: &[u8]) -> Result<(), Corrupt> {
        let payload = batch::unpack(packed)?;
        let decoded = batch::decode(&payload)?;
        self.commands = decoded.requests.iter().map(CommandSummary::new).collect();
        self.time = Some(decoded.stamp.time);
        Ok(())
    }
}

impl CommandSummary {
    fn new(request: &Request) -> Self {
        let (actor, identity) = Identity::of(&request.actor);
        Self {
            verb: request.command.action.verb(),
            request_id: request.id.to_string(),
            actor: actor.to_owned(),
            principal: identity.principal.to_owned(),
            message: batch::encode_request(request).command,
        }
    }
}

impl fmt::Display for EntrySummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = self.time.map_or_else(String::new, |time| format!(", log time {}", utc(time)));
        write!(f, "entry {} (term {}{time}): ", self.id.index, self.id.term)?;
        if let Some(problem) = &self.problem {
            return write!(f, "cannot be decoded: {problem:?}");
        }
        if self.commands.is_empty() {
            return f.write_str("no commands");
        }
        f.write_str(&abridge(&self.commands, COMMANDS_SHOWN, ", "))
    }
}

impl fmt::Display for CommandSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.verb)?;
        for (word, name) in [("by", &self.actor), ("as", &self.principal)] {
            if !name.is_empty() {
                write!(f, " {word} {name:?}")?;
            }
        }
        write!(f, " (request {})", self.request_id)
    }
}

/// Lists the first `most` items, and counts the others.
pub(crate) fn abridge(items: &[impl fmt::Display], most: usize, separator: &str) -> String {
    let more = (items.len() > most).then(|| format!("and {} more", items.len() - most));
    items.iter().take(most).map(ToString::to_string).chain(more).collect::<Vec<_>>().join(separator)
}

/// Returns the message of an error or a panic of `work`.
pub(super) fn attempt(work: impl FnOnce() -> Result<(), Corrupt>) -> Result<(), String> {
    panics::catch(work).map_err(|panic| panic.to_string())?.map_err(|corrupt| corrupt.to_string())
}
