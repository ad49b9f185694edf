//! A run as text, which outlives a change of the generator. A line is one of:
//!
//! | line | meaning |
//! |---|---|
//! | `at TIME` | starts a log entry |
//! | `PRINCIPAL JSON` | a command or an atomic batch; the principal `-` is none |
//! | `skip N` | takes N revisions, so that later hold ids still fit |
//! | `restore` | starts an epoch after the entry |

use quorate_ledger::command::Action;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_codec::{batch, command, idempotency};
use quorate_ledger::access::Identity;
use quorate_ledger::{Command, LogTime, Request, RequestId};
use quorate_proto::storage::v1::request::Command as Logged;
use quorate_proto::v1;

use super::{Coverage, Ledger};

#[derive(Default)]
pub struct Entry {
    pub now: LogTime,
    pub requests: Vec<Request>,
    pub is_previewed: bool,
    pub is_restored: bool,
}

impl Entry {
    fn lines(&self) -> Vec<String> {
        let line = |request: &Request| {
            let principal = Some(Identity::of(&request.actor).1.principal).filter(|name| !name.is_empty());
            let json = match batch::encode_request(request).command.expect("a command") {
                Logged::One(one) => serde_json::to_string(&one),
                Logged::Batch(batch) => serde_json::to_string(&batch),
            };
            format!("{} {}", principal.unwrap_or("-"), json.expect("JSON"))
        };
        let restore = self.is_restored.then(|| "restore".to_owned());
        [format!("at {}", self.now)]
            .into_iter()
            .chain(self.requests.iter().map(line))
            .chain(restore)
            .collect()
    }

    fn push(&mut self, number: usize, principal: &str, command: Command) {
        let id = RequestId::made_at(self.now, (number * 10_000 + self.requests.len()) as u128);
        let actor = Identity::named(principal.trim_start_matches('-')).sign("");
        self.requests.push(batch::Prepared::new(id, actor, "".into(), command).request);
    }
}

fn parse(json: &str) -> Command {
    let command = match serde_json::from_str::<v1::BatchRequest>(json) {
        Ok(batch) if batch.atomic => {
            command::decode_batch(batch.commands).and_then(|all| idempotency::keyed(&batch.key, all))
        }
        _ => {
            command::decode(serde_json::from_str::<v1::BatchCommand>(json).expect(json).command.expect(json))
        }
    };
    command.expect(json)
}

/// Panics if a law is broken.
pub fn replay<'a>(lines: impl Iterator<Item = &'a str>) -> Coverage {
    let mut entries = vec![Entry::default()];
    for (number, line) in lines.enumerate() {
        let entry = entries.last_mut().expect("an entry");
        match line.split_once(' ').unwrap_or((line, "")) {
            ("at", time) => {
                entries.push(Entry {
                    now: time.parse().expect(line),
                    is_previewed: true,
                    ..Entry::default()
                });
            }
            ("restore", _) => entry.is_restored = true,
            ("skip", count) => (0..count.parse().expect(line))
                .for_each(|_: usize| entry.push(number, "-", Action::CompactEvents(u64::MAX).into())),
            (principal, json) => entry.push(number, principal, parse(json)),
        }
    }
    let (mut ledger, mut coverage) = (Ledger::new(true), Coverage::default());
    entries[1..].iter().for_each(|entry| drop(ledger.apply(entry, &mut coverage)));
    ledger.finish();
    coverage
}

/// A short script that still fails. It silences the panics of the whole process.
pub fn shrink(entries: &[Entry]) -> String {
    let fails = |lines: &[String]| {
        catch_unwind(AssertUnwindSafe(|| replay(lines.iter().map(String::as_str)))).is_err()
    };
    let mut lines: Vec<_> = entries.iter().flat_map(Entry::lines).collect();
    assert!(fails(&lines), "the script of the run passes");
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    for width in [64, 16, 4, 1, 1, 1] {
        for start in (1..lines.len()).step_by(width).rev() {
            let range = start..lines.len().min(start + width);
            let skipped = lines[range.clone()].iter().map(|it| if it.ends_with('}') { "skip 1" } else { it });
            let skipped: Vec<_> = skipped.map(str::to_owned).collect();
            let shorter =
                [&[][..], &skipped].map(|part| [&lines[..start], part, &lines[range.end..]].concat());
            lines = shorter.into_iter().find(|it| *it != lines && fails(it)).unwrap_or(lines);
        }
    }
    std::panic::set_hook(hook);
    let join = |run: &[String]| {
        if run[0] == "skip 1" { format!("skip {}\n", run.len()) } else { run.join("\n") + "\n" }
    };
    lines.chunk_by(|a, b| a == b).map(join).collect()
}
