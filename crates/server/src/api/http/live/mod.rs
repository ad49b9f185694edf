//! Live updates over a WebSocket, or as server-sent events.
//!
//! | file | subject |
//! |---|---|
//! | `feed` | the messages of one reader: resuming, coalescing, bookmarks |
//! | `messages` | the messages of one event |
//! | `alerts` | cost alerts |
//!
//! Messages are made when the connection has room for them, so a slow reader only falls behind in its own watch.

mod alerts;
mod feed;
mod messages;

use std::convert::Infallible;

use axum::body::Body;
use axum::extract::FromRequestParts as _;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::http::header;
use axum::response::IntoResponse as _;
use futures_util::{SinkExt as _, StreamExt as _};
use quorate_base::reason;
use quorate_ledger::Malformed;
use quorate_proto::rest::v1 as rest;

use self::feed::{Update, Updates};
use super::Problem;
use super::call::{Answer, Call};

/// A reader has nothing to say but pings.
const MAX_INCOMING_BYTES: usize = 1 << 10;

pub(super) async fn serve(mut call: Call) -> Answer {
    let mut request: rest::LiveRequest = call.request();
    // An EventSource reconnects with its first URL, and says here how far it has come.
    if let Some(last) = call.head.headers.get("last-event-id").filter(|last| !last.is_empty()) {
        (request.cursor, request.from_revision) = (last.to_str().unwrap_or("?").to_owned(), 0);
    }
    let updates = feed::open(call.service().clone(), &call.caller, request).await?;
    let is_upgrade = call
        .head
        .headers
        .get(header::UPGRADE)
        .is_some_and(|to| to.as_bytes().eq_ignore_ascii_case(b"websocket"));
    if !is_upgrade {
        // The second keeps nginx from buffering.
        let headers = [("content-type", "text/event-stream"), ("x-accel-buffering", "no")];
        let frames = updates.map(|update| Ok::<_, Infallible>(server_sent(update.map_err(Problem::from))));
        return Ok((headers, Body::from_stream(frames)).into_response());
    }
    let upgrade = WebSocketUpgrade::from_request_parts(&mut call.head, &()).await;
    let upgrade = upgrade
        .map_err(|rejection| Malformed::new("Upgrade", format!("is not valid: {}", rejection.body_text())))?;
    let upgrade = upgrade
        .protocols([super::sign_in::SUBPROTOCOL])
        .read_buffer_size(MAX_INCOMING_BYTES)
        .max_message_size(MAX_INCOMING_BYTES)
        .max_frame_size(MAX_INCOMING_BYTES);
    Ok(upgrade.on_upgrade(async |socket| {
        if let Err(error) = send_all(socket, updates).await {
            tracing::debug!(%error, "a WebSocket ended");
        }
    }))
}

/// Messages have no event name, so that `onmessage` gets them all.
fn server_sent(update: Result<Update, Problem>) -> String {
    match update {
        Ok(Update::Messages(messages)) => {
            messages.iter().map(|(cursor, json)| format!("id: {cursor}\ndata: {json}\n\n")).collect()
        }
        Ok(Update::Position(cursor)) => format!("id: {cursor}\n\n"),
        Err(problem) => format!("event: problem\ndata: {}\n\n", problem.into_json()),
    }
}

async fn send_all(mut socket: WebSocket, mut updates: Updates) -> Result<(), axum::Error> {
    loop {
        let update = tokio::select! {
            update = updates.next() => update,
            // Reading answers pings and the closing handshake.
            incoming = socket.recv() => match incoming.transpose()? {
                Some(_) => continue,
                None => return Ok(()),
            },
        };
        match update {
            Some(Ok(Update::Messages(messages))) => {
                for (_, json) in messages {
                    socket.feed(Message::text(json)).await?;
                }
                socket.flush().await?;
            }
            Some(Ok(Update::Position(_))) => socket.send(Message::Ping(Default::default())).await?,
            Some(Err(failure)) => {
                let problem = Problem::from(failure);
                let is_refused = matches!(
                    problem.reason(),
                    reason::UNAUTHENTICATED | reason::PERMISSION_DENIED | reason::UNKNOWN_SCOPE
                );
                let code = if is_refused { close_code::POLICY } else { close_code::AGAIN };
                return socket
                    .send(Message::Close(Some(CloseFrame { code, reason: problem.reason().into() })))
                    .await;
            }
            None => return Ok(()),
        }
    }
}
