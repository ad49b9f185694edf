//! The verbs of the event stream: what the ledger decided, in order, so far or as it goes on.
//!
//! Knows nothing of how each event is put into words.

use clap::{Args, Subcommand};
use quorate_client::v1;
use quorate_client::v1::watch_request::Start;
use quorate_client::v1::watch_response::Item;
use quorate_codec::event::filter::KINDS;
use uuid::Uuid;

use super::audit;
use crate::args::times::Bound;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::read::ReadArgs;
use crate::call::spelling;
use crate::render::event::line;

/// The most that the server gives at once.
const LARGEST_PAGE: u64 = 1_000;

#[derive(Debug, Subcommand)]
pub enum EventsCommand {
    /// Show events, one per line
    List(ListEventsArgs),
    Export(audit::ExportEventsArgs),
    Checkpoint(audit::CheckpointArgs),
    Prove(audit::ProveArgs),
    Compact(audit::CompactArgs),
    Expire(audit::ExpireArgs),
    /// Show events as they come, one per line, until it is interrupted
    Tail(TailEventsArgs),
}

#[derive(Debug, Args)]
pub struct ListEventsArgs {
    /// The first revision to show [default: the first there is]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    from: Option<u64>,
    /// Show at most this many
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    limit: u64,
    #[command(flatten)]
    filter: FilterArgs,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct TailEventsArgs {
    /// Begin with this revision [default: with the next event, or with the first since --since]
    #[arg(long, value_name = "N", conflicts_with = "since_start", value_parser = clap::value_parser!(u64).range(1..))]
    from: Option<u64>,
    /// The epoch in which --from was seen, after a restore or a recovery; 0 is the original one
    #[arg(long, value_name = "ID", requires = "from")]
    epoch_id: Option<u64>,
    /// Begin with the first event there is
    #[arg(long)]
    since_start: bool,
    /// End when all that was there has been shown, instead of waiting for more
    #[arg(long)]
    until_caught_up: bool,
    #[command(flatten)]
    filter: FilterArgs,
}

/// Which events are shown: those to which everything applies that is given.
#[derive(Debug, Args)]
struct FilterArgs {
    /// Only what concerns this scope or one below it, denials of what was asked for there included
    #[arg(long, value_name = "PATH", value_parser = values::wanted)]
    scope: Option<String>,
    /// Only what concerns this resource
    #[arg(long, value_name = "NAME", value_parser = values::wanted)]
    resource: Option<String>,
    /// Only events of this kind, such as reserved or quota_set, or rejections for this reason, such as denied; may be
    /// repeated
    #[arg(long, value_name = "KIND", long_help = kind_help())]
    kind: Vec<String>,
    /// Only what this actor asked for (--actor says who you are)
    #[arg(long, value_name = "ACTOR", value_parser = values::wanted)]
    by: Option<String>,
    /// Only what this authenticated principal asked for
    #[arg(long, value_name = "NAME", value_parser = values::wanted)]
    principal: Option<String>,
    /// Only what answers this request
    #[arg(long, value_name = "UUID", value_parser = values::request_id)]
    request: Option<Uuid>,
    /// Only from this log time on: 2026-11-21T12:00:00Z, 2026-11-21, or how long ago like 2h
    #[arg(long, value_name = "TIME")]
    since: Option<Bound>,
    /// Only before this log time, written the same way
    #[arg(long, value_name = "TIME")]
    until: Option<Bound>,
    /// Only what is about this hold
    #[arg(long, value_name = "HOLD", value_parser = clap::value_parser!(u64).range(1..))]
    hold: Option<u64>,
}

fn kind_help() -> String {
    format!(
        "Only events of this kind; may be repeated. The kinds are {}. The last word alone stands for all that end with \
         it. The reason of a rejection, as events print it, is a kind too: denied, locked, not-found",
        KINDS.join(", ")
    )
}

impl FilterArgs {
    fn message(self, now_ms: u64) -> v1::EventFilter {
        v1::EventFilter {
            ends_wait: false,
            scope: self.scope.unwrap_or_default(),
            resource: self.resource.unwrap_or_default(),
            kinds: self.kind,
            actor: self.by.unwrap_or_default(),
            principal: self.principal.unwrap_or_default(),
            request_id: self.request.map(|id| id.to_string()).unwrap_or_default(),
            from_ms: self.since.map_or(0, |bound| bound.ms(now_ms)),
            to_ms: self.until.map_or(0, |bound| bound.ms(now_ms)),
            hold_id: self.hold.unwrap_or_default(),
        }
    }
}

impl EventsCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        matches!(self, Self::Compact(arguments) if !arguments.preview.is_wanted())
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::List(arguments) => arguments.run(context).await,
            Self::Export(arguments) => arguments.run(context).await,
            Self::Checkpoint(arguments) => arguments.run(context).await,
            Self::Prove(arguments) => arguments.run(context).await,
            Self::Compact(arguments) => arguments.run(context).await,
            Self::Expire(arguments) => arguments.run(context).await,
            Self::Tail(arguments) => arguments.run(context).await,
        }
    }
}

impl ListEventsArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (mut from, mut missing) = (self.from.unwrap_or_default(), self.limit);
        let filter = self.filter.message(context.now_ms());
        let client = self.read.client(context);
        // Shown page by page: a long history starts to show at once, and needs no memory.
        while !context.output.is_closed() {
            // One more than is shown tells whether there is more.
            let page_size = missing.saturating_add(1).min(LARGEST_PAGE) as u32;
            let message = v1::ListEventsRequest {
                from_revision: from,
                page_size,
                filter: Some(filter.clone()),
                ..Default::default()
            };
            let response = client.find_events(message).await?;
            let shown = usize::try_from(missing)
                .map_or(response.events.len(), |most| most.min(response.events.len()));
            for event in &response.events[..shown] {
                context.output.show(event, line)?;
                missing -= 1;
            }
            if response.events.len() > shown {
                context.output.note_cut(Some(self.limit));
                break;
            }
            if response.next_revision > response.revision {
                break;
            }
            from = response.next_revision;
            if missing == 0 && page_size == 1 {
                // The next one that fits may be millions of events away.
                context.output.note_not_searched(from);
                break;
            }
        }
        if missing == self.limit {
            spelling::note_unknown(context, &filter.scope, &filter.resource).await;
        }
        Ok(())
    }
}

impl TailEventsArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (start, epoch_id) = match self.from {
            Some(from) => (Start::FromRevision(from), self.epoch_id),
            None if self.since_start || self.filter.since.is_some() => {
                let there = context.client.list_events(0, 1).await?;
                (Start::FromRevision(there.compacted_at + 1), Some(there.epoch_id))
            }
            None => (Start::Now(true), None),
        };
        let filter = self.filter.message(context.now_ms());
        spelling::note_unknown(context, &filter.scope, &filter.resource).await;
        let filter = Some(filter);
        let request = v1::WatchRequest { start: Some(start), epoch_id, filter, ..Default::default() };
        let mut watcher = context.client.watch(request);
        let mut is_unchecked = self.from.is_some() && epoch_id.is_none();
        while !context.output.is_closed() {
            let message = watcher.next().await?;
            if std::mem::take(&mut is_unchecked) && message.epoch_id != 0 && !shows_an_epoch(&message) {
                context.output.note(&format!(
                    "the ledger has been restored or recovered: --from is taken to be of the epoch {}; give --epoch-id \
                     to have that checked",
                    message.epoch_id
                ));
            }
            match message.item {
                Some(Item::Events(v1::WatchedEvents { events })) => {
                    for event in &events {
                        context.output.show(event, line)?;
                    }
                }
                Some(Item::CaughtUp(_)) if self.until_caught_up => break,
                _ => {}
            }
        }
        Ok(())
    }
}

/// Whether the reader sees for itself that an epoch begins.
fn shows_an_epoch(message: &v1::WatchResponse) -> bool {
    let begins = |event: &v1::Event| matches!(event.body, Some(v1::event::Body::EpochStarted(_)));
    matches!(&message.item, Some(Item::Events(watched)) if watched.events.iter().any(begins))
}

#[cfg(test)]
mod tests {
    use prost_reflect::{DescriptorPool, DynamicMessage, Value};
    use quorate_codec::event::filter::Filter;
    use quorate_describe::label;

    use super::*;

    #[test]
    fn every_rejection_is_found_by_the_word_that_it_is_printed_with() {
        let pool = DescriptorPool::decode(v1::DESCRIPTORS).expect("descriptors");
        let message = pool.get_message_by_name("quorate.v1.Rejection").expect("the message");
        let rejections = message.oneofs().flat_map(|oneof| oneof.fields().collect::<Vec<_>>()).map(|field| {
            let mut rejection = DynamicMessage::new(message.clone());
            let reason = DynamicMessage::new(field.kind().as_message().expect("a message").clone());
            rejection.set_field(&field, Value::Message(reason));
            rejection.transcode_to::<v1::Rejection>().expect("a rejection")
        });
        let rejections: Vec<_> = rejections.collect();
        for word in rejections.iter().map(label).filter(|word| *word != "rejected") {
            let filter = v1::EventFilter { kinds: vec![word.to_owned()], ..Default::default() };
            let filter = Filter::decode(Some(filter)).expect(word);
            for rejection in &rejections {
                let body = v1::Rejected { rejection: Some(rejection.clone()), ..Default::default() };
                let event = v1::Event { body: Some(v1::event::Body::Rejected(body)), ..Default::default() };
                assert_eq!(filter.passes(&event), label(rejection) == word, "{word}: {rejection:?}");
            }
        }
    }
}
