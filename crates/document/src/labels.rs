//! Labels as people write them.

use std::collections::BTreeMap;

/// A label, `KEY=VALUE`. The value may be empty and may have more '='.
pub fn label(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("", _)) => Err("the key is missing before the '=': write KEY=VALUE".to_owned()),
        Some((key, value)) => Ok((key.to_owned(), value.to_owned())),
        None => Err("there is no '=': write KEY=VALUE, for example team=vision".to_owned()),
    }
}

/// Labels as they were given, one option each.
///
/// # Errors
///
/// When a key is given twice.
pub fn labels(given: Vec<(String, String)>) -> Result<BTreeMap<String, String>, String> {
    let mut labels = BTreeMap::new();
    for (key, value) in given {
        if labels.contains_key(&key) {
            return Err(format!("the label {key} is given twice"));
        }
        labels.insert(key, value);
    }
    Ok(labels)
}
