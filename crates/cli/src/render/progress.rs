//! A line on the terminal while a long verb has printed nothing.

use std::io::{IsTerminal as _, Read};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, thread};

use indicatif::{HumanBytes, ProgressBar, ProgressDrawTarget, ProgressStyle};

/// A verb that ends sooner draws nothing.
const DELAY: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(200);

/// There is one, as there is one standard error.
static LINE: Mutex<Option<ProgressBar>> = Mutex::new(None);

fn line() -> MutexGuard<'static, Option<ProgressBar>> {
    LINE.lock().unwrap_or_else(PoisonError::into_inner)
}

#[expect(
    clippy::disallowed_methods,
    reason = "offline verbs block their runtime, and no simulation runs them"
)]
pub(crate) fn begin() {
    if io::stderr().is_terminal() {
        let style = ProgressStyle::with_template("{spinner} {elapsed} {wide_msg}").expect("a template");
        *line() = Some(ProgressBar::hidden().with_style(style).with_message("working"));
        thread::spawn(|| {
            thread::sleep(DELAY);
            if let Some(line) = &*line() {
                line.set_draw_target(ProgressDrawTarget::stderr());
                line.enable_steady_tick(TICK);
            }
        });
    }
}

pub(crate) fn tell(message: std::fmt::Arguments<'_>) {
    line().iter().for_each(|line| line.set_message(message.to_string()));
}

/// Must precede all other output.
pub(crate) fn end() {
    line().take().iter().for_each(ProgressBar::finish_and_clear);
}

/// Tells how much of a source was read.
pub(crate) struct Counting<R> {
    source: R,
    bytes: u64,
}

impl<R> Counting<R> {
    pub(crate) fn new(source: R) -> Self {
        Self { source, bytes: 0 }
    }
}

impl<R: Read> Read for Counting<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.bytes += count as u64;
        tell(format_args!("{} read", HumanBytes(self.bytes)));
        Ok(count)
    }
}
