//! What became of many commands, encoded as it comes. Of a usual grant no message is made: that would take ten times
//! the room of its bytes, to be measured twice and written.

use std::num::NonZeroU64;

use bytes::{Buf as _, Bytes};
use prost::Message as _;
use quorate_codec::fields::Writer;
use quorate_ledger::Granted;
use quorate_proto::v1;

use super::finish::CommandResult;
use super::response;
use super::response::Shape;
use crate::service::call::size;

/// The field of `BatchResponse` with a result, and that of `BatchResult` with a reservation.
const RESULTS: u32 = 1;
const RESERVE: u32 = 16;

/// About so many bytes a result has.
const USUAL: usize = 32;

/// Results in the order of their commands.
pub(super) struct Results {
    /// A `BatchResponse`.
    bytes: Vec<u8>,
    has_open: bool,
    /// What the id of a new hold exceeds its revision by.
    hold_offset: u64,
}

impl Results {
    pub(super) fn with_capacity(results: usize, hold_offset: u64) -> Self {
        Self { bytes: Vec::with_capacity(results * USUAL), has_open: false, hold_offset }
    }

    pub(super) fn add(&mut self, result: &v1::BatchResult) {
        self.has_open |= response::is_open(result);
        Writer(&mut self.bytes).of(RESULTS, result);
    }

    /// Adds what [`response::done`] says.
    #[inline]
    pub(super) fn add_done(&mut self, tag: u64, shape: Shape, done: CommandResult, bytes: usize) {
        let is_usual = done.grant.is_plain()
            && done.preview.is_none()
            && !done.replayed
            && done.remaining_budget.is_none();
        match done.grant.what {
            // A hold is named by the revision that reserved it: nothing else is answered so.
            Granted::Hold { hold, expires_at } if hold == done.revision + self.hold_offset && is_usual => {
                Writer(&mut self.bytes).message(RESULTS, |result| {
                    result.number(1, tag);
                    result.number(5, done.revision);
                    result.message(RESERVE, |reserve| {
                        reserve.number(1, hold);
                        reserve.number(2, done.revision);
                        reserve.number(4, v1::Outcome::Granted as u64);
                        reserve.number(6, expires_at.map_or(0, NonZeroU64::get));
                    });
                });
            }
            _ => self.add(&response::done(tag, shape, done, bytes)),
        }
    }

    /// Whether any [`response::is_open`].
    pub(super) fn has_open(&self) -> bool {
        self.has_open
    }

    /// As a `BatchResponse` that clients can receive.
    pub(super) fn together(self) -> Bytes {
        if self.bytes.len() <= size::MAX_LIST_BYTES {
            return self.bytes.into();
        }
        let mut response = v1::BatchResponse::decode(&*self.bytes).expect("it was written here");
        size::fit_results(&mut response.results);
        response.encode_to_vec().into()
    }

    /// Each as a `BatchResult`.
    pub(super) fn each(self) -> impl Iterator<Item = Bytes> {
        let mut rest = Bytes::from(self.bytes);
        std::iter::from_fn(move || {
            let _field = rest.try_get_u8().ok()?;
            let length = prost::decode_length_delimiter(&mut rest).expect("it was written here");
            Some(rest.split_to(length))
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_ledger::Grant;
    use quorate_ledger::outcome::Details;
    use quorate_proto::v1::batch_result::Result as Answer;

    use super::*;

    #[test]
    fn results_are_the_bytes_of_their_messages() {
        let reserve: Shape = |done| Answer::Reserve(done.into());
        let renew: Shape = |done| Answer::Renew(done.into());
        let hold = |end| Granted::Hold { hold: 300, expires_at: NonZeroU64::new(end) };
        let partial = Details { granted: Some(vec![12.into(); 64].into()), ..Details::default() };
        let cases = [
            (reserve, Grant::plain(hold(0)), 300, false),
            (reserve, Grant::plain(hold(1 << 40)), 300, false),
            (reserve, Grant::plain(hold(5)), 300, true),
            (reserve, Grant::new(hold(5), partial), 300, false),
            (renew, Grant::plain(hold(5)), 301, false),
        ];
        let (mut results, mut expected) = (Results::with_capacity(0, 0), v1::BatchResponse::default());
        for (tag, (shape, grant, revision, replayed)) in (0..).zip(cases) {
            let done = || CommandResult::new(grant.clone(), revision, replayed);
            results.add_done(tag, shape, done(), 256);
            expected.results.push(response::done(tag, shape, done(), 256));
        }
        assert_eq!(results.bytes, expected.encode_to_vec());
        assert!(results.each().eq(expected.results.iter().map(v1::BatchResult::encode_to_vec)));
    }
}
