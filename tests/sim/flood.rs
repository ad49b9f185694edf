//! Counted denials, exactly. Under faults a retry counts again and a restart loses counts, so the auditor sends these
//! when nothing goes wrong any more, straight to the leader.

use std::time::Duration;

use quorate::client::v1::{BatchCommand, BatchRequest};
use quorate::client::{Client, ClientOptions};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::{Instant, sleep};

use crate::check::Verdict;
use crate::fair::{CLOSED, PASSES, consume};
use crate::net::channels;
use crate::zoo::now_ms;

const DENIALS: u64 = 7;

/// The leader records its counts every ten seconds.
const PATIENCE: Duration = Duration::from_secs(12);
const PAUSE: Duration = Duration::from_millis(150);

/// Denials that the leader has yet to record.
pub struct Flood {
    client: Client,
    deadline: Instant,
}

impl Flood {
    pub async fn send(seed: u64, leader: usize) -> Result<Self, String> {
        let options = ClientOptions {
            timeout: PATIENCE,
            try_timeout: PATIENCE,
            seed: Some(seed),
            ..Default::default()
        };
        let client = Client::from_channels(channels(&[leader]), options).expect("the options are right");
        let random = SmallRng::seed_from_u64(seed).random();
        let id = uuid::Builder::from_unix_timestamp_millis(now_ms(), &random).into_uuid();
        let commands =
            (0..DENIALS).map(|tag| BatchCommand { tag, command: Some(consume(CLOSED, PASSES, 1)) });
        let message = BatchRequest { commands: commands.collect(), ..Default::default() };
        let results = client.batch(id, message).await.map_err(|error| error.to_string())?.results;
        if results.iter().any(|result| result.code != tonic::Code::ResourceExhausted as i32) {
            return Err(format!("a limit of 0 did not deny all: {results:?}"));
        }
        Ok(Self { client, deadline: Instant::now() + PATIENCE })
    }

    /// Waits until they are recorded. So is then every count that the leader had before, and it can be idle.
    pub async fn check_counted(self) -> Verdict {
        loop {
            let answer = self.client.get_quota(CLOSED, PASSES).await.map_err(|error| error.to_string())?;
            let counted = answer.quota.unwrap_or_default().denials_counted;
            if counted == DENIALS {
                return Ok(());
            }
            if Instant::now() > self.deadline {
                return Err(format!("{counted} of {DENIALS} denials were counted"));
            }
            sleep(PAUSE).await;
        }
    }
}
