//! W3C Trace Context: a caller's `traceparent` is logged, so that a trace leads to its command.

use std::fmt;
use std::sync::Arc;

/// A valid `traceparent`.
#[derive(Debug, Clone)]
pub(crate) struct Trace(Arc<str>);

impl Trace {
    /// An invalid one is ignored, as the standard asks. Later versions may append fields.
    pub(crate) fn parse(header: &[u8]) -> Option<Self> {
        let (text, rest) = str::from_utf8(header).ok()?.split_at_checked(55)?;
        let parts: Vec<_> = text.split('-').collect();
        let [version, trace, parent, _] = parts[..] else { return None };
        let is_valid = parts.iter().map(|part| part.len()).eq([2, 32, 16, 2])
            && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f' | b'-'))
            && [trace, parent].iter().all(|id| id.bytes().any(|byte| byte != b'0'))
            && version != "ff"
            && (rest.is_empty() || (version != "00" && rest.starts_with('-')));
        is_valid.then(|| Self(text.into()))
    }

    /// A mesh gives every request a `traceparent`, and samples few.
    pub(crate) fn is_sampled(&self) -> bool {
        self.0.ends_with(['1', '3', '5', '7', '9', 'b', 'd', 'f'])
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Logs at `info` if a condition holds, and otherwise at `debug`.
macro_rules! info_if {
    ($condition:expr, $($record:tt)+) => {
        if $condition { tracing::info!($($record)+) } else { tracing::debug!($($record)+) }
    };
}
pub(crate) use info_if;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_traceparent_is_taken() {
        let valid = format!("00-{}-{}-01", "a1".repeat(16), "b2".repeat(8));
        let sampled = |text: String| Trace::parse(text.as_bytes()).map(|trace| trace.is_sampled());
        assert_eq!(sampled(valid.clone()), Some(true));
        assert_eq!(sampled(valid.replace("-01", "-02")), Some(false));
        assert_eq!(sampled(valid.replace("00-", "01-") + "-more"), Some(true));
        for (from, to) in [("a1", "00"), ("a1", "A1"), ("00-", "ff-"), ("-01", "-01-more"), ("-01", "-1")] {
            assert_eq!(sampled(valid.replace(from, to)), None, "{to}");
        }
    }
}
