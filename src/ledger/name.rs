//! Names of scopes and resources.

use std::fmt;
use std::hash::DefaultHasher;
use std::hash::Hasher as _;
use std::sync::Arc;

use smol_str::SmolStr;

/// Most segments of a path.
pub const MAX_DEPTH: usize = 16;

/// Most characters of a segment or a resource name.
pub const MAX_NAME: usize = 63;

/// Why a text is no name; reads after the name of the field.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NameError(String);

/// The address of a scope: segments joined by '/', the first naming the tree.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Path {
    text: Arc<str>,
    /// Of the text, to find its scope by: made once, however often that is looked for. The same in every process: it
    /// decides nothing, but searches should be as long everywhere.
    pub(super) hash: u32,
}

impl Path {
    fn new(text: Arc<str>) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(text.as_bytes());
        let [a, b, c, d, ..] = hasher.finish().to_le_bytes();
        Self { text, hash: u32::from_le_bytes([a, b, c, d]) }
    }

    /// Checks a path: 1 to 16 segments of letters, digits, '.', '_' and '-', each beginning with
    /// a letter or digit and at most 63 characters long.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        if is_path(text.as_bytes()) { Ok(Self::new(text.into())) } else { Err(why_no_path(text)) }
    }

    /// A child of this path. The caller has checked the name.
    pub(crate) fn child(&self, name: &str) -> Self {
        Self::new(format!("{}/{name}", self.text).into())
    }

    /// The segments from the root down.
    pub fn segments(&self) -> impl Iterator<Item = &str> {
        self.text.split('/')
    }

    /// The first segment: the tree.
    pub fn tree(&self) -> &str {
        self.text.split('/').next().unwrap_or(&self.text)
    }

    /// The last segment.
    pub fn name(&self) -> &str {
        self.text.rsplit('/').next().unwrap_or(&self.text)
    }

    /// The path of the scope above; `None` at the root of a tree.
    pub fn parent(&self) -> Option<Path> {
        self.text.rsplit_once('/').map(|(above, _)| Self::new(above.into()))
    }

    /// Whether this path is `other` or lies below it.
    pub fn is_within(&self, other: &Path) -> bool {
        self.text.strip_prefix(&*other.text).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// The path as text.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

/// Without its hash, which may be another one in another build.
impl fmt::Debug for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Path").field(&self.text).finish()
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The name of a resource or of a kind of scope. Each event has several copies; those of a short one share nothing,
/// so that nobody has to count them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(SmolStr);

impl Name {
    /// Checks a name: lower-case letters, digits and '_', beginning with a letter, 1 to 63.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        let Some(first) = text.chars().next() else {
            return Err(NameError("is empty".into()));
        };
        if text.len() > MAX_NAME {
            return Err(NameError(format!("is {} bytes long, at most {MAX_NAME} are allowed", text.len())));
        }
        if !first.is_ascii_lowercase() {
            return Err(NameError(format!("begins with {first:?}; it must begin with a lower-case letter")));
        }
        if let Some(bad) = text.chars().find(|c| !matches!(c, 'a'..='z' | '0'..='9' | '_')) {
            return Err(NameError(format!("has {bad:?}; only a-z, 0-9 and '_' are allowed")));
        }
        Ok(Self(text.into()))
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The rule, in a form that the processor applies to many bytes at once: every node reads every path of the log.
fn is_path(text: &[u8]) -> bool {
    const AT_ONCE: usize = 64;
    let (mut slashes, mut last, mut wrong) = (0, b'/', false);
    for part in text.chunks(AT_ONCE) {
        // Behind the byte before them, and before letters, which are never wrong.
        let mut bytes = [b'a'; 1 + AT_ONCE];
        bytes[0] = last;
        bytes[1..=part.len()].copy_from_slice(part);
        last = bytes[part.len()];
        let mut found = 0u8;
        for (&before, &byte) in bytes.iter().zip(&bytes[1..]) {
            let is_sign = matches!(byte, b'-'..=b'/') | (byte == b'_');
            wrong |= !(byte.is_ascii_alphanumeric() | (is_sign & (before != b'/')));
            found = found.wrapping_add(u8::from(byte == b'/'));
        }
        slashes += usize::from(found);
    }
    let are_short = || text.split(|byte| *byte == b'/').all(|segment| segment.len() <= MAX_NAME);
    !wrong && last != b'/' && slashes < MAX_DEPTH && (text.len() <= MAX_NAME || are_short())
}

/// What is wrong with a text that is no path: its first segment that is wrong, or that it has too many.
fn why_no_path(text: &str) -> NameError {
    if text.is_empty() {
        return NameError("is empty; a path is like \"acme/ml\"".into());
    }
    let wrong = text.split('/').take(MAX_DEPTH).find_map(why_no_segment);
    NameError(wrong.unwrap_or_else(|| format!("has more than {MAX_DEPTH} segments")))
}

fn why_no_segment(segment: &str) -> Option<String> {
    let Some(first) = segment.chars().next() else {
        return Some("has an empty segment".into());
    };
    if segment.len() > MAX_NAME {
        return Some(format!("has a segment of {} bytes, at most {MAX_NAME} are allowed", segment.len()));
    }
    if !first.is_ascii_alphanumeric() {
        return Some(format!(
            "has a segment that begins with {first:?}; it must begin with a letter or digit"
        ));
    }
    let bad = segment.chars().find(|c| !(c.is_ascii_alphanumeric() || "._-".contains(*c)))?;
    Some(format!("has {bad:?}; only letters, digits, '.', '_' and '-' are allowed between the '/'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_within_itself_and_its_ancestors_only() {
        let path = |text| Path::parse(text).expect("a path");
        assert!(path("acme/ml").is_within(&path("acme")));
        assert!(path("acme/ml").is_within(&path("acme/ml")));
        assert!(!path("acme2/ml").is_within(&path("acme")));
        assert!(!path("acme").is_within(&path("acme/ml")));
    }

    #[test]
    fn bad_paths_are_refused() {
        let long = "a".repeat(MAX_NAME + 1);
        let deep = ["a"; MAX_DEPTH + 1].join("/");
        let bad = [
            ("", "is empty"),
            ("/", "an empty segment"),
            ("a/", "an empty segment"),
            ("/a", "an empty segment"),
            ("a//b", "an empty segment"),
            ("-a", "begins with '-'"),
            ("a b", "has ' '"),
            ("ä", "begins with 'ä'"),
            ("a/..", "begins with '.'"),
            ("a\n", "has '\\n'"),
            (&long, "a segment of 64 bytes"),
            (&deep, "more than 16 segments"),
        ];
        for (bad, why) in bad {
            let told = Path::parse(bad).expect_err("it is no path").to_string();
            assert!(told.contains(why), "{bad:?}: {told}");
        }
        for good in ["a", "A.b_c-1/2", &"a".repeat(MAX_NAME), &["a"; MAX_DEPTH].join("/")] {
            assert!(Path::parse(good).is_ok(), "{good:?} was refused");
        }
    }

    #[test]
    fn every_character_is_judged_alike_wherever_it_stands() {
        for length in 1..140 {
            let good: String = "abcdef/".chars().cycle().take(length).collect();
            for (at, byte) in (0..length).flat_map(|at| (0..128u8).map(move |byte| (at, byte))) {
                let text = format!("{}{}{}", &good[..at], char::from(byte), &good[at + 1..]);
                let is_good = text.split('/').count() <= MAX_DEPTH
                    && text.split('/').find_map(why_no_segment).is_none();
                assert_eq!(is_path(text.as_bytes()), is_good, "{text:?}");
            }
        }
    }

    #[test]
    fn bad_names_are_refused() {
        for bad in ["", "A", "1a", "_a", "a-b", "a b", &"a".repeat(MAX_NAME + 1)] {
            assert!(Name::parse(bad).is_err(), "{bad:?} was accepted");
        }
        assert!(Name::parse("gpu_hours2").is_ok());
    }
}
