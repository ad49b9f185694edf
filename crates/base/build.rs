//! Generates `reason` from `reasons.toml`.

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=reasons.toml");
    let topics: toml::Table = fs::read_to_string("reasons.toml")?.parse()?;
    let (mut constants, mut codes, mut labels) = (String::new(), String::new(), String::new());
    for (name, fields) in topics.values().filter_map(toml::Value::as_table).flatten() {
        let field = |key| fields.get(key).and_then(toml::Value::as_str);
        let cause = field("cause").ok_or(format!("{name} has no cause"))?;
        writeln!(constants, "#[doc = {cause:?}]\npub const {name}: &str = {name:?};")?;
        if let Some(code) = field("code") {
            writeln!(codes, "{name} => Code::{code},")?;
        }
        if let Some(label) = field("label") {
            writeln!(labels, "{name} => {label:?},")?;
        }
    }
    let source = format!(
        "{constants}
        /// The status code of a rejection.
        #[cfg(feature = \"runtime\")]
        pub fn code(reason: &str) -> tonic::Code {{
            use tonic::Code;
            match reason {{ {codes} _ => Code::FailedPrecondition }}
        }}
        /// The kind of a rejection, in a few words.
        pub fn label(reason: &str) -> &'static str {{
            match reason {{ {labels} _ => \"precondition failed\" }}
        }}"
    );
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("reason.rs"), source)?)
}
