//! Descriptions and examples, from the comments in the protos.

use prost_reflect::{FieldDescriptor, FileDescriptor, MethodDescriptor};
use serde_json::Value;

/// The comment above an item, with each paragraph on one line.
pub(super) fn of(file: &FileDescriptor, path: &[i32]) -> String {
    let mut locations = file.file_descriptor_proto().source_code_info.iter().flat_map(|info| &info.location);
    let comment =
        locations.find(|location| location.path == path).map_or("", |location| location.leading_comments());
    let paragraphs =
        comment.split("\n\n").map(|lines| lines.split_whitespace().collect::<Vec<_>>().join(" "));
    paragraphs.collect::<Vec<_>>().join("\n\n")
}

/// With the cluster version that the option `since` asks for.
pub(super) fn of_field(field: &FieldDescriptor) -> String {
    let (comment, options) = (of(&field.parent_file(), field.path()), field.options());
    let since =
        options.extensions().find(|(option, _)| option.name() == "since").and_then(|(_, it)| it.as_u32());
    match since {
        Some(since) => format!("{comment} Needs cluster version {since}.").trim_start().to_owned(),
        None => comment,
    }
}

/// The description, and the body in a last paragraph "Example: `{…}`"; `{}` without one.
pub(super) fn of_rpc(rpc: &MethodDescriptor) -> (String, Value) {
    let comment = of(&rpc.parent_file(), rpc.path());
    let (description, example) = comment.split_once("\n\nExample: ").unwrap_or((&comment, "{}"));
    let example = serde_json::from_str(example.trim_matches('`'));
    (description.to_owned(), example.unwrap_or_else(|error| panic!("the example of {}: {error}", rpc.name())))
}

/// The first clause.
pub(super) fn summary(description: &str) -> &str {
    let end = [". ", "; ", ": "].iter().filter_map(|mark| description.find(mark)).min();
    description[..end.unwrap_or(description.len())].trim_end_matches('.')
}
