//! Labels: what clients attach to scopes and holds, to find them again.

use std::fmt;
use std::sync::Arc;

use super::{Malformed, check_length, check_printable};

/// Most labels on one thing.
pub const MAX_LABELS: usize = 16;

/// Most characters of a key or a value at cluster version 12; later ones take 255 bytes.
pub const MAX_LABEL: usize = 63;

/// Ends each key and value. No label has a control character.
const END: u8 = 0;

/// Sorted by key, each key once. They are packed into one string, which clones share. The pointer is thin: every scope
/// has one, and with a word more it would get a seventh more from the allocator.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Labels(Option<Arc<Box<str>>>);

impl fmt::Debug for Labels {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs = self.0.as_ref().map(|_| self.iter().collect::<Vec<_>>());
        formatter.debug_tuple("Labels").field(&pairs).finish()
    }
}

impl Labels {
    /// Checks labels; `field` names them in the error.
    pub fn new(field: &str, labels: impl IntoIterator<Item = (String, String)>) -> Result<Self, Malformed> {
        let owned: Vec<_> = labels.into_iter().collect();
        let mut pairs: Vec<_> = owned.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        Self::from_pairs(field, &mut pairs)
    }

    /// As [`Self::new`], from borrowed text.
    pub fn from_pairs(field: &str, pairs: &mut [(&str, &str)]) -> Result<Self, Malformed> {
        if pairs.is_empty() {
            return Ok(Self(None));
        }
        for (key, value) in &*pairs {
            let malformed = |problem: String| Malformed::new(format!("{field}[{key:?}]"), problem);
            check_key(key).map_err(malformed)?;
            check_text(value).map_err(|problem| malformed(format!("has a value that {problem}")))?;
        }
        if pairs.len() > MAX_LABELS {
            return Err(Malformed::new(
                field,
                format!("has {}; at most {MAX_LABELS} are allowed", pairs.len()),
            ));
        }
        pairs.sort_unstable();
        if let Some(pair) = pairs.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(Malformed::new(field, format!("has the key {:?} twice", pair[0].0)));
        }
        let texts = || pairs.iter().flat_map(|&(key, value)| [key, value]);
        let mut packed = String::with_capacity(texts().map(|text| text.len() + 1).sum());
        for text in texts() {
            packed.push_str(text);
            packed.push(END.into());
        }
        Ok(Self(Some(Arc::new(packed.into()))))
    }

    /// All of them, by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        unpack(self.packed())
    }

    pub fn is_ascii(&self) -> bool {
        self.packed().is_ascii()
    }

    /// The inverse of [`Self::packed`].
    pub(crate) fn from_packed(packed: &str) -> Self {
        Self((!packed.is_empty()).then(|| Arc::new(packed.into())))
    }

    /// Checks the result of [`Self::from_packed`].
    pub(crate) fn is_valid(&self) -> bool {
        Self::from_pairs("labels", &mut self.iter().collect::<Vec<_>>()).is_ok_and(|checked| checked == *self)
    }

    pub(crate) fn packed(&self) -> &str {
        self.0.as_deref().map_or("", |packed| &**packed)
    }

    /// The value under a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter().find(|(known, _)| *known == key).map(|(_, value)| value)
    }

    /// `others`, and as many of these with other keys as fit.
    pub(crate) fn overlaid(&self, others: &Self) -> Self {
        if others.is_empty() {
            return self.clone();
        }
        let kept = self.iter().filter(|(key, _)| others.get(key).is_none());
        let mut pairs: Vec<_> = others.iter().chain(kept).take(MAX_LABELS).collect();
        Self::from_pairs("labels", &mut pairs).unwrap_or_else(|_| others.clone())
    }

    /// "model=small, tier=batch".
    pub(crate) fn text(&self) -> String {
        self.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Whether these are among them, with the same values.
    pub fn include(&self, wanted: &Self) -> bool {
        wanted.iter().all(|(key, value)| self.get(key) == Some(value))
    }
}

/// The pairs in the result of [`Labels::packed`].
pub(crate) fn unpack(mut rest: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut next = move || {
        let (text, after) = rest.split_at(rest.bytes().position(|byte| byte == END)?);
        rest = &after[1..];
        Some(text)
    };
    std::iter::from_fn(move || Some((next()?, next()?)))
}

pub(crate) fn check_key(key: &str) -> Result<(), String> {
    if !key.starts_with(|c: char| c.is_ascii_alphanumeric()) {
        return Err("is a key that does not begin with a letter or digit".into());
    }
    if let Some(bad) = key.chars().find(|c| !(c.is_ascii_alphanumeric() || "._-/".contains(*c))) {
        return Err(format!(
            "is a key with {bad:?}; only letters, digits, '.', '_', '-' and '/' are allowed"
        ));
    }
    check_text(key)
}

/// Checks what clients attach: short, and without characters that upset a terminal.
pub(crate) fn check_text(text: &str) -> Result<(), String> {
    check_length(text)?;
    // Without an early exit, so that it is vectorised.
    if text.bytes().fold(true, |printable, byte| printable & matches!(byte, b' '..=b'~')) {
        return Ok(());
    }
    if text.chars().any(char::is_control) {
        return Err("has a control character".into());
    }
    // Version 12 stored other unprintable characters, so in a basic text only the edge refuses them.
    if is_basic_text(text) { Ok(()) } else { check_printable(text) }
}

/// Whether cluster version 12 has a text that passed [`check_text`].
#[inline]
pub(crate) fn is_basic_text(text: &str) -> bool {
    text.len() <= MAX_LABEL || text.chars().count() <= MAX_LABEL
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> Result<Labels, Malformed> {
        Labels::new("labels", pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())))
    }

    #[test]
    fn labels_are_the_same_in_any_order() {
        assert_eq!(labels(&[("a", "1"), ("b", "2")]), labels(&[("b", "2"), ("a", "1")]));
        assert_eq!(labels(&[]), Ok(Labels::default()));
    }

    #[test]
    fn packed_labels_come_back_as_they_were() {
        let pairs = [("a", ""), ("b", "gr\u{fc}n"), ("c", "")];
        assert_eq!(labels(&pairs).expect("labels").iter().collect::<Vec<_>>(), pairs);
    }

    #[test]
    fn bad_labels_are_refused() {
        let long = "a".repeat(256);
        for bad in [
            ("", "x"),
            ("-a", "x"),
            ("a b", "x"),
            (&long, "x"),
            ("a", &long),
            ("a", "\n"),
            ("a", "\0"),
            ("a", "\x7f"),
        ] {
            assert!(labels(&[bad]).is_err(), "{bad:?} was accepted");
        }
        assert!(labels(&[("a", "1"), ("a", "2")]).is_err());
        let many = (0..=MAX_LABELS).map(|number| (format!("k{number}"), String::new()));
        assert!(Labels::new("labels", many).is_err());
    }

    #[test]
    fn wanted_labels_are_included_when_all_values_are_equal() {
        let all = labels(&[("a", "1"), ("b", "2")]).expect("labels");
        assert!(all.include(&Labels::default()));
        assert!(all.include(&labels(&[("b", "2")]).expect("labels")));
        assert!(!all.include(&labels(&[("b", "1")]).expect("labels")));
        assert!(!all.include(&labels(&[("c", "1")]).expect("labels")));
    }
}
