//! A segment: a protobuf export of whole log entries, in one Zstandard frame.

use bytes::Bytes;
use quorate_audit::export::Form;
use quorate_audit::{export, verify};
use quorate_codec::event::Position;
use quorate_codec::proof::merkle;
use quorate_codec::proof::merkle::{Edge, Hash};
use quorate_codec::{block, packed};
use quorate_ledger::{LogTime, Revision};
use quorate_proto::v1;
use quorate_proto::v1::export_record::Record;

use super::{ArchiveError, SegmentName};

/// A segment ends with the log entry that brings its events to this size.
pub const TARGET_BYTES: usize = 32 << 20;

/// Far more than that with one entry.
const MAX_BYTES: usize = 2 << 30;

/// A segment whose events are those that its own checkpoint signs. Whose ledger that is, the caller has to check.
pub struct Segment {
    pub name: SegmentName,
    pub origin: String,
    /// The tree before its first event.
    edge: Edge,
    /// The root after its last event.
    pub root: Hash,
    pub trailer: v1::ExportTrailer,
    events: Vec<(Position, Vec<u8>)>,
}

impl Segment {
    pub fn decode(name: SegmentName, frame: &[u8]) -> Result<Self, ArchiveError> {
        Self::verified(name, frame)
            .map_err(|error| format!("the segment {name} is damaged or was altered: {error}").into())
    }

    fn verified(name: SegmentName, frame: &[u8]) -> Result<Self, ArchiveError> {
        let whole = packed::decompress("its frame", frame, MAX_BYTES)?;
        let (mut edge, mut events) = (None, Vec::new());
        let (report, trailer) = verify::follow_to_trailer(&whole[..], &[], |tree, event| {
            edge.get_or_insert_with(|| tree.clone());
            events.extend(event.map(|event| (event.position, event.bytes)));
            Ok(())
        })?;
        let edge = edge.filter(|_| (report.from, report.to) == (name.first, name.last));
        let edge = edge.ok_or_else(|| format!("it has the events {} to {}", report.from, report.to))?;
        Ok(Self { name, origin: report.origin, edge, root: report.root, trailer, events })
    }

    fn tail(&self, revision: Revision) -> &[(Position, Vec<u8>)] {
        usize::try_from(revision.saturating_sub(self.name.first))
            .ok()
            .and_then(|skipped| self.events.get(skipped..))
            .unwrap_or_default()
    }

    pub fn events_from(&self, revision: Revision) -> impl Iterator<Item = &[u8]> {
        self.tail(revision).iter().map(|(_, event)| event.as_slice())
    }

    /// Of its last event.
    pub(super) fn time(&self) -> Result<LogTime, ArchiveError> {
        Ok(block::event(self.events_from(self.name.last).next().unwrap_or_default())?.log_time_ms)
    }

    pub fn edge_before(&self, revision: Revision) -> Edge {
        let mut edge = self.edge.clone();
        self.events
            .iter()
            .zip(self.name.first..revision)
            .for_each(|((_, event), _)| edge.push(merkle::leaf(event)));
        edge
    }

    /// The last event of the log entry with one of its events.
    pub fn end_of_entry(&self, revision: Revision) -> Revision {
        revision + self.tail(revision).windows(2).take_while(|pair| pair[0].0 == pair[1].0).count() as u64
    }
}

/// A protobuf export, or a piece of one.
#[derive(Default)]
pub struct Writer(pub Vec<u8>);

impl Writer {
    /// Begins an export after the events of a tree.
    pub fn begin(origin: &str, edge: &[Hash], from_revision: Revision) -> Self {
        let edge = edge.iter().map(|hash| hash.0.to_vec()).collect();
        let header =
            v1::ExportHeader { format: verify::FORMAT, origin: origin.to_owned(), from_revision, edge };
        Self(export::beginning(Form::Protobuf).to_vec()).with(Record::Header(header))
    }

    pub(super) fn with(mut self, record: Record) -> Self {
        let record = v1::ExportRecord { record: Some(record), leaf_hash: Vec::new() };
        export::write(Form::Protobuf, &record, &mut self.0).expect("a Vec has room");
        self
    }

    pub fn push(&mut self, event: &[u8]) {
        export::write_event(Form::Protobuf, event, &mut self.0).expect("a Vec has room");
    }

    pub fn end(self, trailer: v1::ExportTrailer) -> Self {
        self.with(Record::Trailer(trailer))
    }

    pub fn compress(self) -> Bytes {
        packed::compress(&self.0)
    }
}
