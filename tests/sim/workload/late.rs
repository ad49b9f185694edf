//! S3, long after the answer: some commands are sent once more when others and perhaps a fault lie between,
//! to another node than the one that was asked first. What was decided stays decided.
//!
//! Such a repeat is no operation of the history: its answer is judged here, and that nothing came of it by
//! `check/once`. Nodes remember for an hour what they have decided, and no run takes that long.

use std::time::Duration;

use quorate::client::{Client, ClientOptions};
use rand::RngExt as _;
use uuid::Uuid;

use super::request::Answer;
use super::{Asked, User, now, request};
use crate::cluster::{HOSTS, member};
use crate::net::channels;
use crate::trace;

/// One of so many commands is sent once more.
const ONE_OF: u32 = 10;

/// How long after its answer, in milliseconds.
const LATER_MS: std::ops::Range<u64> = 500..20_000;

/// How long its client waits for the answer. None says nothing: the first one is known.
const PATIENCE: Duration = Duration::from_millis(300);

/// An answered command that is to be sent once more.
pub struct Late {
    due: Duration,
    request_id: Uuid,
    asked: Asked,
    answer: Answer,
    /// The address of the node that its client asked first.
    first: String,
}

impl User {
    /// Chooses whether a command is sent once more.
    pub(super) fn choose_for_later(&mut self, request_id: Uuid, asked: Asked, answer: &Answer) {
        if !self.random.random_ratio(1, ONE_OF) {
            return;
        }
        let due = now() + Duration::from_millis(self.random.random_range(LATER_MS));
        let (answer, first) = (answer.clone(), self.client.endpoint().to_owned());
        self.late.push(Late { due, request_id, asked, answer, first });
    }

    /// Sends one of those that are due once more, if there is any.
    pub(super) async fn repeat_late(&mut self) {
        self.turn_to_members();
        let Some(position) = self.late.iter().position(|late| late.due <= now()) else {
            return;
        };
        let Late { request_id, asked, answer, first, .. } = self.late.swap_remove(position);
        let is_another = |node: &usize| member(*node).client_address != first;
        let others: Vec<usize> = self.nodes.iter().copied().filter(is_another).collect();
        let node = others[self.random.random_range(0..others.len())];
        let name = self.name;
        trace::line(format_args!("{name} asks {} once more: {asked:?} {request_id}", HOSTS[node]));
        let told = request::send(&self.client_of(node), request_id, &asked).await;
        let Some(again) = self.told(&asked, request_id, told) else {
            return;
        };
        trace::line(format_args!("{name} is told once more: {:?} {request_id}", again.told));
        let (first, last) = (answer.decided(), again.decided());
        assert_eq!(first, last, "violates S3: {name}: {asked:?} {request_id} has another answer now");
        assert!(
            again.replayed,
            "violates S3: {name}: {asked:?} {request_id} was answered, and decided only now"
        );
    }

    /// A client that asks one node only, and not for long.
    fn client_of(&self, node: usize) -> Client {
        let options = ClientOptions {
            actor: Some(self.name.to_owned()),
            timeout: PATIENCE,
            try_timeout: PATIENCE,
            seed: Some(0),
            ..ClientOptions::default()
        };
        Client::from_channels(channels(&[node]), options).expect("the options are right")
    }
}
