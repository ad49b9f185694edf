//! Keeps control and bidirectional characters away from terminals. An escape is `\u001b`, as in JSON, so escaping a
//! JSON text does not change its value.

use std::borrow::Cow;
use std::fmt::Write as _;

/// The characters that the ledger refuses in names.
pub fn is_unprintable(c: char) -> bool {
    matches!(
        u32::from(c),
        0..=0x1F
            | 0x7F..=0x9F
            | 0xAD
            | 0x61C
            | 0x200B
            | 0x200E
            | 0x200F
            | 0x2028..=0x202E
            | 0x2060..=0x2064
            | 0x2066..=0x206F
            | 0xFEFF
            | 0xFFF9..=0xFFFB
            | 0xFFFE
            | 0xFFFF
    )
}

/// Escapes each unprintable character unless `keep` wants it; `keep` sees the text from there on.
fn escape(text: &str, keep: impl Fn(&str) -> bool) -> Cow<'_, str> {
    // Without a branch for each byte: exports pass here.
    if text.bytes().fold(true, |plain, byte| plain & matches!(byte, b' '..=b'~')) {
        return text.into();
    }
    let (mut escaped, mut copied) = (String::new(), 0);
    for (at, c) in text.char_indices().filter(|(at, c)| is_unprintable(*c) && !keep(&text[*at..])) {
        escaped.push_str(&text[copied..at]);
        copied = at + c.len_utf8();
        match c {
            '\n' => escaped.push_str("\\n"),
            c => write!(escaped, "\\u{:04x}", u32::from(c)).expect("a string takes all"),
        }
    }
    if copied == 0 { text.into() } else { (escaped + &text[copied..]).into() }
}

/// A text that stays on its line.
pub fn line(text: &str) -> Cow<'_, str> {
    escape(text, |_| false)
}

/// A text that keeps its line breaks and tabs.
pub fn lines(text: &str) -> Cow<'_, str> {
    if text.bytes().fold(true, |plain, byte| plain & matches!(byte, b' '..=b'~' | b'\n')) {
        return text.into();
    }
    escape(text, |rest| rest.starts_with(['\n', '\t']))
}

/// A message that may quote input. It continues only on indented lines, so input cannot forge another message.
pub fn message(text: &str) -> Cow<'_, str> {
    escape(text.trim_end_matches('\n'), |rest| rest.starts_with("\n  "))
}

/// A text that no spreadsheet takes for a formula. In many locales a cell also begins after a semicolon.
pub fn csv_cell(text: &str) -> String {
    let defused = |part: &str| {
        let start = part.trim_start_matches(|c: char| c.is_whitespace() || c == '"');
        let is_formula = start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
        format!("{}{part}", if is_formula { "'" } else { "" })
    };
    line(text).split_inclusive(';').map(defused).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unprintable_characters_are_escaped() {
        assert_eq!(line("Müller 👩‍🔬 \\"), "Müller 👩‍🔬 \\");
        assert_eq!(line("a\x1b[31m\u{9b}\u{202e}\nb"), r"a\u001b[31m\u009b\u202e\nb");
        assert_eq!(lines("a\r\n\tb"), "a\\u000d\n\tb");
        assert_eq!(message("a\nerror: forged\n  more\n"), "a\\nerror: forged\n  more");
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let text: String =
            ('\0'..='\u{FFFF}').filter(|c| is_unprintable(*c)).flat_map(|c| ['\\', c]).collect();
        let json = serde_json::to_string(&text).expect("JSON");
        let escaped = lines(&json);
        assert!(escaped.is_ascii());
        assert_eq!(serde_json::from_str::<String>(&escaped).expect("JSON"), text);
    }

    #[test]
    fn no_cell_begins_a_formula() {
        for formula in ["=1+1", "+1", "-1", "@SUM(A1)", "  =1", "＝1"] {
            assert_eq!(csv_cell(formula), format!("'{formula}"));
        }
        assert_eq!(csv_cell("a;=1"), "a;'=1");
        assert_eq!(csv_cell("a; \"+1"), "a;' \"+1");
        assert_eq!(csv_cell("\t=1\n=2"), "\\u0009=1\\n=2");
        assert_eq!(csv_cell("acme/a-b; tier=pro"), "acme/a-b; tier=pro");
    }
}
