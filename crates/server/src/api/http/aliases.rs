//! Short names for built-in resources, unless the ledger has a resource of that name.

use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use quorate_proto::v1;

use crate::service::{Caller, Failure, Service};

const ALIASES: [(&str, &str); 4] =
    [("cpu", "vcpus"), ("memory", "memory_gb"), ("storage", "storage_gb"), ("gpu", "concurrent_gpus")];

/// What a text says about a resource.
#[derive(PartialEq, Eq)]
enum Mention {
    Use,
    /// It is registered, changed or deleted, which is never done by an alias.
    Definition,
}

fn visit(message: &mut DynamicMessage, each: &mut impl FnMut(Mention, &mut String)) {
    let descriptor = message.descriptor();
    for (field, value) in message.fields_mut() {
        match value {
            Value::String(text) => match (descriptor.name(), field.name()) {
                ("Resource", "name") | ("UpdateResourceRequest" | "DeleteResourceRequest", "resource") => {
                    each(Mention::Definition, text);
                }
                (_, "resource") => each(Mention::Use, text),
                _ => {}
            },
            Value::Message(inner) => visit(inner, each),
            Value::List(items) => {
                items.iter_mut().filter_map(Value::as_message_mut).for_each(|item| visit(item, each));
            }
            _ => {}
        }
    }
}

/// An alias costs a read of the catalogue, as new as `read` asks: this node may not have applied a registration yet.
pub(super) async fn resolve(
    service: &Service,
    caller: &Caller,
    read: Option<v1::Read>,
    message: &mut DynamicMessage,
) -> Result<(), Failure> {
    let (mut used, mut defined) = (Vec::new(), Vec::new());
    visit(message, &mut |mention, text| {
        let names = if mention == Mention::Use { &mut used } else { &mut defined };
        let alias =
            ALIASES.iter().map(|(alias, _)| *alias).find(|alias| alias == text && !names.contains(alias));
        names.extend(alias);
    });
    used.retain(|alias| !defined.contains(alias));
    if used.is_empty() {
        return Ok(());
    }
    let free = service.unregistered(caller, read, used).await?;
    visit(message, &mut |_, text| {
        if let Some((_, name)) = ALIASES.iter().find(|(alias, _)| alias == text && free.contains(alias)) {
            (*name).clone_into(text);
        }
    });
    Ok(())
}
