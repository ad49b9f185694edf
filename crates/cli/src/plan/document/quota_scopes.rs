//! The `scopes` and the `scopeSelector` of a `ResourceQuota`, as a suffix of its resources' names.

use std::collections::BTreeSet;

use quorate_base::values::kubernetes::is_dns_name;
use quorate_base::values::kubernetes::selector::Requirement;
use quorate_document::problem::{Problem, excerpt};
use quorate_document::tree::{Node, Value};

use super::manifest::check_fields;
use super::read::{expected, text_of};

#[derive(Default)]
pub(super) struct QuotaScopes {
    /// Sorted, so that equal selectors give equal names.
    requirements: BTreeSet<Requirement>,
    /// Why they have no suffix, so that no limit can be imported under them.
    pub(super) unsupported: Option<String>,
}

impl QuotaScopes {
    pub(super) fn of(spec: &Node) -> Result<Self, Problem> {
        let mut scopes = Self::default();
        for scope in items(spec, "scopes")? {
            let requirement = scopes.named(text_of(scope).map_err(|problem| problem.under("scopes"))?);
            scopes.requirements.extend(requirement);
        }
        if let Some(selector) = spec.get("scopeSelector") {
            scopes.selector(selector).map_err(|problem| problem.under("scopeSelector"))?;
        }
        Ok(scopes)
    }

    pub(super) fn suffix(&self) -> String {
        self.requirements.iter().map(Requirement::to_string).collect()
    }

    fn named(&mut self, scope: &str) -> Option<Requirement> {
        let requirement = Requirement::parse(scope);
        if requirement.is_none() {
            self.unsupported = Some(format!("the quota scope \"{}\" is unknown", excerpt(scope)));
        }
        requirement
    }

    fn selector(&mut self, selector: &Node) -> Result<(), Problem> {
        check_fields(selector, "a scope selector", &["matchExpressions"])?;
        for expression in items(selector, "matchExpressions")? {
            self.expression(expression).map_err(|problem| problem.under("matchExpressions"))?;
        }
        Ok(())
    }

    fn expression(&mut self, expression: &Node) -> Result<(), Problem> {
        check_fields(expression, "an expression", &["scopeName", "operator", "values"])?;
        let field = |name: &str| {
            let node = expression.get(name).ok_or_else(|| expression.at.problem("is missing"));
            node.and_then(text_of).map_err(|problem| problem.under(name))
        };
        let (scope, operator, values) =
            (field("scopeName")?, field("operator")?, items(expression, "values")?);
        let Some(mut requirement) = self.named(scope) else { return Ok(()) };
        let wrong = |advice: &str| {
            Err(expression.at.problem(format!("is \"{}\"{advice}", excerpt(operator))).under("operator"))
        };
        match (operator, values.is_empty()) {
            _ if operator != "Exists" && !requirement.takes_classes() => {
                return wrong(&format!(", but {scope} takes only Exists"));
            }
            ("Exists", true) | ("In", false) => {}
            ("DoesNotExist", true) | ("NotIn", false) => requirement.is_negated ^= true,
            ("Exists" | "DoesNotExist", _) => return wrong(", which takes no values"),
            ("In" | "NotIn", _) => return wrong(", which needs values"),
            _ => return wrong("; write In, NotIn, Exists or DoesNotExist"),
        }
        for value in values {
            let class = text_of(value).map_err(|problem| problem.under("values"))?;
            if !is_dns_name(class) {
                self.unsupported = Some(format!("no class can be named \"{}\"", excerpt(class)));
            }
            requirement.classes.insert(class.to_owned());
        }
        self.requirements.insert(requirement);
        Ok(())
    }
}

fn items<'a>(parent: &'a Node, field: &str) -> Result<&'a [Node], Problem> {
    match parent.get(field) {
        None => Ok(&[]),
        Some(Node { value: Value::List(items), .. }) => Ok(items),
        Some(other) => Err(expected("a list", other).under(field)),
    }
}
