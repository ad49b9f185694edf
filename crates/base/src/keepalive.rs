//! HTTP/2 keepalive that does not take a slow transfer for a dead peer.
//!
//! hyper closes a connection when a ping is unanswered, but a ping queues behind the data sent before it. So hyper only
//! sends the pings, and this stream judges them: any received byte restarts the timeout. A side that receives data and
//! has nothing to send emits *receipts*, empty frames of an unassigned type, which every implementation discards
//! (RFC 9113, section 5.5).

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// The timeout to give hyper, which cannot turn its own off.
pub const NO_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);

const PREFACE_BYTES: usize = 24;
const HEADER_BYTES: usize = 9;
const PING: u8 = 6;
const ACK: u8 = 1;

const RECEIPT: [u8; HEADER_BYTES] = [0, 0, 0, 0xF1, 0, 0, 0, 0, 0];

/// A receipt follows so many received bytes, and so long a time, without a write. Receipts thus cause no receipts.
const RECEIPT_BYTES: usize = 1 << 10;
const RECEIPT_INTERVAL: Duration = Duration::from_millis(100);

const MAX_PREFETCH_BYTES: usize = 1 << 20;

/// Follows the frame headers in one direction.
#[derive(Default)]
struct Frames {
    /// The bytes before the next header.
    skip: usize,
    header: [u8; HEADER_BYTES],
    filled: usize,
    pings: u64,
    pongs: u64,
}

impl Frames {
    fn scan(&mut self, mut bytes: &[u8]) {
        loop {
            let skipped = self.skip.min(bytes.len());
            (self.skip, bytes) = (self.skip - skipped, &bytes[skipped..]);
            let (part, rest) = bytes.split_at(bytes.len().min(HEADER_BYTES - self.filled));
            self.header[self.filled..][..part.len()].copy_from_slice(part);
            (self.filled, bytes) = (self.filled + part.len(), rest);
            if self.filled < HEADER_BYTES {
                return;
            }
            let [high, middle, low, kind, flags, ..] = self.header;
            (self.skip, self.filled) = (u32::from_be_bytes([0, high, middle, low]) as usize, 0);
            self.pings += u64::from(kind == PING && flags & ACK == 0);
            self.pongs += u64::from(kind == PING && flags & ACK != 0);
        }
    }
}

/// Fails once the peer has been silent for `interval + timeout`, and a ping or a blocked write has waited for `timeout`.
pub struct Keepalive<S> {
    stream: S,
    interval: Duration,
    timeout: Duration,
    timer: Pin<Box<Sleep>>,
    sent: Frames,
    received: Frames,
    read_at: Instant,
    written_at: Option<Instant>,
    pinged_at: Instant,
    blocked_at: Option<Instant>,
    /// Bytes read since the last write.
    unanswered: usize,
    /// The unwritten rest of a receipt.
    receipt: &'static [u8],
    /// hyper stops reading while its writes are blocked, which would hide the receipts.
    prefetched: Vec<u8>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Keepalive<S> {
    /// `interval` is that of hyper's pings.
    pub fn client(stream: S, interval: Duration, timeout: Duration) -> Self {
        Self {
            sent: Frames { skip: PREFACE_BYTES, ..Frames::default() },
            ..Self::new(stream, interval, timeout)
        }
    }

    pub fn server(stream: S, interval: Duration, timeout: Duration) -> Self {
        let received = Frames { skip: PREFACE_BYTES, ..Frames::default() };
        Self { received, ..Self::new(stream, interval, timeout) }
    }

    fn new(stream: S, interval: Duration, timeout: Duration) -> Self {
        Self {
            stream,
            interval,
            timeout,
            timer: Box::pin(sleep(interval + timeout)),
            sent: Frames::default(),
            received: Frames::default(),
            read_at: Instant::now(),
            written_at: None,
            pinged_at: Instant::now(),
            blocked_at: None,
            unanswered: 0,
            receipt: &[],
            prefetched: Vec::new(),
        }
    }

    /// Pending while the peer counts as alive. The timer moves only when it fires, so traffic does not touch it.
    fn poll_timeout<T>(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
        loop {
            ready!(self.timer.as_mut().poll(cx));
            let now = Instant::now();
            let pinged_at = (self.sent.pings > self.received.pongs).then_some(self.pinged_at);
            let waiting_since = pinged_at.or(self.blocked_at).unwrap_or(now);
            let deadline = waiting_since.max(self.read_at + self.interval) + self.timeout;
            if deadline <= now {
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "keep-alive timed out")));
            }
            self.timer.as_mut().reset(deadline);
        }
    }

    fn poll_stream(&mut self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<usize>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        let bytes = &buffer.filled()[before..];
        if !bytes.is_empty() {
            self.received.scan(bytes);
            (self.read_at, self.unanswered) = (Instant::now(), self.unanswered + bytes.len());
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn prefetch(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let mut bytes = [0; 4 << 10];
        while self.prefetched.len() < MAX_PREFETCH_BYTES
            && let Poll::Ready(count @ 1..) = self.poll_stream(cx, &mut ReadBuf::new(&mut bytes))?
        {
            self.prefetched.extend_from_slice(&bytes[..count]);
            cx.waker().wake_by_ref();
        }
        Ok(())
    }

    /// Runs a write or a flush, and watches the peer while that is blocked.
    fn poll_output<T>(
        &mut self,
        cx: &mut Context<'_>,
        output: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let polled = output(Pin::new(&mut self.stream), cx);
        if polled.is_ready() {
            if self.blocked_at.take().is_some() && !self.prefetched.is_empty() {
                cx.waker().wake_by_ref();
            }
            return polled;
        }
        if self.blocked_at.is_some() {
            self.prefetch(cx)?;
            return self.poll_timeout(cx);
        }
        // A write that only yields needs neither a prefetch nor the timer, so the next poll decides.
        self.blocked_at = Some(Instant::now());
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    fn poll_receipt(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let rest @ [_, ..] = self.receipt {
            match ready!(self.poll_output(cx, |stream, cx| stream.poll_write(cx, rest)))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.receipt = &rest[count..],
            }
            (self.written_at, self.unanswered) = (Some(Instant::now()), 0);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Keepalive<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.prefetched.is_empty() {
            let rest = buffer.remaining().min(self.prefetched.len());
            let rest = self.prefetched.split_off(rest);
            buffer.put_slice(&std::mem::replace(&mut self.prefetched, rest));
            return Poll::Ready(Ok(()));
        }
        match self.poll_stream(cx, buffer) {
            Poll::Pending => self.poll_timeout(cx),
            read => read.map_ok(drop),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Keepalive<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(data)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_receipt(cx))?;
        let written = ready!(self.poll_output(cx, |stream, cx| stream.poll_write_vectored(cx, data)))?;
        let (now, pings, mut left) = (Instant::now(), self.sent.pings, written);
        for slice in data {
            let count = left.min(slice.len());
            self.sent.scan(&slice[..count]);
            left -= count;
        }
        if self.sent.pings > pings {
            self.pinged_at = now;
        }
        (self.written_at, self.unanswered) = (Some(now), 0);
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// hyper flushes after each round of reads, and only between frames and header blocks.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.receipt.is_empty()
            && self.unanswered >= RECEIPT_BYTES
            && self.written_at.is_some_and(|at| self.read_at >= at + RECEIPT_INTERVAL)
        {
            self.receipt = &RECEIPT;
        }
        ready!(self.poll_receipt(cx))?;
        self.poll_output(cx, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_output(cx, AsyncWrite::poll_shutdown)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
    use tokio::time::timeout;

    use super::*;

    const HALF: Duration = Duration::from_millis(500);
    const LONG: Duration = Duration::from_secs(60);

    fn frame(kind: u8, flags: u8, length: u16) -> Vec<u8> {
        let [high, low] = length.to_be_bytes();
        [&[0, high, low, kind, flags, 0, 0, 0, 0][..], &vec![PING; length.into()]].concat()
    }

    async fn connect(buffer_bytes: usize) -> (Keepalive<DuplexStream>, DuplexStream) {
        let (near, far) = duplex(buffer_bytes);
        let mut client = Keepalive::client(near, HALF, HALF);
        client.write_all(&[PING; PREFACE_BYTES]).await.expect("there is room");
        (client, far)
    }

    #[tokio::test(start_paused = true)]
    async fn only_an_unanswered_ping_or_a_blocked_write_times_out() {
        let (mut client, mut far) = connect(1_024).await;
        client.write_all(&[frame(0, 0, 100), frame(PING, 0, 8)].concat()).await.expect("there is room");
        far.write_all(&frame(PING, ACK, 8)).await.expect("there is room");
        assert!(timeout(LONG, client.read_to_end(&mut Vec::new())).await.is_err(), "the ping is answered");

        let began = Instant::now();
        client.write_all(&frame(PING, 0, 8)).await.expect("there is room");
        assert_eq!(client.read_u8().await.expect_err("nothing answers").kind(), io::ErrorKind::TimedOut);
        assert_eq!(began.elapsed(), HALF);

        let ((mut client, _far), began) = (connect(1_024).await, Instant::now());
        client.write_all(&frame(0, 0, 2_000)).await.expect_err("nothing reads");
        assert_eq!(began.elapsed(), 2 * HALF);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_keeps_its_writer_alive_until_it_stops() {
        // The small buffer blocks the writer; the large one takes all, and the ping waits behind it.
        for buffer_bytes in [16 << 10, 1 << 20] {
            let (mut client, far) = connect(buffer_bytes).await;
            let mut server = Keepalive::server(far, LONG, LONG);
            server.write_all(&frame(4, 0, 0)).await.expect("there is room");
            let began = Instant::now();
            let send = async {
                client.write_all(&[frame(0, 0, 60_000), frame(PING, 0, 8)].concat()).await?;
                client.read_to_end(&mut Vec::new()).await
            };
            let receive = async {
                for _ in 0..20 {
                    sleep(HALF).await;
                    server.read_exact(&mut [0; 2_000]).await.expect("the client writes");
                    server.flush().await.expect("the client reads");
                }
            };
            let (sent, ()) = tokio::join!(send, receive);
            assert_eq!(sent.expect_err("the server has stopped").kind(), io::ErrorKind::TimedOut);
            assert_eq!(began.elapsed(), 22 * HALF);
        }
    }
}
