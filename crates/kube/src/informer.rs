//! Keeps the cache of one kind current: lists, watches from there, and lists again when events were missed.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::cache::{Cache, View};
use super::object::Kind;
use super::{Error, Kube, RETRY, api};

/// A watch that fails so often in a row starts again with a list.
const MAX_FAILURES: u32 = 3;

#[derive(Deserialize)]
struct Event {
    #[serde(rename = "type")]
    change: String,
    object: Box<RawValue>,
}

pub(super) async fn run(kube: Arc<Kube>, kind: Kind) {
    let (mut version, mut failures) = (None, 0);
    loop {
        let start = Instant::now();
        match Box::pin(follow(&kube, kind, &mut version)).await {
            Ok(()) => failures = 0,
            Err(error) => {
                kube.report(&format!("watch {}", kind.plural()), &error);
                failures += 1;
            }
        }
        if failures == MAX_FAILURES {
            (version, failures) = (None, 0);
        }
        tokio::time::sleep_until(start + RETRY).await;
    }
}

/// One watch. `version` is where the next resumes, or `None` if it has to list.
async fn follow(kube: &Kube, kind: Kind, version: &mut Option<String>) -> Result<(), Error> {
    let from = match version.take() {
        Some(from) => from,
        None => list(kube, kind).await?,
    };
    let Some(mut response) = kube.api.watch(kind, version.insert(from)).await? else {
        *version = None;
        return Ok(());
    };
    let mut buffer = Vec::new();
    while api::read_more(&mut response, &mut buffer).await? {
        let complete = buffer.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        for line in buffer[..complete].split_inclusive(|byte| *byte == b'\n') {
            *version = apply(&kube.cache, kind, line)?;
            if version.is_none() {
                return Ok(());
            }
        }
        buffer.drain(..complete);
    }
    Ok(())
}

/// Returns the version of the list.
async fn list(kube: &Kube, kind: Kind) -> Result<String, Error> {
    let (mut view, mut token) = (View::default(), String::new());
    loop {
        let page = kube.api.list(kind, &token).await?;
        for object in page.items.iter().flatten() {
            view.update(kind, object, false);
        }
        token = page.metadata.next_page;
        if token.is_empty() {
            kube.cache.replace(kind, view);
            return Ok(page.metadata.resource_version);
        }
    }
}

/// Returns the version after an event, or `None` if it says that events were missed.
pub(super) fn apply(cache: &Cache, kind: Kind, line: &[u8]) -> Result<Option<String>, Error> {
    let Event { change, object } = serde_json::from_slice(line)
        .map_err(|error| Error::Api(format!("an event cannot be read: {error}")))?;
    if change == "ERROR" {
        let is_gone = serde_json::from_slice::<Value>(object.get().as_bytes())
            .is_ok_and(|status| status["code"] == 410);
        return if is_gone { Ok(None) } else { Err(Error::Api(format!("{:.500}", object.get()))) };
    }
    let object = api::parse(object.get().as_bytes())?;
    if change != "BOOKMARK" {
        cache.observe(kind, &object, change == "DELETED");
    }
    Ok(Some(object.metadata.resource_version))
}
