//! Label selectors as in Kubernetes, and path patterns.

use crate::Labels;
use crate::value::{check_key, check_printable, check_text};

const MAX_SELECTOR_BYTES: usize = 1024;
const MAX_PATTERN_BYTES: usize = 256;

/// Requirements on labels, all of which must hold.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Selector {
    text: Box<str>,
    requirements: Vec<Requirement>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Requirement {
    text: Box<str>,
    key: Box<str>,
    /// Without them any value will do.
    values: Option<Vec<Box<str>>>,
    negated: bool,
}

impl Selector {
    /// Reads `a=b,c!=d,e in (f,g),h notin (i),j,!k`. The empty text matches all labels.
    pub fn parse(text: &str) -> Result<Self, String> {
        check(text, MAX_SELECTOR_BYTES)?;
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let mut in_list = false;
        let parts = text.split(|c| {
            in_list = c == '(' || in_list && c != ')';
            c == ',' && !in_list
        });
        let requirement = |part: &str| {
            Requirement::parse(part).ok_or_else(|| {
                format!("has {part:?}, which is not like key=value, key!=value, key in (a,b), key notin (a,b), key or !key")
            })
        };
        let requirements = parts.map(str::trim).map(requirement).collect::<Result<_, _>>()?;
        Ok(Self { text: text.trim().into(), requirements })
    }

    /// As it was written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The first requirement that the labels fail.
    pub fn unmet(&self, labels: &Labels) -> Option<&str> {
        self.requirements.iter().find(|requirement| !requirement.holds(labels)).map(|unmet| &*unmet.text)
    }
}

impl Requirement {
    fn parse(text: &str) -> Option<Self> {
        let (key, values, negated) = if let Some((head, list)) = text.split_once('(') {
            let (key, operator) =
                head.trim_end().rsplit_once(' ').filter(|(_, word)| matches!(*word, "in" | "notin"))?;
            let list = list.strip_suffix(')').filter(|list| !list.trim().is_empty())?;
            (key, Some(list), operator == "notin")
        } else if let Some((key, value)) = text.split_once("!=") {
            (key, Some(value), true)
        } else if let Some((key, value)) = text.split_once("==").or_else(|| text.split_once('=')) {
            (key, Some(value), false)
        } else {
            (text.strip_prefix('!').unwrap_or(text), None, text.starts_with('!'))
        };
        let values: Option<Vec<Box<str>>> =
            values.map(|list| list.split(',').map(|value| value.trim().into()).collect());
        let is_valid = check_key(key.trim()).is_ok()
            && values
                .iter()
                .flatten()
                .all(|value| check_text(value).is_ok() && !value.contains(['(', ')', '=', '"']));
        is_valid.then(|| Self { text: text.into(), key: key.trim().into(), values, negated })
    }

    fn holds(&self, labels: &Labels) -> bool {
        let is_listed =
            |value| self.values.as_ref().is_none_or(|values| values.iter().any(|listed| &**listed == value));
        labels.get(&self.key).is_some_and(is_listed) != self.negated
    }
}

/// A glob over relative paths. The empty one matches all.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Pattern(Box<str>);

impl Pattern {
    /// `*` is any text within a segment, and `**` any number of segments.
    pub fn parse(text: &str) -> Result<Self, String> {
        check(text, MAX_PATTERN_BYTES)?;
        if !text.is_empty() && text.split('/').any(str::is_empty) {
            return Err("has an empty segment; it is relative to the rule's scope, like teams/*".into());
        }
        if text.split('/').any(|segment| segment != "**" && segment.contains("**")) {
            return Err("has ** within a segment; it stands alone, as in **/dev".into());
        }
        if text.contains(['?', '[', '{']) {
            return Err("has a wildcard other than * and **".into());
        }
        Ok(Self(text.into()))
    }

    /// As it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn begins_with(&self, segment: &str) -> bool {
        self.0.split('/').next().is_some_and(|first| Self(first.into()).matches(segment))
    }

    /// Whether it matches the whole path.
    pub fn matches(&self, relative: &str) -> bool {
        let segment =
            |pattern: &str, name: &str| glob(pattern.bytes(), name.bytes(), b'*', |one, other| one == other);
        self.0.is_empty() || glob(self.0.split('/'), relative.split('/'), "**", segment)
    }
}

fn check(text: &str, most: usize) -> Result<(), String> {
    if text.len() > most {
        return Err(format!("has more than {most} bytes"));
    }
    check_printable(text)
}

/// Backtracks to the last star only, so that no pattern takes exponential time.
fn glob<T: Copy + PartialEq, I: Iterator<Item = T> + Clone>(
    mut pattern: I,
    mut text: I,
    star: T,
    fits: impl Fn(T, T) -> bool,
) -> bool {
    let mut resume = None;
    loop {
        match pattern.next() {
            Some(wanted) if wanted == star => resume = Some((pattern.clone(), text.clone())),
            Some(wanted) if text.next().is_some_and(|found| fits(wanted, found)) => {}
            None if text.next().is_none() => return true,
            _ => {
                let Some((after_star, rest)) = &mut resume else { return false };
                if rest.next().is_none() {
                    return false;
                }
                (pattern, text) = (after_star.clone(), rest.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_mean_what_they_mean_in_kubernetes() {
        let labels =
            Labels::new("", [("tier".into(), "pro".into()), ("env".into(), "dev".into())]).expect("labels");
        let holds = |text| Selector::parse(text).expect(text).unmet(&labels).is_none();
        for text in
            ["", "tier=pro", "tier == pro", "zone!=a", "env in (test, dev),tier", "zone notin (a)", "!zone"]
        {
            assert!(holds(text), "{text}");
        }
        for text in
            ["tier=free", "tier!=pro", "zone in (a)", "env notin(dev,test)", "tier,zone", "!env", "zone="]
        {
            assert!(!holds(text), "{text}");
        }
        for text in
            ["a,", "=b", "a in ()", "a in (b", "a of (b)", "a=b c=d", "!a=b", "a: b", "a=\"b\"", "a\n"]
        {
            assert!(Selector::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_star_stays_within_its_segment() {
        let matches = |pattern, path| Pattern::parse(pattern).expect(pattern).matches(path);
        for (pattern, path) in
            [("*", "a"), ("", "a/b"), ("**/b", "b"), ("**/b", "b/a/b"), ("a*b/*", "abab/c")]
        {
            assert!(matches(pattern, path), "{pattern} {path}");
        }
        for (pattern, path) in [("*", "a/b"), ("*/*", "a"), ("**/b", "b/a"), ("a*b", "aba"), ("a", "ab")] {
            assert!(!matches(pattern, path), "{pattern} {path}");
        }
    }
}
