//! Write coalescing without a timer.
//!
//! Tokio runs a task that was just woken before all others (its LIFO slot, which only an unstable flag disables). The
//! task of an HTTP/2 connection would then make one system call for each response, while more are about to be ready.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// So many bytes are worth a system call of their own.
const LARGE_BYTES: usize = 4 << 10;

/// So many first writes never yield. tokio-rustls polls only once to send the alert that says why a handshake failed.
const HANDSHAKE_WRITES: u8 = 4;

/// A stream whose writer goes to the back of the run queue once before each small write.
pub(super) struct Coalescing<S> {
    stream: S,
    has_yielded: bool,
    eager_writes: u8,
}

impl<S: Unpin> Coalescing<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, has_yielded: false, eager_writes: HANDSHAKE_WRITES }
    }

    fn write(
        &mut self,
        cx: &mut Context<'_>,
        bytes: usize,
        write: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if self.eager_writes == 0 && bytes < LARGE_BYTES && !std::mem::replace(&mut self.has_yielded, true) {
            // A task that wakes itself bypasses the LIFO slot.
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let written = ready!(write(Pin::new(&mut self.stream), cx));
        self.has_yielded = false;
        self.eager_writes = self.eager_writes.saturating_sub(1);
        Poll::Ready(written)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Coalescing<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Coalescing<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.write(cx, data.len(), |stream, cx| stream.poll_write(cx, data))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes = data.iter().map(|slice| slice.len()).sum();
        self.write(cx, bytes, |stream, cx| stream.poll_write_vectored(cx, data))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[test]
    fn a_small_write_yields_once_and_a_large_one_never() {
        let mut stream = Coalescing::new(Vec::new());
        let mut write = |bytes: usize| {
            let polled =
                Pin::new(&mut stream).poll_write(&mut Context::from_waker(Waker::noop()), &vec![7; bytes]);
            polled.map(|written| written.expect("memory takes it"))
        };
        assert!((0..HANDSHAKE_WRITES).all(|_| write(10).is_ready()));
        // The second poll may bring more than the first.
        let polls = [write(10), write(30), write(10), write(10), write(LARGE_BYTES)];
        assert_eq!(
            polls,
            [Poll::Pending, Poll::Ready(30), Poll::Pending, Poll::Ready(10), Poll::Ready(LARGE_BYTES)]
        );
    }
}
