//! A YAML or JSON file of another program, which no message describes.

use std::path::Path;

use quorate_base::text_file;
use serde_json::Value as Json;

use super::tree::{Documents, Node, Value};
use super::{Failure, bytes_of, name_of, read, syntax, unreadable};

/// The first document, with every scalar as text.
pub(crate) fn untyped(file: &Path) -> Result<Json, Failure> {
    let text = text_file::utf8(bytes_of(file)?).map_err(|error| unreadable(file, &error))?;
    let mut documents = Documents::new(syntax::any(&text), text.len());
    let start = documents.next_document().and_then(|start| start.ok_or_else(read::nothing_in_it));
    let root = start.and_then(|_| documents.value()).map_err(|problem| problem.in_file(&name_of(file)))?;
    Ok(json(&root))
}

fn json(node: &Node) -> Json {
    match &node.value {
        Value::Null => Json::Null,
        Value::Text(text) => Json::String(text.to_string()),
        Value::List(items) => Json::Array(items.iter().map(json).collect()),
        Value::Mapping(entries) => {
            Json::Object(entries.iter().map(|(key, node)| (key.name.to_string(), json(node))).collect())
        }
    }
}
