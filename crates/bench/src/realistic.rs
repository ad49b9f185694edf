//! The jobs and amounts of `--realistic`: no two reservations of a run are the same command.
//!
//! Knows nothing of scopes or of how a reservation is sent.

use quorate_client::v1;

use super::draw::Random;

/// Amounts are uniform from 1 to this.
pub(super) const MAX_AMOUNT: usize = 1_000;

/// `job-` and 16 hexadecimal digits. The length is fixed so that an encoded batch can be patched in place.
pub(super) const JOB_LENGTH: usize = 20;

/// Not a stream that picks leaves, so a seed picks the same leaves with and without `--realistic`.
const STREAM: u64 = u64::MAX - 1;

/// Each client owns 2^40 numbers of the stream.
const CLIENT_SHIFT: u32 = 40;

/// One client's jobs and amounts, determined by the seed.
///
/// Jobs are distinct because the stream never repeats a number and clients draw from disjoint parts of it.
/// They are not sequential, which would compress better than real ids do.
#[derive(Debug)]
pub(super) struct Realistic(Random);

impl Realistic {
    pub(super) fn new(seed: u64, client: usize) -> Self {
        Self(Random::new(seed, STREAM).skip((client as u64) << CLIENT_SHIFT))
    }

    pub(super) fn amount(&mut self) -> usize {
        1 + self.0.below(MAX_AMOUNT)
    }

    pub(super) fn job_bytes(&mut self) -> [u8; JOB_LENGTH] {
        let mut job = *b"job-0000000000000000";
        let mut number = self.0.next();
        for digit in job[4..].iter_mut().rev() {
            *digit = b"0123456789abcdef"[(number & 0xF) as usize];
            number >>= 4;
        }
        job
    }

    pub(super) fn job(&mut self) -> String {
        String::from_utf8(self.job_bytes().to_vec()).expect("a job is ASCII")
    }

    /// Gives a reservation of one line the next job and amount.
    pub(super) fn vary(&mut self, reservation: &mut v1::ReserveRequest) {
        reservation.job = self.job();
        itoa::Buffer::new().format(self.amount()).clone_into(&mut reservation.lines[0].amount);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_job_repeats_within_a_client_or_between_clients() {
        let mut jobs = BTreeSet::new();
        for client in [0, 1, 2, 99_999] {
            let mut realistic = Realistic::new(1, client);
            assert!((0..10_000).all(|_| jobs.insert(realistic.job())));
        }
    }

    #[test]
    fn amounts_cover_their_range_and_stay_within_it() {
        let mut realistic = Realistic::new(1, 0);
        let amounts: BTreeSet<usize> = (0..50_000).map(|_| realistic.amount()).collect();
        assert!(amounts.into_iter().eq(1..=MAX_AMOUNT));
    }
}
