//! Commands as questions: what a policy command would do, said without doing it.
//!
//! Knows nothing of the command that is asked about.

use clap::Args;
use quorate_client::v1;
use quorate_client::v1::event::Body;

use super::context::Context;
use super::failure::Failure;
use crate::render::automation::is_bookkeeping;
use crate::render::event::happened;
use crate::render::output::{notes, one_line, replayed};

#[derive(Debug, Default, Clone, Copy, Args)]
pub struct Preview {
    /// Say what would be done, or why it would be refused, and change nothing
    #[arg(long)]
    preview: bool,
}

impl From<bool> for Preview {
    fn from(preview: bool) -> Self {
        Self { preview }
    }
}

impl Preview {
    pub(crate) fn is_wanted(self) -> bool {
        self.preview
    }

    /// What was done in one sentence, or what would be done line by line.
    pub(crate) fn sentence(self, done: &str, told: &Told<'_>) -> String {
        let Told { revision, replayed: again, unchanged, would_write, omitted, .. } = *told;
        let notes = notes(told.notes);
        if unchanged {
            // What would be said to have been done, without the word for it.
            let what = done.split_once(": ").map_or(done, |(_, what)| what);
            return format!("nothing to change: {what} at revision {revision}{}{notes}", replayed(again));
        }
        if !self.preview {
            return format!("{done} at revision {revision}{}{notes}", replayed(again));
        }
        let mut changes = changes(would_write, omitted);
        changes.extend(notes.lines().skip(1).map(|line| format!("{line}\n")));
        format!("nothing was changed; at revision {revision} this would be done:\n{changes}")
    }
}

/// What an answer says of a change, whatever was changed.
pub(crate) struct Told<'a> {
    pub(crate) revision: u64,
    pub(crate) replayed: bool,
    /// Whether it was so already.
    pub(crate) unchanged: bool,
    /// Of a preview: what would be done, and how much more.
    pub(crate) would_write: &'a [v1::Event],
    pub(crate) omitted: u32,
    pub(crate) notes: &'a [String],
}

/// Answers to changes say the same of them; whether it was so already is asked for by itself.
macro_rules! told {
    ($($response:ident $(.$notes:ident)?)*) => {
        $(
            impl<'a> From<&'a v1::$response> for Told<'a> {
                fn from(response: &'a v1::$response) -> Self {
                    Self {
                        revision: response.revision,
                        replayed: response.replayed,
                        unchanged: false,
                        would_write: &response.would_write,
                        omitted: response.would_write_omitted,
                        notes: [$(&response.$notes[..],)? &[]][0],
                    }
                }
            }
        )*
    };
}

told! {
    ReleaseResponse RenewResponse RegisterResourceResponse
    CompactEventsResponse SetPriceResponse.notes CreateBookingResponse.notes ApiKeyResponse.notes
    ChangeResponse.notes ResizeResponse.notes ScopeChangeResponse.notes QuotaChangeResponse.notes
    ApplyTemplateResponse.notes TemplateChangeResponse.notes CommitResponse.notes ConsumeResponse.notes
    CreditChangeResponse.notes IncreaseResponse.notes ReportLeaseResponse
}

/// Whether the event at a revision says that what was asked for was so already.
///
/// When it cannot be read, the sentence says less: the command was done in any case.
pub(crate) async fn was_unchanged(context: &Context<'_>, preview: Preview, revision: u64) -> bool {
    // Scripts find it in the events.
    if preview.is_wanted() || context.output.is_json() {
        return false;
    }
    let events = context.client.list_events(revision, 1).await.map(|response| response.events);
    let body = events.ok().and_then(|events| events.into_iter().next()?.body);
    matches!(body, Some(Body::Unchanged(_)))
}

pub(crate) async fn show_change(
    context: &mut Context<'_>,
    preview: Preview,
    done: &str,
    response: &v1::ChangeResponse,
) -> Result<(), Failure> {
    let unchanged = was_unchanged(context, preview, response.revision).await;
    Ok(context
        .output
        .show(response, |response| preview.sentence(done, &Told { unchanged, ..response.into() }))?)
}

/// Each event as a line of its own, and how many more there are.
pub(crate) fn changes(events: &[v1::Event], omitted: u32) -> String {
    let shown = events.iter().filter(|event| !is_bookkeeping(event));
    let mut lines: String = shown.map(|event| format!("  {}\n", one_line(&happened(event)))).collect();
    if omitted > 0 {
        lines.push_str(&format!("  and {omitted} more, too much for one answer\n"));
    } else if ends_mid_scan(events) {
        lines.push_str("  and what follows for the remaining scopes, which later steps reach\n");
    }
    lines
}

fn ends_mid_scan(events: &[v1::Event]) -> bool {
    let is_done = events.iter().rev().find_map(|event| match &event.body {
        Some(Body::ScanAdvanced(scan)) => Some(scan.done),
        _ => None,
    });
    is_done == Some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_is_no_change_but_an_unfinished_one_is_mentioned() {
        let scan = |done| v1::Event {
            body: Some(Body::ScanAdvanced(v1::ScanAdvanced { done, ..Default::default() })),
            ..Default::default()
        };
        assert_eq!(changes(&[scan(false), scan(true)], 0), "");
        assert!(changes(&[scan(false)], 0).contains("later steps"));
    }

    #[test]
    fn what_was_so_already_is_not_told_as_a_change() {
        let told =
            Told { revision: 8, replayed: false, unchanged: true, would_write: &[], omitted: 0, notes: &[] };
        assert_eq!(
            Preview::default().sentence("locked: acme gpu, now version 3,", &told),
            "nothing to change: acme gpu, now version 3, at revision 8"
        );
    }

    #[test]
    fn what_an_answer_had_no_room_for_is_counted() {
        assert_eq!(changes(&[], 0), "");
        assert_eq!(changes(&[], 7), "  and 7 more, too much for one answer\n");
    }
}
