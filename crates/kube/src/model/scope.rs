//! The scope that an object is charged to. A namespace maps to one scope, or to one for each submitter below a team, as
//! in `lab/vision/{user}`.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::marks::SUBMITTER;
use super::object::{MAX_TEXT_BYTES, Object};

/// With `%` among them, two names never share a segment.
const ENCODED: &AsciiSet = &CONTROLS.add(b'/').add(b'%').add(b' ');

/// The source of the last segment of a pod's scope.
#[derive(Debug, PartialEq)]
pub(crate) enum Placeholder<'a> {
    User,
    /// This label of the pod, if a trusted account creates it. Otherwise the user.
    Label(&'a str),
}

/// `None` if the whole namespace has one scope.
pub(crate) fn placeholder(mapped: &str) -> Result<Option<Placeholder<'_>>, String> {
    let (team, rest) = mapped.split_once("/{").unwrap_or((mapped, ""));
    let key = rest.strip_prefix("label:").and_then(|key| key.strip_suffix('}'));
    let is_plain = |text: &str| !text.is_empty() && !text.contains(['{', '}']);
    match key {
        _ if !mapped.contains('{') => Ok(None),
        None if is_plain(team) && rest == "user}" => Ok(Some(Placeholder::User)),
        Some(key) if is_plain(team) && is_plain(key) => Ok(Some(Placeholder::Label(key))),
        _ => Err(format!(
            "the quorate.io/scope of the namespace is \"{mapped:.100}\"; only its last segment can be {{user}} or \
             {{label:KEY}}"
        )),
    }
}

/// An object without a submitter is charged to the team.
pub(crate) fn resolve(mapped: &str, submitter: Option<&str>) -> String {
    match (mapped.split_once("/{"), submitter) {
        (Some((team, _)), Some(submitter)) => format!("{team}/{submitter}"),
        (Some((team, _)), None) => team.to_owned(),
        (None, _) => mapped.to_owned(),
    }
}

/// The stamp of a pod or a pod template.
pub(crate) fn submitter(pod: &Object) -> Option<&str> {
    pod.spec.containers.as_ref()?;
    pod.metadata.annotations.get(SUBMITTER).map(String::as_str).filter(|stamp| !stamp.contains('/'))
}

/// A user's name as one segment of a scope.
pub(crate) fn segment(name: &str) -> Result<String, String> {
    let segment = utf8_percent_encode(name, ENCODED).to_string();
    if matches!(name, "" | "." | "..") || segment.len() > MAX_TEXT_BYTES {
        return Err(format!("the user name \"{name:.64}\" cannot name a scope"));
    }
    Ok(segment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_segment_can_be_a_placeholder() {
        assert_eq!(placeholder("lab/vision"), Ok(None));
        assert_eq!(placeholder("lab/vision/{user}"), Ok(Some(Placeholder::User)));
        assert_eq!(
            placeholder("lab/{label:hub.example/user}"),
            Ok(Some(Placeholder::Label("hub.example/user")))
        );
        for mapped in
            ["{user}", "lab/{user}/jobs", "lab/{team}", "lab/u-{user}", "lab/{label:}", "lab/{user}/{user}"]
        {
            assert!(placeholder(mapped).is_err(), "{mapped}");
        }
    }

    #[test]
    fn a_name_is_one_segment_that_no_other_name_has() {
        assert_eq!(segment("https://id.example#ada@lab").as_deref(), Ok("https:%2F%2Fid.example#ada@lab"));
        assert_eq!(segment("a%2Fb ").as_deref(), Ok("a%252Fb%20"));
        assert!(segment("..").is_err() && segment(&"/".repeat(86)).is_err());
    }
}
