//! A live hold as the state stores it. A [`Hold`] with a job and labels takes six allocations, and this takes two.

use std::num::NonZeroU64;
use std::sync::Arc;

use super::{Hold, HoldId, HoldLines, HoldState, Origin, Tags};
use crate::value::unpack;
use crate::{Labels, LogTime, Revision};

/// A [`Hold`] whose actor and tags share one string.
#[derive(Debug, Clone)]
pub struct PackedHold {
    pub id: HoldId,
    pub lines: HoldLines,
    pub created_at: LogTime,
    pub expires_at: Option<NonZeroU64>,
    pub revision: Revision,
    texts: Texts,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Texts {
    /// Without tags, holds share their actor.
    Actor(Arc<str>),
    /// Actor, job, consumer and labels, with the lengths of the first three. An absent tag has length 0.
    Packed { text: Box<str>, lengths: [u8; 3] },
    /// For a text of over 255 bytes, or a tag that is present and empty.
    Unpacked(Box<(Arc<str>, Arc<Tags>)>),
}

/// Borrowed [`Tags`].
#[derive(Debug, Clone, Copy, Default)]
pub struct TagsRef<'a> {
    pub job: Option<&'a str>,
    pub consumer: Option<&'a str>,
    labels: &'a str,
}

impl<'a> TagsRef<'a> {
    /// Sorted by key.
    #[inline]
    pub fn labels(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        unpack(self.labels)
    }
}

impl<'a> From<Option<&'a Tags>> for TagsRef<'a> {
    #[inline]
    fn from(tags: Option<&'a Tags>) -> Self {
        let Some(Tags { job, consumer, labels }) = tags else { return Self::default() };
        Self { job: job.as_deref(), consumer: consumer.as_deref(), labels: labels.packed() }
    }
}

impl Texts {
    fn new(actor: Arc<str>, tags: Option<Arc<Tags>>) -> Self {
        let Some(tags) = tags else { return Self::Actor(actor) };
        Self::packed(&actor, Some(&*tags).into()).unwrap_or_else(|| Self::Unpacked(Box::new((actor, tags))))
    }

    fn packed(actor: &str, TagsRef { job, consumer, labels }: TagsRef<'_>) -> Option<Self> {
        if job == Some("") || consumer == Some("") {
            return None;
        }
        let (job, consumer) = (job.unwrap_or_default(), consumer.unwrap_or_default());
        let length = |text: &str| u8::try_from(text.len()).ok();
        let lengths = [length(actor)?, length(job)?, length(consumer)?];
        Some(Self::Packed { text: [actor, job, consumer, labels].concat().into(), lengths })
    }

    fn parts(&self) -> (&str, TagsRef<'_>) {
        match self {
            Self::Actor(actor) => (actor, TagsRef::default()),
            Self::Packed { text, lengths } => {
                let (actor, rest) = text.split_at(lengths[0].into());
                let (job, rest) = rest.split_at(lengths[1].into());
                let (consumer, labels) = rest.split_at(lengths[2].into());
                let [job, consumer] = [job, consumer].map(|tag| (!tag.is_empty()).then_some(tag));
                (actor, TagsRef { job, consumer, labels })
            }
            Self::Unpacked(texts) => (&texts.0, Some(&*texts.1).into()),
        }
    }
}

impl From<Hold> for PackedHold {
    #[inline]
    fn from(Hold { id, lines, created_at, expires_at, revision, actor, tags }: Hold) -> Self {
        Self { id, lines, created_at, expires_at, revision, texts: Texts::new(actor, tags) }
    }
}

impl PackedHold {
    pub fn actor(&self) -> &str {
        self.texts.parts().0
    }

    pub fn tags(&self) -> TagsRef<'_> {
        self.texts.parts().1
    }

    /// Whether both have the same actor and tags.
    #[inline]
    pub fn has_texts_of(&self, other: &Self) -> bool {
        self.texts == other.texts
    }

    pub fn state(&self) -> HoldState {
        self.lines.state()
    }

    #[inline]
    pub fn is_expired(&self, now: LogTime) -> bool {
        self.expires_at.is_some_and(|end| now >= end.get())
    }

    pub fn labels(&self) -> Labels {
        Labels::from_packed(self.tags().labels)
    }

    pub(crate) fn origin(&self) -> Origin {
        if let Texts::Actor(actor) = &self.texts {
            return Origin::of(actor.clone(), None);
        }
        let (actor, TagsRef { job, consumer, .. }) = self.texts.parts();
        Origin { actor: actor.into(), consumer: consumer.map(Arc::from), job: job.map(Arc::from) }
    }

    /// The actor and the tags.
    pub(crate) fn unpack_texts(&self) -> (Arc<str>, Option<Arc<Tags>>) {
        let Origin { actor, consumer, job } = self.origin();
        let has_tags = !matches!(self.texts, Texts::Actor(_));
        (actor, has_tags.then(|| Arc::new(Tags { job, consumer, labels: self.labels() })))
    }

    pub(crate) fn unpack(&self) -> Hold {
        let Self { id, created_at, expires_at, revision, .. } = *self;
        let (actor, tags) = self.unpack_texts();
        Hold { id, lines: self.lines.clone(), created_at, expires_at, revision, actor, tags }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hold(actor: &str, tags: Option<Tags>) -> Hold {
        let (lines, actor, tags) = ([].into_iter().collect(), actor.into(), tags.map(Arc::new));
        Hold { id: 1, lines, created_at: 2, expires_at: NonZeroU64::new(3), revision: 4, actor, tags }
    }

    fn labels() -> Labels {
        Labels::from_pairs("labels", &mut [("model", "gr\u{fc}n"), ("tier", "")]).unwrap()
    }

    #[test]
    fn every_hold_survives_packing() {
        let (longest, too_long) = ("a".repeat(255), "\u{fc}".repeat(128));
        let texts = ["", "\u{fc}\0b", &longest, &too_long];
        let tags = || texts.iter().map(|text| Some(Arc::from(*text))).chain([None]);
        let mut all = vec![None];
        for (job, consumer) in tags().flat_map(|job| tags().map(move |consumer| (job.clone(), consumer))) {
            let unlabelled = Tags { job, consumer, labels: Labels::default() };
            all.extend([Some(Tags { labels: labels(), ..unlabelled.clone() }), Some(unlabelled)]);
        }
        for hold in all.iter().flat_map(|tags| texts.map(|actor| hold(actor, tags.clone()))) {
            assert_eq!(PackedHold::from(hold.clone()).unpack(), hold);
        }
    }

    #[test]
    fn the_texts_of_a_hold_take_one_allocation_of_their_length() {
        let mut packed = None;
        let heap = allocation_counter::measure(|| {
            packed = Some(PackedHold::from(hold("ada", Some(Tags::new("train", "pod", labels()).unwrap()))));
        });
        assert_eq!((heap.count_current, heap.bytes_current), (1, 3 + 5 + 3 + 18));
    }
}
