//! The id of a quota in URLs: `scope:resource` in unpadded Base64url, which no proxy rewrites.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;

pub fn of(scope: &str, resource: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode([scope, ":", resource].concat())
}

/// The scope and the resource of an id, or of `scope:resource` as it is: Base64 has no colon.
pub fn parse(id: &str) -> Option<(String, String)> {
    let name = match id.contains(':') {
        true => id.to_owned(),
        false => String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(id).ok()?).ok()?,
    };
    // A scope may have a colon, and a resource may not.
    name.rsplit_once(':').map(|(scope, resource)| (scope.to_owned(), resource.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_one_safe_segment_and_gives_the_names_back() {
        let names = ("aqua/Krebs:Süßwasser?".to_owned(), "nvidia.com/gpu".to_owned());
        let id = of(&names.0, &names.1);
        assert!(id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)), "{id}");
        assert_eq!(parse(&id).as_ref(), Some(&names));
        assert_eq!(parse("aqua/Krebs:Süßwasser?:nvidia.com/gpu"), Some(names));
    }

    #[test]
    fn no_word_of_a_route_is_an_id() {
        for word in ["overview", "utilization", "live", "usage", "templates", ""] {
            assert_eq!(parse(word), None, "{word}");
        }
    }
}
