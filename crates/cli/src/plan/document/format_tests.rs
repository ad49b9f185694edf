//! The forms that people's files have, and the limits on them.

use std::fmt::Write as _;

use super::*;

fn plan(text: &str) -> v1::Plan {
    plan_from_document(text).unwrap_or_else(|problem| panic!("{text}: {problem}"))
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, String>, parts: &[&str]) {
    let problem = result.expect_err("it is refused");
    assert!(parts.iter().all(|part| problem.contains(part)), "{parts:?} is not in: {problem}");
}

const TWO_QUOTAS: &str = "scopes: [{path: a/🦀, quotas: [{resource: r, policy: {limit: 0.10, allow_transfer: true}}, \
                          {resource: s, policy: {limit: 8, allow_transfer: true}}]}]";

#[test]
fn documents_merge_keys_and_any_json_give_the_same_plan() {
    for text in [
        "---\n---\nscopes:\n- path: a/🦀\n  quotas: [{resource: r, policy: {limit: 0.10, allow_transfer: True}}]\n---\n\
         # again\nscopes:\n- path: a/🦀\n  quotas:\n  - {resource: r, policy: {limit: 0.10, allow_transfer: TRUE}}\n  \
         - {resource: s, policy: {limit: 8, allow_transfer: yes}}\n---\n",
        "x-a: &a {limit: 0.10, allow_transfer: true}\nx-b: &b {allow_transfer: false}\nx-top: &top\n  scopes:\n  \
         - path: a/🦀\n    quotas: [{resource: r, policy: *a}, {resource: s, policy: {limit: 8, <<: [*a, *b]}}]\n<<: *top\n",
        "{\n\t\"scopes\"\n:[{\"path\":\"a\\/\\ud83e\\udd80\",\"quotas\":[\n\t{\"resource\":\"r\",\"policy\":{\"limit\":0.10,\
         \"allowTransfer\":true,\"grace_ms\":0e0}},{\"resource\":\"s\",\"policy\":{\"limit\":\"8\",\"allow_transfer\":true}}]}]}\
         \n{\"scopes\": []}",
    ] {
        assert_eq!(plan(text), plan(TWO_QUOTAS), "{text}");
    }
}

#[test]
fn a_conflict_names_both_places() {
    let scope = |rest: &str| format!("scopes:\n- path: a\n  {rest}\n");
    let quota = |limit: u32| scope(&format!("quotas: [{{resource: r, policy: {{limit: {limit}}}}}]"));
    let both = |first: String, second: String| plan_from_document(&format!("{first}---\n{second}"));
    assert_refused(both(quota(1), quota(2)), &["line 7: the quota a:r conflicts with line 3"]);
    assert_refused(both(scope("kind: x"), scope("kind: y")), &["line 6", "kind", "line 2"]);
    assert_refused(
        plan_from_document("scopes:\n- path: a\n- path: a/\n"),
        &["line 3", "second time", "line 2"],
    );
    let template = descriptor::<v1::PlannedTemplate>().unwrap();
    assert_refused(encode("f", "name: a\n---\nname: b\n", &template).map_err(in_words), &["line 3", "f:1"]);
}

#[test]
fn a_mistake_is_named_with_its_cause() {
    for (text, said) in [
        ("\n\nscopes:\n\n- pth: a", "line 5, column 3: scopes[0].pth"),
        ("scopes:\n- pth: a", "did you mean path?"),
        ("defaults: &a {limit: 1}", "must begin with x-"),
        ("{\"a\\u001b[31m\\n\": 1}", "a\\u{1b}[31m\\n is an unknown field"),
        ("```yaml\nscopes: []\n```", "code fence"),
        ("scopes: [{path: !Ref a}]", "tag !Ref"),
        ("x-a: &a [*a]", "contains it"),
    ] {
        assert_refused(plan_from_document(text), &[said]);
    }
}

#[test]
fn a_field_of_a_server_error_has_its_line() {
    let text = "scopes:\n- path: a\n---\nscopes:\n- path: b\n- path: a\n  quotas:\n  - resource: r\n    policy:\n      \
                limit: 1\n      grace: 1h\n";
    let (_, places) = merge::merge(encode("f", text, &descriptor::<v1::Plan>().unwrap()).unwrap()).unwrap();
    let place = |field: &str| places.of_field(field).unwrap();
    assert_eq!(place("plan.scopes[0].quotas[0].policy.grace_ms"), "f:11");
    assert_eq!(place("plan.scopes[0].quotas[0].policy.soft"), "f:9");
    assert_eq!(place("plan.scopes[1].path"), "f:5");
}

#[test]
fn size_nesting_and_aliases_are_limited() {
    let deep = format!("{{\"scopes\":{}{}}}", "[".repeat(9_999), "]".repeat(9_999));
    let mut laughs = "x-0: &0 [a, a, a, a, a, a, a, a, a, a]\n".to_owned();
    let mut chain = "x-0: &0 []\n".to_owned();
    for level in 1..40 {
        let _ = writeln!(laughs, "x-{level}: &{level} [{}]", format!("*{}, ", level - 1).repeat(10));
        let _ = writeln!(chain, "x-{level}: &{level} [*{}]", level - 1);
    }
    let wide = format!("x-a: &a [{}]\n{}", "a,".repeat(1_000), "x-b: *a\n".repeat(1_000));
    let long = format!("x-a: &a {}\n{}", "a".repeat(1 << 16), "x-b: *a\n".repeat(1_000));
    for (text, said) in [
        (deep.replace('"', "").replace(':', ": "), "nested deeper"),
        (deep, "nested deeper"),
        (chain, "nested deeper"),
        (laughs, "aliases"),
        (wide, "aliases expand"),
        (long, "aliases expand"),
    ] {
        assert_refused(plan_from_document(&text), &[said, "limit"]);
    }
    let long = format!("{{\"tag\":\"{}\"}}", "1".repeat(limits::ITEM_BYTES + 1));
    let mut documents = Documents::new(syntax::json(&long), 0);
    assert_refused(documents.value().map_err(in_words), &["16 MiB"]);
}

#[test]
fn a_batch_may_be_lines_an_array_indented_or_yaml() {
    let one = r#"{"renew": {"hold_id": 1, "ttl": "1s"}}"#;
    let expected = vec![command_from_json(one).unwrap(); 2];
    for (text, lines) in [
        (format!("{one}\n \n{one}"), [1, 3]),
        (format!("[\n{one},\n{one}\n]"), [2, 3]),
        (one.replace(": ", ":\n\t").replace("1,", "1.0,").repeat(2), [1, 4]),
        ("- &a {renew: {hold_id: 1, ttl_ms: 1e3}}\n---\nrenew: {hold_id: 1, ttl: 1s}".to_owned(), [1, 3]),
    ] {
        let Commands { commands, numbers } = Commands::parse(&text).expect(&text);
        assert_eq!((commands, numbers), (expected.clone(), lines.to_vec()), "{text}");
    }
    for (bad, said) in [
        ("{\"job\": \"ň\", \"tag\": NaN}", "line 3, column 21: this is not JSON: expected value"),
        ("{\"tag\": 1", "line 3, column 9: this is not JSON: a closing bracket"),
        (
            "{\"tag\": 1\n{}",
            "line 4, column 1: this is not JSON: expected `,` or `}`, in the value that begins on line 3",
        ),
        ("{\"tag\" 1}", "line 3, column 8: this is not JSON: expected `:`"),
        ("{\"tag\": 1, }", "line 3, column 12: this is not JSON: remove the comma"),
        ("// later", "line 3, column 1: this is a comment"),
        ("{\"tag\": \"\\ud83e\"}", "line 3, column 9: this is not JSON: the string has half"),
    ] {
        assert_refused(Commands::parse(&format!("{one}\n\n{bad}")), &[said]);
    }
}

/// Each row as `LINE SCOPE RESOURCE SETTING=VALUE…`.
fn rows(text: &str) -> Result<Vec<String>, String> {
    let mut rows = Vec::new();
    let read = table::read(text, &Default::default(), &mut Vec::new(), |row| {
        let policy: Vec<_> =
            row.policy.iter().map(|(name, node)| format!("{name}={}", node.text().unwrap())).collect();
        rows.push(format!("{} {} {} {}", row.at.line, row.scope, row.resource, policy.join(" ")));
        Ok(())
    });
    read.map(|_| rows).map_err(in_words)
}

#[test]
fn a_table_is_read_as_spreadsheets_save_it() {
    for (text, line) in [
        ("a/b,r,12.5", 1),
        ("a/b;r;12,5;\n;;;", 1),
        ("\n\n,a/b,r,12.5,\n", 3),
        ("sep=|\nscope|resource|limit\na/b|r|12.5", 3),
        ("Quotas, 2026\n\nHard Limit\t\t RESOURCE \tScope\tOwner\tsoft\n\n\n12,5\t\tr\ta/b\tpat\t\n", 6),
        ("\"scope\", \"resource\", \"limit\"\n \n\"a/b\", \"r\", \"12.5\"\n", 3),
    ] {
        assert!(table::is_table(Path::new("-"), text), "{text}");
        assert_eq!(rows(text), Ok(vec![format!("{line} a/b r limit=12.5")]), "{text}");
    }
    for yaml in [
        TWO_QUOTAS,
        "# a, b, c\nscopes:\n",
        "---\n",
        "scopes:\n# each with scope, resource, limit\n",
        "{\"a\":1,\"b\":2}",
    ] {
        assert!(!table::is_table(Path::new("-"), yaml), "{yaml}");
    }
}

#[test]
fn a_table_is_not_guessed_at() {
    for (text, said) in [
        ("a,r,\"1,000\"", "line 1: limit: \"1,000\" is ambiguous: write 1000 or 1.0"),
        ("a;r;1.500", "write 1500 or 1.5"),
        ("a\tr\t1.500\nb\tr\t2,5", "line 1: limit: \"1.500\" is ambiguous"),
        ("a;r;1.23,5", "without thousands separators"),
        ("a,r,1,000", "4 cells"),
        ("scope,resource,limit,note\na,r,1,000,", "5 cells"),
        ("scope,resource,limit,note\na,r,1,000", "line 2: limit: 1,000 may be one number or two cells"),
        (&format!("a,r,1\nb,r,2,{}", "\"\n\",".repeat(600_000)), "line 2: the row is longer"),
        ("scope,resource,limit\na,,5", "line 2: resource is empty"),
        ("scope,resource,limit,sofft\na,r,1,1", "did you mean soft?"),
        ("scope,resource,limit,unit\na,r,1,TB", "column of units"),
        ("scope,resource,limit,note\na,r,1,\"x\nb,r,2,\n", "line 2: the closing quote"),
        ("All sizes in TB\nscope,resource,limit\na,r,1", "names a unit"),
        ("Effective 2099-01-01\nscope,resource,limit\na,r,1", "later date"),
        ("Quotas from 1. 3. 2099\nscope,resource,limit\na,r,1", "later date"),
        ("scope,resource,limit,resets\na,r,1,monthly", "did you mean period?"),
        ("scope,limit\na,1", "no column resource"),
        ("scope,resource,limit,quota\na,r,1,2", "second column"),
        ("scope,resource,limit\n", "no rows"),
    ] {
        assert_refused(rows(text), &[said]);
    }
}

#[test]
fn a_plan_too_large_to_indent_is_read_back() {
    let scope = |index| v1::PlannedScope { path: format!("a/{index}"), ..Default::default() };
    let large = v1::Plan { scopes: (0..8_193).map(scope).collect(), ..Default::default() };
    let text = json(&large).unwrap();
    assert_eq!(text.lines().count(), large.scopes.len() + 4);
    assert!(plan(&text) == large);
}

#[test]
fn rules_and_autoscaling_are_read_as_they_were_written() {
    let given = plan(
        "rules: [{scope: a, name: n, template: t, pattern: '**', selector: '!old,env in (a,b)', auto_create: 3}]\n\
         scopes: [{path: a, quotas: [{resource: r, policy: {limit: 1, autoscale: 0.5..2Gi}}, {resource: s, policy: \
         {limit: 1, autoscale: {min: 1, max: 9, up_percent: 70%, for: 1m, step: 10%, cooldown: 1h, shadow: yes}}}]}]",
    );
    let [short, long] =
        [0, 1].map(|at: usize| *given.scopes[0].quotas[at].policy.clone().unwrap().autoscale.unwrap());
    assert_eq!((short.min.as_str(), short.max.as_str()), ("0.5", "2Gi"));
    assert_eq!((long.up_percent, long.for_ms, given.rules[0].auto_create), (70, 60_000, 3));
    assert_eq!(plan(&yaml(&given).unwrap()), given);
    assert_eq!(plan(&json(&given).unwrap()), given);
}

#[test]
fn documents_may_repeat_a_rule_but_not_contradict_it() {
    let both = |second: &str| {
        let first = "rules: [{scope: a, name: n, template: t}]";
        plan_from_document(&format!("{first}\n---\nrules: [{{name: n, {second}}}]"))
    };
    assert_eq!(both("scope: a/, template: t").unwrap().rules.len(), 1);
    assert_eq!(both("scope: b, template: u").unwrap().rules.len(), 2);
    assert_refused(both("scope: a, template: u"), &["line 3: the rule n of a conflicts with line 1"]);
}

#[test]
fn other_rows_decide_an_ambiguous_number_or_date() {
    for (other, expected) in [
        ("12,500.5;1/31/2026", "limit=1000 anchor=2026-01-02T00:00:00"),
        ("12.500,5;31/1/2026", "limit=1.000 anchor=2026-02-01T00:00:00"),
    ] {
        let read = rows(&format!("scope;resource;limit;anchor\nTotal Rewards;r;1,000;1/2/2026\nb;r;{other}"));
        assert_eq!(read.unwrap()[0], format!("2 Total Rewards r {expected}"));
    }
}

#[test]
fn a_date_may_have_spaces_after_its_separators() {
    for anchor in ["31. 1. 2026", "31.\u{a0}1.\u{a0}2026", "1/ 31/ 2026", "Jan. 31, 2026"] {
        let read = rows(&format!("scope;resource;limit;anchor\na;r;1;{anchor}"));
        assert_eq!(read.expect(anchor), ["2 a r limit=1 anchor=2026-01-31T00:00:00"]);
    }
}

#[test]
fn a_date_with_a_zone_and_words_that_only_resemble_a_date_are_left_alone() {
    for anchor in ["1/31/2026 09:00 +0100", "2026-01-31T09:00:00Z", "45000", "Jan 31 26", "27-03-15"] {
        let read = rows(&format!("scope;resource;limit;anchor\na;r;1;{anchor}"));
        assert_eq!(read.unwrap(), [format!("2 a r limit=1 anchor={anchor}")]);
    }
    for title in ["Valid from Mar 30", "From 1 2 4096", "Cost centre 10-12-45", "Effective 1/1/1900"] {
        assert_eq!(rows(&format!("{title}\nscope,resource,limit\na,r,1")).expect(title), ["3 a r limit=1"]);
    }
}
