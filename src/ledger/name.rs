//! Names of scopes and resources.

use std::fmt;
use std::hash::DefaultHasher;
use std::hash::Hasher as _;
use std::sync::Arc;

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

/// The name of a resource or of a kind of scope.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(Arc<str>);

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

/// What a byte is in a path. A sign cannot begin a segment.
const SLASH: u8 = 1;
const SIGN: u8 = 2;
const FORBIDDEN: u8 = 4;

const KINDS: [u8; 256] = {
    let (mut kinds, mut byte) = ([FORBIDDEN; 256], 0u8);
    while byte.is_ascii() {
        kinds[byte as usize] = match byte {
            b'/' => SLASH,
            b'.' | b'_' | b'-' => SIGN,
            _ if byte.is_ascii_alphanumeric() => 0,
            _ => FORBIDDEN,
        };
        byte += 1;
    }
    kinds
};

/// The rule, in one pass in which the processor has nothing to guess: every node reads every path of the log.
fn is_path(text: &[u8]) -> bool {
    let (mut slashes, mut begins, mut wrong) = (0, true, 0);
    for byte in text {
        let kind = KINDS[usize::from(*byte)];
        wrong |= if begins { kind } else { kind & FORBIDDEN };
        begins = kind == SLASH;
        slashes += usize::from(begins);
    }
    let are_short = || text.split(|byte| *byte == b'/').all(|segment| segment.len() <= MAX_NAME);
    wrong == 0 && !begins && slashes < MAX_DEPTH && (text.len() <= MAX_NAME || are_short())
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
    fn bad_names_are_refused() {
        for bad in ["", "A", "1a", "_a", "a-b", "a b", &"a".repeat(MAX_NAME + 1)] {
            assert!(Name::parse(bad).is_err(), "{bad:?} was accepted");
        }
        assert!(Name::parse("gpu_hours2").is_ok());
    }
}
