//! Rules and alerts as callers read them.

mod alerts;
mod rules;

use prost::Message;
use quorate_ledger::{Path, Revision, State};

use crate::service::Failure;
use crate::service::call::page;

/// A request for a page of things that are ordered by revision and lie in a subtree.
struct Listing {
    within: Option<Path>,
    size: usize,
    first: Revision,
}

impl Listing {
    fn new(state: &State, scope: &str, page_size: u32, page_token: &str) -> Result<Self, Failure> {
        let within = page::within(scope)?;
        within.as_ref().map(|path| page::scope(state, path)).transpose()?;
        Ok(Self { within, size: page::size(page_size)?, first: page::next_id(page_token)? })
    }

    fn covers(&self, path: &Path) -> bool {
        self.within.as_ref().is_none_or(|within| path.is_within(within))
    }

    /// `shown` is filtered already, so that no page token tells of another tenant's item.
    fn page<I, T: Message>(
        &self,
        shown: impl Iterator<Item = I>,
        id: impl Fn(&I) -> Revision,
        encode: impl Fn(&I) -> T,
    ) -> (Vec<T>, String) {
        page::take(shown, self.size, |item| Some(encode(item)), |item| id(item).to_string())
    }
}
