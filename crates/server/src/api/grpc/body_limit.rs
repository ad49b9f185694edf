//! Messages of which only a part has come. A node has to keep it until the rest is there, and one client may have
//! thousands of calls under way: so all of them together have a bound, and what is over it is refused.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::Frame;
use quorate_node::{Error, ErrorKind};
use tokio::time::{Sleep, sleep};
use tonic::Status;
use tonic::body::Body;

use super::load_shed::Admission;
use crate::service::Failure;

/// How many bytes all such messages may take together. Some of the largest that can be allowed fit in.
const MOST_BYTES: usize = 256 << 20;

/// So many bytes more of a message, or its end, must come in so long a time.
const STEP: usize = 64 << 10;
const PATIENCE: Duration = Duration::from_secs(10);

/// What stands before a message: whether it is compressed, 1 byte, and its length, 4 bytes.
const HEADER: usize = 5;

/// What all unfinished messages share.
pub(super) struct BodyBudget {
    /// How many bytes they take.
    taken: Arc<AtomicUsize>,
    most: usize,
}

impl Default for BodyBudget {
    fn default() -> Self {
        Self { taken: Arc::default(), most: MOST_BYTES }
    }
}

impl BodyBudget {
    /// The same messages, of which no more is kept than there is room for. Those of a call for which there is no time
    /// by then are not read.
    pub(super) fn bound(&self, parts: Body, admission: Option<Admission>) -> Bounded {
        let kept = Kept { bytes: 0, all: Arc::clone(&self.taken), most: self.most };
        Bounded { parts, messages: Messages::default(), kept, admission, step: None, has_ended: false }
    }
}

/// What comes of one call.
pub(super) struct Bounded {
    parts: Body,
    messages: Messages,
    kept: Kept,
    admission: Option<Admission>,
    /// How much has come since somebody waits for more, and how long he still does.
    step: Option<(usize, Pin<Box<Sleep>>)>,
    has_ended: bool,
}

impl http_body::Body for Bounded {
    type Data = Bytes;
    type Error = Status;

    /// The next part, if there is room for it.
    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let call = &mut *self;
        // Who reads a stream of messages may ask again after its end.
        if call.has_ended {
            return Poll::Ready(None);
        }
        let mut next = Pin::new(&mut call.parts).poll_frame(cx);
        // What a client says behind its messages would count as if it stood before them.
        while matches!(&next, Poll::Ready(Some(Ok(part))) if !part.is_data()) {
            next = Pin::new(&mut call.parts).poll_frame(cx);
        }
        if next.is_pending() {
            call.admission.iter_mut().for_each(Admission::comes_in_parts);
        }
        let part = match next {
            Poll::Ready(part) => part,
            Poll::Pending if call.kept.bytes == 0 => return Poll::Pending,
            // Others want the room.
            Poll::Pending => {
                let (_, patience) = call.step.get_or_insert_with(|| (0, Box::pin(sleep(PATIENCE))));
                ready!(patience.as_mut().poll(cx));
                let problem = format!("less than {} kB more of a message came in {PATIENCE:?}", STEP >> 10);
                Some(Err(Failure::from(Error::new(ErrorKind::Unavailable, problem)).into()))
            }
        };
        let part = part.map(|part| {
            let part = part?;
            if let Some(bytes) = part.data_ref() {
                let ended = call.messages.ended;
                call.kept.become_so_much(call.messages.unfinished_after(bytes))?;
                call.step.iter_mut().for_each(|(come, _)| *come += bytes.len());
                if call.messages.ended > 0 {
                    call.admission.take().map_or(Ok(()), |admission| admission.check())?;
                }
                // If the time is up and something has come nevertheless, it was not asked for sooner.
                call.step.take_if(|(come, patience)| {
                    *come >= STEP || call.messages.ended > ended || patience.is_elapsed()
                });
            }
            Ok(part)
        });
        call.has_ended = !matches!(part, Some(Ok(_)));
        Poll::Ready(part)
    }
}

/// Where the messages of one call end.
#[derive(Default)]
struct Messages {
    /// A header, and how many bytes of it have come.
    header: [u8; HEADER],
    of_header: usize,
    /// What has come of a message behind it, and what has not.
    come: usize,
    missing: usize,
    /// How many have come to their end.
    ended: u64,
}

impl Messages {
    /// How many bytes there are of a message that has not come to its end, when these have come too.
    fn unfinished_after(&mut self, mut bytes: &[u8]) -> usize {
        while !bytes.is_empty() {
            if self.missing == 0 {
                self.come = 0;
                let (part, rest) = bytes.split_at(bytes.len().min(HEADER - self.of_header));
                self.header[self.of_header..][..part.len()].copy_from_slice(part);
                self.of_header += part.len();
                bytes = rest;
                if self.of_header == HEADER {
                    let [_, length @ ..] = self.header;
                    self.missing = u32::from_be_bytes(length) as usize;
                    self.of_header = 0;
                    self.ended += u64::from(self.missing == 0);
                }
            } else {
                let part = bytes.len().min(self.missing);
                self.come += part;
                self.missing -= part;
                self.ended += u64::from(self.missing == 0);
                bytes = &bytes[part..];
            }
        }
        if self.missing == 0 { 0 } else { self.come }
    }
}

/// What a node keeps of the unfinished message of one call.
struct Kept {
    bytes: usize,
    /// … and of those of all calls.
    all: Arc<AtomicUsize>,
    most: usize,
}

impl Kept {
    fn become_so_much(&mut self, bytes: usize) -> Result<(), Status> {
        if bytes <= self.bytes {
            self.all.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
            self.bytes = bytes;
            return Ok(());
        }
        let more = bytes - self.bytes;
        let all = self.all.fetch_add(more, Ordering::Relaxed) + more;
        self.bytes = bytes;
        if all <= self.most {
            return Ok(());
        }
        let problem = format!(
            "messages that have come in part take {} MB; this node is overloaded: send fewer large ones at once, \
             or try again later",
            all >> 20
        );
        Err(Failure::from(Error::new(ErrorKind::Overloaded, problem)).into())
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::future::poll_fn;

    use futures_util::{Stream, StreamExt as _, stream};
    use http_body::Body as _;
    use http_body_util::StreamBody;
    use tonic::codegen::http::{HeaderName, HeaderValue, Request};
    use tonic::service::AxumBody;
    use tower::Service as _;

    use super::*;

    fn message(length: u8) -> Vec<u8> {
        [&[0, 0, 0, 0, length], vec![7; usize::from(length)].as_slice()].concat()
    }

    #[test]
    fn only_what_lacks_its_end_is_counted() {
        let all = [message(3), message(0), message(9)].concat();
        let mut messages = Messages::default();
        assert_eq!(messages.unfinished_after(&all), 0);
        assert_eq!(messages.unfinished_after(&all[..all.len() - 2]), 7);
        assert_eq!(messages.unfinished_after(&all[all.len() - 2..]), 0);
        // Wherever it is cut.
        let byte_by_byte = all.iter().map(|byte| messages.unfinished_after(&[*byte]));
        let expected = [0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 0];
        assert_eq!(byte_by_byte.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn all_calls_share_the_room_and_give_it_back() {
        let all = Arc::new(AtomicUsize::new(0));
        let kept = || Kept { bytes: 0, all: Arc::clone(&all), most: 10 };
        let (mut one, mut other) = (kept(), kept());
        one.become_so_much(6).expect("there is room");
        other.become_so_much(4).expect("there is room");
        let refused = other.become_so_much(5).expect_err("there is none");
        assert!(refused.message().contains("overloaded"), "{refused}");
        drop(other);
        one.become_so_much(10).expect("there is room again");
        one.become_so_much(0).expect("it has come to its end");
        assert_eq!(all.load(Ordering::Relaxed), 0);
    }

    /// A body of these parts, and the room for what is unfinished of it.
    fn bounded(
        most: usize,
        parts: impl Stream<Item = Result<Vec<u8>, Infallible>> + Send + 'static,
    ) -> Bounded {
        let parts = AxumBody::from_stream(parts);
        BodyBudget { taken: Arc::default(), most }.bound(Body::new(parts), None)
    }

    #[tokio::test]
    async fn a_body_may_be_asked_again_after_its_end() {
        let mut body = bounded(10, stream::iter([Ok(message(3))]));
        let mut next = async || poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await;
        let part = next().await.expect("a part").expect("there is room");
        assert_eq!(part.into_data().expect("it has data"), message(3));
        assert!(next().await.is_none() && next().await.is_none());
    }

    #[tokio::test]
    async fn what_stands_behind_the_messages_is_left_out() {
        let trailers =
            [(HeaderName::from_static("quorate-actor"), HeaderValue::from_static("somebody else"))];
        let frames = [Frame::data(Bytes::from(message(3))), Frame::trailers(trailers.into_iter().collect())];
        let parts = StreamBody::new(stream::iter(frames.map(Ok::<_, Status>)));
        let mut body = BodyBudget::default().bound(Body::new(parts), None);
        let mut next = async || poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await;
        assert!(next().await.expect("a part").expect("there is room").is_data());
        assert!(next().await.is_none());
    }

    /// What is said to a call of which a part of a message comes, and then hardly anything.
    async fn said(most: usize) -> Status {
        let (_, mut health) = tonic_health::server::health_reporter();
        let part = [&[0, 0, 0, 0, 100], [7; 20].as_slice()].concat();
        let trickle = stream::repeat(()).then(|()| async {
            sleep(PATIENCE * 2 / 3).await;
            Ok(vec![7])
        });
        let request = Request::post("/grpc.health.v1.Health/Check")
            .header("content-type", "application/grpc")
            .body(bounded(most, stream::iter([Ok(part)]).chain(trickle)))
            .expect("a request");
        let answer = health.call(request).await.expect("an answer");
        Status::from_header_map(answer.headers()).expect("it is refused")
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_is_refused_when_there_is_no_room_for_what_has_come_or_the_rest_does_not_come() {
        assert!(said(10).await.message().contains("overloaded"));
        assert!(said(25).await.message().contains("more of a message came"));
    }
}
