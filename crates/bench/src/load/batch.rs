//! Many reservations per call.
//!
//! Their messages are made ahead, all but the request ids and the jobs, which are written into a copy
//! when it is sent: encoding as many commands as a cluster decides would take a good part of a processor
//! from it.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use quorate_client::v1::batch_command::Command;
use quorate_client::{ClientError, new_request_id, number_commands, numbered_request_id, v1};
use tokio::time::Instant;
use uuid::Uuid;

use super::Asker;
use crate::draw::{Draw, Random};
use crate::meter::{Outcome, Outcomes};
use crate::realistic::{JOB_LENGTH, Realistic};
use crate::tree::Tree;

/// How many commands are made ahead at least…
const COMMANDS_AHEAD: usize = 65_536;

/// … and for each leaf, up to some hundred megabytes: they come again and again, and a large tree would else be
/// measured by a small part of it. So many uniform picks reach 95 % of the leaves.
const AHEAD_PER_LEAF: usize = 3;
const BYTES_AHEAD: usize = 512 << 20;

/// How many characters an id is written with.
const ID_LENGTH: usize = 36;

/// An encoded batch, and where its request ids and jobs stand.
#[derive(Debug)]
pub(super) struct Template {
    bytes: Vec<u8>,
    ids: Vec<usize>,
    /// Empty when commands are repeated.
    jobs: Vec<usize>,
}

/// Batches of reservations at leaves as they are picked. Their amounts are final, their jobs are placeholders.
pub(super) fn templates(
    size: usize,
    tree: &Tree,
    draw: &Draw,
    seed: u64,
    mut realistic: Option<Realistic>,
) -> Arc<[Template]> {
    let mut random = Random::new(seed, u64::MAX);
    let mut reserve = || {
        let mut reservation = tree.reserve(draw.pick(&mut random));
        if let Some(realistic) = &mut realistic {
            reservation.lines[0].amount = realistic.amount().to_string();
            reservation.job = "?".repeat(JOB_LENGTH);
        }
        v1::BatchCommand { tag: 0, command: Some(Command::Reserve(reservation)) }
    };
    let most = BYTES_AHEAD / (reserve().encoded_len() + ID_LENGTH);
    let count = ((tree.leaves() * AHEAD_PER_LEAF).max(COMMANDS_AHEAD).min(most) / size).max(4);
    (0..count).map(|_| Template::new((0..size).map(|_| reserve()).collect())).collect()
}

impl Template {
    fn new(mut commands: Vec<v1::BatchCommand>) -> Self {
        let base = new_request_id();
        number_commands(base, 0, &mut commands);
        let mut template =
            Self { bytes: Vec::new(), ids: Vec::with_capacity(commands.len()), jobs: Vec::new() };
        for (position, command) in (0..).zip(commands) {
            let id = numbered_request_id(base, position).to_string();
            let start = template.bytes.len();
            // The parts of a repeated field, one after the other, are the whole of it.
            let part = v1::BatchRequest { commands: vec![command], ..Default::default() };
            part.encode(&mut template.bytes).expect("a vector takes everything");
            let offset_of = |text: &str| {
                let at =
                    template.bytes[start..].windows(text.len()).position(|bytes| bytes == text.as_bytes());
                start + at.expect("the text was encoded")
            };
            template.ids.push(offset_of(&id));
            if let Some(Command::Reserve(reservation)) = &part.commands[0].command
                && !reservation.job.is_empty()
            {
                template.jobs.push(offset_of(&reservation.job));
            }
        }
        template.bytes.shrink_to_fit();
        template
    }

    /// The message with other ids, which follow from `base`, and with new jobs.
    fn under(&self, base: Uuid, realistic: Option<&mut Realistic>) -> Bytes {
        let mut bytes = self.bytes.clone();
        for (position, at) in (0..).zip(&self.ids) {
            let id = &mut bytes[*at..*at + ID_LENGTH];
            numbered_request_id(base, position).hyphenated().encode_lower(id);
        }
        if let Some(realistic) = realistic {
            for at in &self.jobs {
                bytes[*at..*at + JOB_LENGTH].copy_from_slice(&realistic.job_bytes());
            }
        }
        bytes.into()
    }
}

impl Asker {
    pub(super) async fn batch(mut self, templates: Arc<[Template]>, first: usize) {
        for template in templates.iter().cycle().skip(first) {
            let Some(due) = self.course.next().await else { return };
            let base = new_request_id();
            let message = template.under(base, self.realistic.as_mut());
            let answer = self.client.batch_encoded(base, message).await;
            self.note_batch(due, template.ids.len(), &answer);
        }
    }

    pub(super) fn note_batch(
        &self,
        due: Instant,
        size: usize,
        answer: &Result<v1::BatchResponse, ClientError>,
    ) {
        let mut outcomes = Outcomes::default();
        match answer {
            Ok(response) => {
                for result in &response.results {
                    let outcome = Outcome::of_result(result);
                    if !matches!(outcome, Outcome::Done | Outcome::Partial | Outcome::Denied) {
                        self.meter.trouble(|| result.message.clone());
                    }
                    outcomes.count(outcome);
                }
                for _ in response.results.len()..size {
                    outcomes.count(Outcome::Unknown);
                }
            }
            Err(error) => {
                self.meter.trouble(|| error.to_string());
                (0..size).for_each(|_| outcomes.count(Outcome::of_error(error)));
            }
        }
        self.meter.note(due, outcomes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Shape, Skew};

    #[test]
    fn batches_reach_most_leaves_of_a_large_tree() {
        let leaves = 2 * COMMANDS_AHEAD;
        let tree = Tree::new(Shape { depth: 3, leaves }, 0, None);
        let mut reached = std::collections::BTreeSet::new();
        for template in &*templates(100, &tree, &Draw::new(Skew::Uniform, leaves), 1, None) {
            for command in v1::BatchRequest::decode(&template.bytes[..]).expect("a message").commands {
                let Some(Command::Reserve(mut reserve)) = command.command else { panic!("a reservation") };
                reached.insert(reserve.lines.remove(0).scope);
            }
        }
        assert!(reached.len() > leaves * 9 / 10, "{} of {leaves}", reached.len());
    }

    #[test]
    fn a_template_is_the_message_that_it_was_made_of_under_other_ids() {
        let tree = Tree::new(Shape { depth: 3, leaves: 50 }, 100, None);
        let draw = Draw::new(Skew::Uniform, 50);
        let template = &templates(20, &tree, &draw, 1, None)[0];
        let base = new_request_id();
        let message = v1::BatchRequest::decode(template.under(base, None)).expect("a message");
        assert_eq!(message.commands.len(), 20);
        for (position, command) in (0..).zip(message.commands) {
            let Some(Command::Reserve(reserve)) = command.command else { panic!("a reservation") };
            assert_eq!(reserve.request_id, numbered_request_id(base, position).to_string());
            assert!(reserve.lines[0].scope.starts_with(tree.root()) && reserve.labels.len() == 2);
        }
    }

    #[test]
    fn a_realistic_template_has_new_jobs_each_time_it_is_sent() {
        let tree = Tree::new(Shape { depth: 3, leaves: 50 }, 100, None);
        let template = &templates(20, &tree, &Draw::new(Skew::Uniform, 50), 1, Some(Realistic::new(1, 0)))[0];
        let (mut sender, mut expected) = (Realistic::new(1, 3), Realistic::new(1, 3));
        for _ in 0..2 {
            let bytes = template.under(new_request_id(), Some(&mut sender));
            for command in v1::BatchRequest::decode(bytes).expect("a message").commands {
                let Some(Command::Reserve(reserve)) = command.command else { panic!("a reservation") };
                assert_eq!((reserve.job, reserve.labels.len()), (expected.job(), 2));
            }
        }
    }
}
