//! The verb that carries out many commands of a file.
//!
//! Knows how a result reads in one line. Knows nothing of what the commands mean.

use std::fmt::Write as _;
use std::path::PathBuf;

use clap::Args;
use prost::Message as _;
use quorate_base::reason;
use quorate_client::v1::batch_result::Result as Answer;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, code_name, number_commands, v1};
use quorate_describe as describe;
use tonic::Code;
use uuid::Uuid;

use crate::call::claim::Claim;
use crate::call::context::Context;
use crate::call::failure::{Failure, rejected_code, worst};
use crate::call::preview::changes;
use crate::plan::document;
use crate::plan::document::Commands;
use crate::render::charge::{charged, returned};
use crate::render::hold::warnings;
use crate::render::output::{name_warnings, notes, one_line, replayed};
use crate::verbs::capacity::reserve::granted;

/// How many commands of an independent batch are sent at once.
const CHUNK: usize = 1_000;

/// How many bytes they may take together; servers take 4 MiB unless they are told otherwise.
const CHUNK_BYTES: usize = 1 << 20;

/// … and of one that it did not try, which it may take later.
const UNTRIED: [&str; 4] =
    [reason::OVERLOADED, reason::NOT_TRIED, reason::DISK_NEARLY_FULL, reason::KEY_TABLE_FULL];

const HELP: &str = "\
Each line of the file is one command as JSON, as in the message BatchCommand of
proto/quorate/v1/command.proto. Indented objects, a JSON array and a YAML list are read too:

  {\"reserve\": {\"lines\": [{\"scope\": \"acme/ml\", \"resource\": \"vcpus\", \"amount\": 16}]}}
  {\"release\": {\"hold_id\": 17}}
  {\"set_quota\": {\"scope\": \"acme\", \"resource\": \"vcpus\", \"policy\": {\"limit\": 64}}}

Each command is decided on its own, in the order of the file, under its own request id: one in the
file, or one made from --request-id and its position. With --atomic all take effect or none, under
the one request id: a line must not have its own. A command takes at most 4 MiB, and so do all of an
atomic batch together. Repeating a batch under its request id, with the same file, does nothing twice.
A node that is overloaded for too long, or whose disk is nearly full, leaves commands untried: then
nothing more is sent, and if some were decided, what is printed says how to have the rest done.

A command may have an idempotency \"key\". With --key K, K is bound to the file, and those without
one get K#0, K#1, … by their position; with --atomic, K is the key of the whole batch, and a line
must not have its own.

One result is shown for each command, in order. The exit code is that of the worst: 1 before 2
before 4 before 3.";

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct BatchArgs {
    /// The commands, one JSON object per line; '-' is standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// All commands take effect or none; at most 8192
    #[arg(long)]
    atomic: bool,
    #[command(flatten)]
    preview: WholePreview,
}

/// Only of a batch as a whole: each command on its own would find what those before it left.
#[derive(Debug, Default, Clone, Copy, Args)]
struct WholePreview {
    /// Say what would be done, or why it would be refused, and change nothing
    #[arg(long, requires = "atomic")]
    preview: bool,
}

impl WholePreview {
    /// Says that nothing was done, and what would be: scripts find it in each result.
    fn note(self, context: &mut Context<'_>, response: &v1::BatchResponse) -> Result<(), Failure> {
        if self.preview && !context.output.is_json() {
            let changes = changes(&response.would_write, response.would_write_omitted);
            let revision = response.revision;
            let text = match changes.as_str() {
                "" => format!("nothing was changed, and nothing would be; at revision {revision}"),
                _ => format!("nothing was changed; at revision {revision} this would be done:\n{changes}"),
            };
            context.output.line(text.trim_end())?;
        }
        Ok(())
    }
}

impl BatchArgs {
    pub(crate) fn has_request_id(&self) -> bool {
        !self.preview.preview
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let file = document::name_of(&self.file);
        let named = |problem| Failure::Usage(format!("{file}, {problem}"));
        let Commands { mut commands, numbers } = Commands::read(&self.file)?;
        let located = |error: ClientError| {
            Failure::from(error)
                .located(|rejection| Some(format!("{file}, line {}", line_of(rejection, &numbers)?)))
        };
        let mut shown = Shown::default();
        if self.atomic {
            let message = v1::BatchRequest {
                atomic: true,
                commands: commands.clone(),
                validate_only: self.preview.preview,
                ..Default::default()
            };
            let response = context.send(message, Client::batch).await.map_err(located)?;
            show(context, 0, &commands, &response.results, &mut shown)?;
            note_malformed(context, &file, &numbers, &response.results);
            self.preview.note(context, &response)?;
        } else {
            // Numbered over all chunks, so that a repeat of the file is a repeat of each command.
            let request_id = context.settle_request_id().await?;
            let claim = context.key.as_deref().map(|key| claim(key, &commands));
            number_commands(request_id, 0, &mut commands);
            if let Some(key) = &context.key {
                add_keys(key, &mut commands)?;
            }
            if let Some(claim) = claim {
                claim.make(&context.client).await?;
            }
            let (mut sent, mut most) = (0, CHUNK);
            while sent < commands.len() {
                let chunk = &commands[sent..sent + chunk(&commands[sent..], most)];
                let message = v1::BatchRequest { commands: chunk.to_vec(), ..Default::default() };
                match context.client.batch(context.request_id, message).await {
                    Ok(response) => {
                        show(context, sent, chunk, &response.results, &mut shown)?;
                        note_malformed(context, &file, &numbers[sent..], &response.results);
                        sent += chunk.len();
                        // What comes later may be decided by what is not known yet, or not done.
                        if shown.unknown > 0 || shown.untried > 0 {
                            shown.not_sent = commands.len() - sent;
                            break;
                        }
                    }
                    // The server takes less than others do: it has read nothing of it.
                    Err(error) if is_too_large(&error) && chunk.len() > 1 => most = chunk.len() / 2,
                    Err(error) if is_too_large(&error) => {
                        let id = context.request_id;
                        let problem = format!(
                            "line {}: {error}; the {sent} commands before it were decided as shown, under \
                             the request id {id}: give it again with the mended file",
                            numbers[sent]
                        );
                        return Err(named(problem));
                    }
                    Err(error @ ClientError::Unavailable { .. }) if sent > 0 => {
                        let problem = format!("{error}; the first {sent} commands were decided as shown");
                        return Err(Failure::Untried { request_id: context.request_id, problem });
                    }
                    Err(error) if sent > 0 => {
                        let last = format!("{error}; the first {sent} commands were decided as shown");
                        let request_id = Some(context.request_id);
                        return Err(ClientError::Unknown { request_id, last }.into());
                    }
                    Err(error) => return Err(located(error)),
                }
            }
        }
        shown.verdict(context.request_id)
    }
}

/// Binds the key to the whole file: with a line more, the others would have new positions and take effect again.
fn claim(key: &str, commands: &[v1::BatchCommand]) -> Claim {
    let encoded: Vec<u8> =
        commands.iter().flat_map(v1::BatchCommand::encode_length_delimited_to_vec).collect();
    Claim::new(key, &[b"batch", &encoded])
}

/// Gives each command that has no key the one of its position.
fn add_keys(key: &str, commands: &mut [v1::BatchCommand]) -> Result<(), Failure> {
    for (position, command) in commands.iter_mut().enumerate() {
        if let Some(own) = command.command.as_mut().and_then(|it| it.key_mut()).filter(|own| own.is_empty()) {
            *own = crate::call::claim::of_part(key, position)?;
        }
    }
    Ok(())
}

/// Whether a server says that it does not take messages as large.
fn is_too_large(error: &ClientError) -> bool {
    let ClientError::Rejected { rejection: Some(rejection), .. } = error else { return false };
    matches!(&rejection.reason, Some(Reason::Malformed(malformed)) if malformed.field == "message")
}

/// How many of these commands are sent next: at least one.
fn chunk(commands: &[v1::BatchCommand], most: usize) -> usize {
    let mut bytes = 0;
    let fitting = commands.iter().take(most).take_while(|command| {
        bytes += command.encoded_len();
        bytes <= CHUNK_BYTES
    });
    fitting.count().max(1)
}

/// What became of the commands that were shown.
#[derive(Default)]
struct Shown {
    codes: Vec<u8>,
    unknown: usize,
    /// How many the node did not try.
    untried: usize,
    /// How many were not sent, since those before them were not all decided.
    not_sent: usize,
}

impl Shown {
    fn add(&mut self, result: &v1::BatchResult) {
        self.codes.push(exit_code(result));
        self.unknown += usize::from(is_unknown(result));
        self.untried += usize::from(UNTRIED.contains(&result.reason.as_str()));
    }

    fn verdict(self, request_id: Uuid) -> Result<(), Failure> {
        let told = |count: usize| {
            let mut told = format!("{count} of {} commands", self.codes.len());
            if self.not_sent > 0 {
                let _ = write!(told, "; {} more were not sent", self.not_sent);
            }
            told
        };
        if self.unknown > 0 {
            let last = told(self.unknown);
            return Err(ClientError::Unknown { request_id: Some(request_id), last }.into());
        }
        if self.untried > 0 {
            let problem = format!("the node did not try {}", told(self.untried));
            return Err(Failure::Untried { request_id, problem });
        }
        match worst(self.codes) {
            0 => Ok(()),
            code => Err(Failure::Answered(code)),
        }
    }
}

/// The line of the command that a refusal of a whole batch is about.
fn line_of(rejection: &v1::Rejection, numbers: &[u32]) -> Option<u32> {
    let index = match rejection.reason.as_ref()? {
        Reason::Malformed(malformed) => {
            malformed.field.strip_prefix("commands[")?.split(']').next()?.parse().ok()?
        }
        Reason::PartFailed(part) => part.index as usize,
        _ => return None,
    };
    numbers.get(index).copied()
}

/// Names on standard error the line of each command that the server found malformed.
fn note_malformed(context: &Context<'_>, file: &str, numbers: &[u32], results: &[v1::BatchResult]) {
    for (line, result) in numbers.iter().zip(results) {
        if result.code == Code::InvalidArgument as i32 {
            context.output.note(&one_line(&format!("{file}, line {line}: {}", result.message)));
        }
    }
}

fn show(
    context: &mut Context<'_>,
    first: usize,
    commands: &[v1::BatchCommand],
    results: &[v1::BatchResult],
    shown: &mut Shown,
) -> Result<(), Failure> {
    let now_ms = context.now_ms();
    for (position, (command, result)) in commands.iter().zip(results).enumerate() {
        shown.add(result);
        context.output.show(result, |result| {
            format!("{:>6}  {}", first + position, one_line(&result_text(command, result, now_ms)))
        })?;
    }
    // Nobody may take silence for success.
    shown.unknown += commands.len().saturating_sub(results.len());
    Ok(())
}

fn exit_code(result: &v1::BatchResult) -> u8 {
    let rejection = match &result.result {
        Some(Answer::Rejection(rejection)) => Some(rejection.as_ref()),
        _ => None,
    };
    match Code::from_i32(result.code) {
        Code::Ok => 0,
        // Why it was not is said by another result.
        _ if result.reason == reason::NOT_APPLIED => 0,
        code => rejected_code(code, rejection),
    }
}

/// Whether nobody knows what became of it.
fn is_unknown(result: &v1::BatchResult) -> bool {
    let known = [Code::Ok as i32, Code::InvalidArgument as i32];
    result.reason.is_empty() && !known.contains(&result.code)
}

fn result_text(command: &v1::BatchCommand, result: &v1::BatchResult, now_ms: u64) -> String {
    match &result.result {
        Some(Answer::Rejection(rejection)) => {
            let reasons = describe::reasons_at(rejection, Some(now_ms));
            format!("{}: {}", describe::prefix(rejection).unwrap_or("rejected"), reasons.join(" | "))
        }
        Some(Answer::Reserve(response)) => {
            let reserve = match &command.command {
                Some(v1::batch_command::Command::Reserve(reserve)) => reserve.clone(),
                _ => v1::ReserveRequest::default(),
            };
            granted(response, &reserve, now_ms)
        }
        Some(Answer::Booking(booked)) => {
            format!(
                "booked: booking {} at revision {}{}{}",
                booked.booking_id,
                result.revision,
                replayed(result.replayed),
                notes(&booked.notes)
            )
        }
        _ if result.code == Code::Ok as i32 => {
            let (over, omitted) = match &result.result {
                Some(Answer::Commit(done)) => (&done.warnings[..], done.warnings_omitted),
                Some(Answer::Consume(done)) => (&done.warnings[..], done.warnings_omitted),
                Some(Answer::Resize(done)) => (&done.warnings[..], done.warnings_omitted),
                Some(Answer::Lease(done)) => (&done.warnings[..], done.warnings_omitted),
                _ => (&[][..], 0),
            };
            let details = match &result.result {
                Some(Answer::Lease(done)) if done.closed => charged(&done.charged, done.charge_id),
                Some(Answer::Lease(done)) => {
                    format!(
                        "\n  the lease has {} in all{}",
                        done.total,
                        charged(&done.charged, done.charge_id)
                    )
                }
                Some(Answer::Scope(done)) => name_warnings(&done.name_warnings) + &notes(&done.notes),
                Some(Answer::ApplyPlan(done)) => name_warnings(&done.name_warnings) + &notes(&done.notes),
                Some(Answer::Resource(done)) => name_warnings(&done.name_warnings),
                Some(Answer::Change(done)) => returned(done.returned.as_ref()) + &notes(&done.notes),
                Some(Answer::Commit(done)) => charged(&done.charged, done.charge_id) + &notes(&done.notes),
                Some(Answer::Consume(done)) => charged(&done.charged, done.charge_id) + &notes(&done.notes),
                Some(Answer::Credit(done)) => notes(&done.notes),
                Some(Answer::Template(done)) => notes(&done.notes),
                Some(Answer::Resize(done)) => {
                    returned(done.returned.as_ref()) + &charged("", done.charge_id) + &notes(&done.notes)
                }
                Some(Answer::Quota(done)) => notes(&done.notes),
                Some(Answer::ApplyTemplate(done)) => notes(&done.notes),
                _ => String::new(),
            };
            let (again, over) = (replayed(result.replayed), warnings(over, omitted));
            format!("done at revision {}{again}{details}{over}", result.revision)
        }
        _ if result.reason == reason::NOT_APPLIED => "not done, because another command failed".to_owned(),
        _ => {
            let code = code_name(Code::from_i32(result.code));
            let again =
                if result.reason.is_empty() { "; its outcome is unknown: repeat the batch" } else { "" };
            format!("{code}: {}{again}", result.message)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::document::COMMAND_BYTES;
    use crate::samples::denied;

    fn lines(text: &str) -> Result<Commands, String> {
        Commands::parse(text)
    }

    fn failed(code: Code, reason: &str) -> v1::BatchResult {
        v1::BatchResult { code: code as i32, reason: reason.into(), ..Default::default() }
    }

    #[test]
    fn each_line_is_a_command() {
        let text =
            "{\"release\": {\"hold_id\": 17}}\n\n{\"tag\": 9, \"renew\": {\"hold_id\": 3, \"ttl_ms\": 5}}\n";
        let Commands { commands, numbers } = lines(text).expect("two commands");
        assert_eq!(numbers, [1, 3]);
        assert_eq!(commands[1].tag, 9);
    }

    #[test]
    fn a_malformed_line_is_named() {
        for (text, problem) in [
            ("{\"release\": {}}\n{\"relase\": {}}", "line 2"),
            ("{\"release\": {}} {}", "line 1"),
            ("{\"tag\": 1}", "line 1: there is no command"),
            ("{}", "line 1: there is no command"),
            ("\n \n", "there are no commands"),
            ("[", "line 1"),
        ] {
            let said = lines(text).expect_err(text);
            assert!(said.contains(problem), "{text}: {said}");
        }
    }

    #[test]
    fn commands_are_sent_in_parts_of_bounded_number_and_bytes_and_one_that_is_too_large_is_named() {
        let reserve = |bytes: usize| format!("{{\"reserve\": {{\"job\": \"{}\"}}}}\n", "x".repeat(bytes));
        let count = |text: String, most| chunk(&lines(&text).expect("commands").commands, most);
        assert_eq!(count(reserve(10).repeat(2_000), CHUNK), CHUNK);
        assert_eq!(count(reserve(10).repeat(2_000), 3), 3);
        assert_eq!(count(reserve(CHUNK_BYTES / 4).repeat(9), CHUNK), 3);
        assert_eq!(count(reserve(CHUNK_BYTES * 2).repeat(2), CHUNK), 1);
        let said = lines(&format!("{}\n{}", reserve(10), reserve(COMMAND_BYTES))).expect_err("too large");
        assert!(said.starts_with("line 3: the command takes 4194"), "{said}");
    }

    #[test]
    fn a_result_is_one_line_with_its_exit_code() {
        let command = v1::BatchCommand::default();
        let done = v1::BatchResult { revision: 7, ..Default::default() };
        assert_eq!((result_text(&command, &done, 0).as_str(), exit_code(&done)), ("done at revision 7", 0));

        let mut refused = failed(Code::ResourceExhausted, "DENIED");
        refused.result = Some(Answer::Rejection(Box::new(denied())));
        assert!(result_text(&command, &refused, 0).starts_with("denied: acme/ml  memory_gb"));
        assert_eq!(exit_code(&refused), 3);

        let other = failed(Code::Aborted, reason::NOT_APPLIED);
        assert_eq!(
            (result_text(&command, &other, 0).as_str(), exit_code(&other)),
            ("not done, because another command failed", 0)
        );

        let unknown = failed(Code::Unavailable, "");
        assert!(result_text(&command, &unknown, 0).contains("unknown"));
        assert_eq!(exit_code(&unknown), 1);
    }

    #[test]
    fn a_result_shows_the_total_of_a_lease_and_its_warnings() {
        let report = v1::ReportLeaseResponse { total: "9".into(), warnings_omitted: 2, ..Default::default() };
        let done = v1::BatchResult { result: Some(Answer::Lease(report)), ..Default::default() };
        let text = result_text(&v1::BatchCommand::default(), &done, 0);
        assert!(text.ends_with("has 9 in all\n  and 2 more warnings"), "{text}");
    }

    #[test]
    fn a_result_that_nobody_knows_says_how_to_repeat_the_batch() {
        let request_id = quorate_client::new_request_id();
        let mut shown = Shown::default();
        shown.add(&v1::BatchResult::default());
        assert!(shown.verdict(request_id).is_ok());
        let mut shown = Shown::default();
        shown.add(&failed(Code::ResourceExhausted, "DENIED"));
        shown.add(&failed(Code::Unavailable, ""));
        let failure = shown.verdict(request_id).expect_err("one is unknown");
        assert_eq!(failure.exit_code(), 1);
        assert!(failure.explain(&[], 0).contains(&request_id.to_string()));
    }

    #[test]
    fn what_a_node_did_not_try_can_be_repeated_without_doing_the_rest_twice() {
        let request_id = quorate_client::new_request_id();
        for reason in UNTRIED {
            let mut shown = Shown::default();
            shown.add(&v1::BatchResult::default());
            shown.add(&failed(Code::ResourceExhausted, reason));
            shown.not_sent = 7;
            let failure = shown.verdict(request_id).expect_err("one was not tried");
            assert_eq!(failure.exit_code(), 1);
            let said = failure.explain(&["batch".to_owned()], 0);
            assert!(said.contains("did not try 1 of 2 commands; 7 more were not sent"), "{said}");
            assert!(said.contains(&format!("quorate --request-id {request_id} batch")), "{said}");
        }
    }
}
