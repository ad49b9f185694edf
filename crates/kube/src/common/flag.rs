//! A flag that is set once, and that tasks can wait for.

use tokio::sync::watch;

/// Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Flag(watch::Sender<bool>);

impl Flag {
    pub(crate) fn set(&self) {
        self.0.send_replace(true);
    }

    pub(crate) fn is_set(&self) -> bool {
        *self.0.borrow()
    }

    pub(crate) async fn wait(&self) {
        self.0.subscribe().wait_for(|is_set| *is_set).await.expect("the sender is borrowed");
    }
}
