//! Query parameters. Each is a field of the request, or of a message in it: `scope` or `filter.scope`, `labels[team]`.

use prost_reflect::{DynamicMessage, FieldDescriptor, MapKey, MessageDescriptor, ReflectMessage as _, Value};
use quorate_ledger::Malformed;

use super::json::names::Named;
use super::json::read::{Scalar, scalar};
use super::json::{Shape, names};

/// The fields of a request whose own fields are parameters.
fn groups(request: &MessageDescriptor) -> impl Iterator<Item = (FieldDescriptor, MessageDescriptor)> {
    request.fields().filter_map(|field| match Shape::of(&field) {
        Shape::Message(inner) if !field.is_list() => Some((field, inner)),
        _ => None,
    })
}

/// The fields that can be parameters.
pub(super) fn all(request: &MessageDescriptor) -> Vec<FieldDescriptor> {
    let inner = groups(request).flat_map(|(_, group)| group.fields().collect::<Vec<_>>());
    request.fields().chain(inner).filter(|field| !matches!(Shape::of(field), Shape::Message(_))).collect()
}

/// The field that a parameter sets, and the group that it is in.
fn find(request: &MessageDescriptor, name: &str) -> Option<(Option<FieldDescriptor>, Named)> {
    let is_plain = |named: &Named| !matches!(Shape::of(&named.field), Shape::Message(_));
    let within = |(field, group): (FieldDescriptor, MessageDescriptor)| {
        let name = name.strip_prefix(field.name()).and_then(|rest| rest.strip_prefix('.')).unwrap_or(name);
        Some((Some(field), names::find(&group, name).filter(is_plain)?))
    };
    names::find(request, name)
        .filter(is_plain)
        .map(|named| (None, named))
        .or_else(|| groups(request).find_map(within))
}

/// An empty value is as good as none, as forms and templates send them.
pub(super) fn read(request: &mut DynamicMessage, query: &str, given: &mut Vec<u32>) -> Result<(), Malformed> {
    let descriptor = request.descriptor();
    for (name, text) in form_urlencoded::parse(query.as_bytes()) {
        let malformed = |problem: String| Malformed::new(&*name, problem);
        let (field_name, key) = match name.strip_suffix(']').and_then(|name| name.split_once('[')) {
            Some((field_name, key)) => (field_name, Some(key)),
            None => (&*name, None),
        };
        let found = find(&descriptor, field_name);
        let (group, named) =
            found.ok_or_else(|| malformed(names::unknown(field_name, "parameter", all(&descriptor))))?;
        if text.is_empty() && key.is_none() {
            continue;
        }
        given.push(group.as_ref().unwrap_or(&named.field).number());
        let message = match &group {
            Some(group) => request.get_field_mut(group).as_message_mut().expect("a group is a message"),
            None => &mut *request,
        };
        set(message, &named, key, &text).map_err(malformed)?;
    }
    Ok(())
}

fn set(message: &mut DynamicMessage, named: &Named, key: Option<&str>, text: &str) -> Result<(), String> {
    let field = &named.field;
    let value = |text| scalar(field, named.is_spelled, Scalar::Parameter(text));
    match key {
        Some(key) if field.is_map() => {
            let map = message.get_field_mut(field).as_map_mut().expect("a map");
            let earlier = map.insert(MapKey::String(key.to_owned()), Value::String(text.to_owned()));
            earlier.map_or(Ok(()), |_| Err("is given twice".to_owned()))
        }
        Some(_) => Err("takes no key in brackets".to_owned()),
        None if field.is_map() => Err(format!("needs a key, as in {}[team]=ml", field.name())),
        None if field.is_list() => {
            let values = text.split(',').map(value).collect::<Result<Vec<_>, _>>()?;
            message.get_field_mut(field).as_list_mut().expect("a list").extend(values);
            Ok(())
        }
        None => {
            names::check_unset(message, field)?;
            message.set_field(field, value(text)?);
            Ok(())
        }
    }
}
