//! Label caps: caps on the use with one label, or on that with each of its values.

use std::fmt;
use std::sync::Arc;

use sha2::{Digest as _, Sha256};

use super::Cap;
use crate::Labels;
use crate::value::{Every, check_key, check_text};

pub const MAX_LABEL_CAPS: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LabelCap<A> {
    pub cap: Cap<A>,
    pub selector: CapSelector,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CapSelector {
    pub(crate) key: Arc<str>,
    /// `None` counts each value apart.
    pub(crate) value: Option<Arc<str>>,
    hash: u64,
}

/// For row keys. Callers choose label values, so it must resist second preimages.
pub(crate) fn short_hash(text: &str) -> u64 {
    Sha256::digest(text)[..8].iter().fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

impl CapSelector {
    /// Reads `model=large` or `session=*`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let one_label =
            text.split_once('=').filter(|(_, value)| !value.is_empty() && !value.contains(['=', ',']));
        let (key, value) = one_label.ok_or("is not one label, like model=large or session=*")?;
        check_key(key).and_then(|()| check_text(value))?;
        if value != "*" && value.contains('*') {
            return Err("has a pattern: * stands alone, for each value".into());
        }
        Ok(Self { key: key.into(), value: (value != "*").then(|| value.into()), hash: short_hash(text) })
    }

    pub fn is_per_value(&self) -> bool {
        self.value.is_none()
    }

    /// The value under which it counts a request, if it does. A missing label is empty.
    pub fn value_in<'a>(&self, labels: &'a Labels) -> Option<&'a str> {
        let value = labels.get(&self.key).unwrap_or_default();
        self.value.as_deref().is_none_or(|own| own == value).then_some(value)
    }
}

impl fmt::Display for CapSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, self.value.as_deref().unwrap_or("*"))
    }
}

impl<A> LabelCap<A> {
    /// Its window and its selector identify it, so it keeps its use when its amount changes.
    pub(crate) fn id(&self) -> u64 {
        cap_id(self.cap.every, Some(&self.selector))
    }
}

pub(crate) fn cap_id(every: Every, selector: Option<&CapSelector>) -> u64 {
    selector.map_or(0, |it| it.hash) ^ every.mean_ms()
}
