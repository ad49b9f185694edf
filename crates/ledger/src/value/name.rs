//! Names of scopes and resources.

use std::borrow::Borrow;
use std::fmt;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;

use smol_str::SmolStr;

use super::{MAX_BYTES, check_length, check_printable, is_space};

/// Most segments of a path.
pub const MAX_DEPTH: usize = 16;

/// Most characters of a kind of scope, and of a segment or a resource name at cluster version 12.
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
    pub(crate) hash: u32,
    /// Whether cluster version 12 has it. It lies in the padding.
    is_basic: bool,
}

impl Path {
    fn new(text: Arc<str>, is_basic: bool) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(text.as_bytes());
        let [a, b, c, d, ..] = hasher.finish().to_le_bytes();
        Self { text, hash: u32::from_le_bytes([a, b, c, d]), is_basic }
    }

    /// Checks a path: 1 to 16 segments, each 1 to 255 bytes of printable characters, without white space at its ends,
    /// and not "." or "..".
    pub fn parse(text: &str) -> Result<Self, NameError> {
        let is_basic = is_basic_path(text.as_bytes());
        if !is_basic {
            check_extended_path(text).map_err(NameError)?;
        }
        Ok(Self::new(text.into(), is_basic))
    }

    /// A child of this path. The caller has checked the name.
    pub(crate) fn child(&self, name: &str) -> Self {
        Self::new(format!("{}/{name}", self.text).into(), self.is_basic && is_basic_path(name.as_bytes()))
    }

    /// Whether cluster version 12 has it.
    #[inline]
    pub fn is_basic(&self) -> bool {
        self.is_basic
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
        let (above, _) = self.text.rsplit_once('/')?;
        Some(Self::new(above.into(), self.is_basic || is_basic_path(above.as_bytes())))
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

/// The name of a resource, a template or a kind of scope. Each event has several copies; those of a short one share nothing,
/// so that nobody has to count them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(SmolStr);

impl Name {
    /// Checks the name of a resource or a template: 1 to 255 bytes of printable characters, without white space, and
    /// without the ':' and '=' at which a line splits.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        if !is_basic_name(text.as_bytes()) {
            check_extended_name(text).map_err(NameError)?;
        }
        Ok(Self(text.into()))
    }

    /// Checks a kind of scope: lower-case letters, digits and '_', beginning with a letter, 1 to 63.
    pub fn parse_kind(text: &str) -> Result<Self, NameError> {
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

impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[inline]
fn is_basic_name(text: &[u8]) -> bool {
    matches!(text.first(), Some(b'a'..=b'z'))
        && text.len() <= MAX_NAME
        && text.iter().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
}

fn check_extended_name(text: &str) -> Result<(), String> {
    if text.is_empty() {
        return Err("is empty".into());
    }
    check_length(text)?;
    check_printable(text)?;
    match text.chars().find(|c| matches!(c, ':' | '=') || is_space(*c)) {
        Some(bad) => Err(format!("has {bad:?}; a name has no white space, ':' or '='")),
        None => Ok(()),
    }
}

/// The rule of cluster version 12: segments of up to 63 letters, digits, '.', '_' and '-' that begin with a letter or
/// digit. In a form that the processor applies to many bytes at once: every node reads every path of the log.
fn is_basic_path(text: &[u8]) -> bool {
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

/// Says which segment is the first that is wrong, or that there are too many.
fn check_extended_path(text: &str) -> Result<(), String> {
    if text.is_empty() {
        return Err("is empty; a path is like \"acme/ml\"".into());
    }
    let mut segments = text.split('/');
    segments.by_ref().take(MAX_DEPTH).try_for_each(check_segment)?;
    segments.next().map_or(Ok(()), |_| Err(format!("has more than {MAX_DEPTH} segments")))
}

fn check_segment(segment: &str) -> Result<(), String> {
    if segment.len() > MAX_BYTES {
        return Err(format!("has a segment of {} bytes, at most {MAX_BYTES} are allowed", segment.len()));
    }
    check_printable(segment)?;
    match segment {
        "" => Err("has an empty segment".into()),
        "." | ".." => Err(format!("has the segment {segment:?}; write the whole path from its root")),
        _ if segment.starts_with(is_space) || segment.ends_with(is_space) => {
            Err(format!("has white space at an end of the segment {segment:?}; remove it"))
        }
        _ => Ok(()),
    }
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
        let long = "ä".repeat(128);
        let deep = ["a"; MAX_DEPTH + 1].join("/");
        let bad = [
            ("", "is empty"),
            ("/", "an empty segment"),
            ("a/", "an empty segment"),
            ("/a", "an empty segment"),
            ("a//b", "an empty segment"),
            ("a /b", "white space"),
            ("a/\u{a0}b", "white space"),
            ("a/.", "the segment \".\""),
            ("a/..", "the segment \"..\""),
            ("a\n", "the control character '\\n'"),
            ("a\u{9b}", "the control character"),
            ("a\u{202e}b", "the bidirectional character '\\u{202e}'"),
            ("a\u{2028}b", "the line-breaking character"),
            ("\u{feff}a", "the invisible character"),
            (&long, "a segment of 256 bytes"),
            (&deep, "more than 16 segments"),
        ];
        for (bad, why) in bad {
            let told = Path::parse(bad).expect_err("it is no path").to_string();
            assert!(told.contains(why), "{bad:?}: {told}");
        }
        for good in ["a", "A.b_c-1/2", &"a".repeat(MAX_NAME), &["a"; MAX_DEPTH].join("/")] {
            assert!(Path::parse(good).is_ok_and(|path| path.is_basic()), "{good:?}");
        }
    }

    #[test]
    fn a_path_knows_whether_it_is_basic_however_it_was_made() {
        let org = Path::parse("org").expect("a path");
        for name in
            ["pat@example.org", "oidc|1", "a:b=c", "Müller", "a b", "-a", "...", &"a".repeat(MAX_BYTES)]
        {
            let path = Path::parse(&format!("org/{name}")).expect(name);
            assert!(!path.is_basic(), "{name}");
            assert_eq!((org.child(name), path.parent()), (path.clone(), Some(org.clone())));
            assert_eq!(path.child("a").parent(), Some(path));
        }
        assert_eq!(size_of::<Path>(), size_of::<(Arc<str>, u32)>());
    }

    fn is_basic_segment(segment: &str) -> bool {
        segment.len() <= MAX_NAME
            && segment.starts_with(|c: char| c.is_ascii_alphanumeric())
            && segment.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    }

    #[test]
    fn every_character_is_judged_alike_wherever_it_stands() {
        for length in 1..140 {
            let good: String = "abcdef/".chars().cycle().take(length).collect();
            for (at, byte) in (0..length).flat_map(|at| (0..128u8).map(move |byte| (at, byte))) {
                let text = format!("{}{}{}", &good[..at], char::from(byte), &good[at + 1..]);
                let is_good = text.split('/').count() <= MAX_DEPTH && text.split('/').all(is_basic_segment);
                assert_eq!(is_basic_path(text.as_bytes()), is_good, "{text:?}");
                assert!(!is_good || check_extended_path(&text).is_ok(), "{text:?}");
            }
        }
    }

    #[test]
    fn bad_names_are_refused() {
        for bad in ["", "a b", "a:b", "a=b", "a\u{202e}", &"a".repeat(MAX_BYTES + 1)] {
            assert!(Name::parse(bad).is_err() && Name::parse_kind(bad).is_err(), "{bad:?} was accepted");
        }
        for extended in ["A", "1a", "_a", "a-b", "nvidia.com/gpu", &"a".repeat(MAX_NAME + 1)] {
            assert!(Name::parse(extended).is_ok() && !is_basic_name(extended.as_bytes()), "{extended}");
            assert!(Name::parse_kind(extended).is_err(), "{extended} is a kind");
        }
        assert!(is_basic_name(b"gpu_hours2"));
    }
}
