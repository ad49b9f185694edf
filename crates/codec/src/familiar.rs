//! What was made of bytes that come again and again: who asks for one call or one GPU mostly asks for the same next
//! time, and then it need not be read, checked and hashed once more.
//!
//! Bytes are compared in full, so what is kept here changes how long something takes and nothing else. Those that come
//! only once cost a hash and take no room.

use std::hash::BuildHasher as _;
use std::hint::black_box;

use quorate_ledger::warm::TOGETHER;
use rustc_hash::FxBuildHasher;
use smallvec::SmallVec;

/// So many are kept at most, a few megabytes. Each has one place, so that no choice of bytes makes a search long.
const PLACES: usize = 8_192;

/// Longer ones are not kept.
const LONGEST: usize = 128;

/// What is kept stays until others have come for its place so many times in a row.
const PATIENCE: u8 = 8;

/// When of so many not even half were found, to look for them takes longer than it saves…
const TRIAL: usize = 2 * PLACES;

/// … and so many pass unseen.
const REST: usize = 16 * TRIAL;

/// What was made of bytes that came more than once.
#[derive(Debug)]
pub struct Familiar<T> {
    places: Vec<Place<T>>,
    /// Since this trial began; they go on rising during a rest.
    asked: usize,
    found: usize,
}

#[derive(Debug)]
struct Place<T> {
    /// Of the hashes of what is kept, and of what came last and was not that.
    kept_mark: u16,
    last_mark: u16,
    patience: u8,
    kept: Option<Box<(SmallVec<[u8; 64]>, T)>>,
}

impl<T> Default for Familiar<T> {
    fn default() -> Self {
        Self { places: Vec::new(), asked: 0, found: 0 }
    }
}

impl<T> Familiar<T> {
    /// What was made of just these bytes, if it is kept.
    #[inline]
    pub(super) fn get(&mut self, bytes: &[u8]) -> Option<&T> {
        if self.asked == TRIAL + REST || (self.asked == TRIAL && self.found >= TRIAL / 2) {
            (self.asked, self.found) = (0, 0);
        }
        self.asked += 1;
        let (place, mark) = self.place_of(bytes)?;
        let place = self.places.get_mut(place).filter(|place| place.kept_mark == mark)?;
        let (_, made) = place.kept.as_deref().filter(|(kept, _)| **kept == *bytes)?;
        place.patience = PATIENCE;
        self.found += 1;
        Some(made)
    }

    /// Looks at what there is of the next ones, each step for all of them: the processor then waits for memory three
    /// times, and not three times for each.
    pub(super) fn warm<'a, U>(&self, next: impl Iterator<Item = &'a [u8]>, look: impl Fn(&T) -> U) {
        let places: SmallVec<[_; TOGETHER]> = next.filter_map(|bytes| self.place_of(bytes)).collect();
        let kept = || places.iter().filter_map(|(place, _)| self.places.get(*place)?.kept.as_deref());
        black_box(kept().count());
        kept().for_each(|(bytes, _)| _ = black_box((bytes.first().copied(), bytes.last().copied())));
        kept().for_each(|(_, made)| _ = black_box(look(made)));
    }

    /// Notes that bytes came which are not kept, and keeps what was made of them if they did before.
    pub(super) fn meet(&mut self, bytes: &[u8], made: impl FnOnce() -> T) {
        let Some((place, mark)) = self.place_of(bytes) else { return };
        self.places.resize_with(PLACES, || Place { kept_mark: 0, last_mark: 0, patience: 0, kept: None });
        let place = &mut self.places[place];
        place.patience = place.patience.saturating_sub(1);
        if std::mem::replace(&mut place.last_mark, mark) == mark && place.patience == 0 {
            place.kept = Some(Box::new((SmallVec::from_slice(bytes), made())));
            (place.kept_mark, place.patience) = (mark, PATIENCE);
        }
    }

    /// With their mark; none during a rest.
    #[inline]
    fn place_of(&self, bytes: &[u8]) -> Option<(usize, u16)> {
        (self.asked <= TRIAL && bytes.len() <= LONGEST).then(|| {
            let [a, b, .., c, d] = FxBuildHasher.hash_one(bytes).to_le_bytes();
            (usize::from(u16::from_le_bytes([a, b])) % PLACES, u16::from_le_bytes([c, d]))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_comes_twice_is_kept_unless_it_is_long() {
        let mut familiar = Familiar::default();
        for (length, kept) in [(1, Some(&2)), (LONGEST, Some(&2)), (LONGEST + 1, None)] {
            let bytes = vec![7; length];
            familiar.meet(&bytes, || 1);
            assert_eq!(familiar.get(&bytes), None);
            familiar.meet(&bytes, || 2);
            assert_eq!(familiar.get(&bytes), kept);
        }
    }

    #[test]
    fn it_rests_when_little_comes_again_and_tries_anew() {
        let mut familiar = Familiar::default();
        (0..2).for_each(|_| familiar.meet(b"one", || 1));
        let mut found = |bytes, times| (0..times).filter(|_| familiar.get(bytes).is_some()).count();
        assert_eq!(found(b"one", 2 * TRIAL), 2 * TRIAL);
        assert_eq!(found(b"two", TRIAL), 0);
        assert_eq!(found(b"one", REST + 3), 3);
    }

    #[test]
    fn other_bytes_with_the_same_hash_are_not_taken_for_them() {
        let mut familiar = Familiar::default();
        (0..2).for_each(|_| familiar.meet(b"one", || 1));
        let [(one, _), (other, mark)] =
            [b"one", b"two"].map(|bytes| familiar.place_of(bytes).expect("it is short"));
        familiar.places.swap(one, other);
        familiar.places[other].kept_mark = mark;
        assert_eq!(familiar.get(b"two"), None);
    }
}
