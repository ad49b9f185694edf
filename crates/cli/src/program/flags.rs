//! Names the user's own flag or argument where a node names a field of its request.

use clap::{Arg, ArgMatches};
use quorate_client::v1;
use quorate_describe::malformed_sentence;

use super::definition::definition_for;

/// The arguments that a field can come from, where that is not just its name without `_ms`.
const ALIASES: &[(&str, &[&str])] = &[
    ("start", &["from"]),
    ("expires_at", &["expires"]),
    ("end", &["until"]),
    ("effective_at", &["at"]),
    ("filter.from", &["since"]),
    ("filter.to", &["until"]),
    ("filter.kinds", &["kind"]),
    ("filter.actor", &["by"]),
    ("filter.request_id", &["request"]),
    ("path", &["scope", "from"]),
    ("scope", &["path"]),
    ("resource", &["name"]),
    ("booking_id", &["booking"]),
    ("to", &["until"]),
    ("hold_id", &["hold"]),
    ("key", &["idempotency_key"]),
    ("cap_changes", &["caps"]),
    ("schedule_id", &["id"]),
    ("through_revision", &["through"]),
    ("from_revision", &["from"]),
    ("to_revision", &["to"]),
    ("read", &["at"]),
    ("quorate-actor", &["actor"]),
    ("quorate-reason", &["why"]),
];

/// The verb that was run, and what it was given.
struct Verb {
    definition: clap::Command,
    given: ArgMatches,
}

/// The problem of a malformed field in the words of the command line; `None` if no argument accounts for the field.
pub(crate) fn malformed_text(invocation: &[String], malformed: &v1::rejection::Malformed) -> Option<String> {
    let verb = Verb::of(invocation)?;
    let name = verb.name_of(&malformed.field)?;
    let parent = malformed.field.rsplit_once('.').map_or("", |(parent, _)| parent);
    let sentence = malformed_sentence(&name, &malformed.field, &malformed.problem);
    let words = sentence.split(' ').map(|word| {
        let field = word.trim_end_matches([',', ';']);
        match field.ends_with("_ms").then(|| verb.name_of(&format!("{parent}.{field}"))).flatten() {
            Some(name) => word.replace(field, &name),
            None => word.to_owned(),
        }
    });
    Some(words.collect::<Vec<_>>().join(" "))
}

impl Verb {
    fn of(invocation: &[String]) -> Option<Self> {
        let mut definition = definition_for(invocation);
        definition.build();
        let words = std::iter::once("quorate").chain(invocation.iter().map(String::as_str));
        let mut given = definition.try_get_matches_from_mut(words).ok()?;
        while let Some((name, inner)) = given.remove_subcommand() {
            (definition, given) = (definition.find_subcommand(name)?.clone(), inner);
        }
        // What came from a file is named by its line.
        let has_file = definition.get_arguments().any(|argument| argument.get_short() == Some('f'));
        (!has_file).then_some(Self { definition, given })
    }

    /// `--until` for `end_ms`, `LIMIT` for `policy.limit.amount`, the line itself for `lines[1].amount`.
    fn name_of(&self, field: &str) -> Option<String> {
        let field = field.trim_start_matches('.');
        if field == "per_hour" {
            return Some("--per hour".to_owned());
        }
        // An alternative is one argument, with all its lines.
        let field = field
            .split_once(".lines[")
            .filter(|_| field.starts_with("alternatives["))
            .map_or(field, |it| it.0);
        let (path, index, rest) = match field.split_once('[') {
            Some((path, rest)) => rest.rsplit_once(']').map(|(index, rest)| (path, Some(index), rest))?,
            None => (field, None, ""),
        };
        let argument = self.argument(path.trim_end_matches("_ms"))?;
        let value = index.map(|index| match index.parse::<usize>() {
            Ok(index) => self.value(argument, index),
            Err(_) => Some(index.to_owned()),
        });
        Some(match (argument.get_long(), value.flatten(), rest.trim_start_matches('.')) {
            (Some(flag), Some(value), _) => format!("--{flag} {value}"),
            (Some(flag), None, _) => format!("--{flag}"),
            (None, Some(value), "") => value,
            (None, Some(value), part) => format!("the {part} in {value}"),
            (None, None, _) => match self.value(argument, 0) {
                Some(value) => format!("{} {value}", placeholder(argument)),
                None => placeholder(argument),
            },
        })
    }

    /// By an alias of the whole path, or else by the innermost part of it that the verb has an argument for.
    fn argument(&self, path: &str) -> Option<&Arg> {
        let aliases =
            |name: &str| ALIASES.iter().find(|(field, _)| *field == name).map_or(&[][..], |(_, ids)| ids);
        let parts =
            path.rsplit('.').flat_map(|part| std::iter::once(part).chain(aliases(part).iter().copied()));
        let nested = if path.contains('.') { aliases(path) } else { &[] };
        let find = |id: &str| self.definition.get_arguments().find(|argument| argument.get_id() == id);
        nested.iter().copied().chain(parts).find_map(find)
    }

    fn value(&self, argument: &Arg, index: usize) -> Option<String> {
        let mut values = self.given.try_get_raw(argument.get_id().as_str()).ok()??;
        Some(values.nth(index)?.to_string_lossy().into_owned())
    }
}

fn placeholder(argument: &Arg) -> String {
    let name = argument.get_value_names().and_then(<[_]>::first);
    name.map_or_else(|| argument.get_id().as_str().to_uppercase(), ToString::to_string)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(line: &str, field: &str, problem: &str) -> Option<String> {
        let invocation: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let malformed = v1::rejection::Malformed { field: field.into(), problem: problem.into() };
        malformed_text(&invocation, &malformed)
    }

    #[test]
    fn a_field_is_named_as_it_was_written() {
        for (line, field, name) in [
            ("quota set a gpu 4 --soft 9", "policy.soft", "--soft"),
            ("quota set a gpu 4 --burst 9", "policy.max_burst_ms", "--max-burst"),
            ("quota set a gpu 4.5", "policy.limit.amount", "LIMIT 4.5"),
            ("quota set a gpu 4 --at +1h", "effective_at_ms", "--at"),
            ("quota transfer gpu a/b a/c 1 --until +1h", "until_ms", "--until"),
            ("reserve a:gpu=1 a:cpu=0.5", "lines[1].amount", "the amount in a:cpu=0.5"),
            ("reserve a:gpu=1 --label a.b=c", "labels[\"a.b\"]", "--label \"a.b\""),
            ("price set gpu 2", "per_hour", "--per hour"),
            ("renew 5 1h", "ttl_ms", "DURATION 1h"),
            ("scope move a/b a/c", "path", "FROM a/b"),
            ("events list --kind reserved --kind x", "filter.kinds[1]", "--kind x"),
            ("events list --from 3 --since 1h", "filter.from_ms", "--since"),
            ("resource register x --unit y", "resource.unit", "--unit"),
            (
                "scope create a --request-id 019a9f2e-0000-7000-8000-000000000001",
                "request_id",
                "--request-id",
            ),
        ] {
            assert_eq!(shown(line, field, "is wrong"), Some(format!("{name} is wrong")), "{line}");
        }
    }

    #[test]
    fn fields_within_the_problem_are_flags_too() {
        let shown = shown("quota override a gpu 9 --from +3h --until +2h", "end_ms", "is not after start_ms");
        assert_eq!(shown.as_deref(), Some("--until is not after --from"));
    }

    #[test]
    fn a_field_without_an_argument_keeps_its_name() {
        assert_eq!(shown("scope list", "page_token", "is wrong"), None);
        assert_eq!(shown("apply -f plan.yaml", "plan.scopes[0].path", "is wrong"), None);
    }
}
