import type { AssignmentRule } from "../api/types";
import { deleteRule, putRule } from "../api/commands";
import { templates } from "../api/reads";
import { may } from "../auth/rights";
import { choices, useForm } from "../hooks/useForm";
import { useList } from "../hooks/useList";
import { ChangeDialog } from "./ChangeDialog";
import { quotaEffects } from "./Effects";

export function RuleDialog({ scope, rule }: { scope: string; rule?: AssignmentRule }) {
  const { text, body, field, scopeField, select } = useForm({
    scope,
    name: "",
    template: "",
    kind: "",
    pattern: "",
    selector: "",
    ...rule,
    priority: String(rule?.priority || ""),
    auto_create: String(rule?.auto_create || ""),
  });
  const names = useList("templates", templates, 1000).data?.items.map(({ name }) => name) ?? [];
  const mayCreate = may("scopes", text("scope"));
  const change = putRule({
    ...body("scope", "name", "template", "kind", "pattern", "selector", "priority"),
    ...(mayCreate && body("auto_create")),
  });
  return (
    <ChangeDialog
      title={rule ? `Edit rule ${rule.name} at ${rule.scope}` : "New rule"}
      confirm="Save"
      done="The rule was saved."
      change={text("scope") && text("name") && text("template") ? change : undefined}
      hint="Give a scope, a name and a template to see what would change."
      effect={quotaEffects}
    >
      {!rule && (
        <>
          <p class="muted">It replaces a rule of the same name at that scope.</p>
          <div class="fields">
            {scopeField("scope", "Below scope", "acme")}
            {field("name", "Name")}
          </div>
        </>
      )}
      <div class="fields">
        {select("template", "Template", choices(names))}
        {field("priority", "Priority", "0; the highest wins")}
        {mayCreate && field("auto_create", "Auto-create up to", "no children")}
      </div>
      <div class="fields">
        {field("kind", "Kind", "any")}
        {field("pattern", "Path pattern", "such as users/*")}
        {field("selector", "Label selector", "such as tier=pro")}
      </div>
    </ChangeDialog>
  );
}

export function DeleteRuleDialog({ rule }: { rule: AssignmentRule }) {
  return (
    <ChangeDialog
      title={`Delete rule ${rule.name}`}
      confirm="Delete"
      done="The rule was deleted."
      destructive
      change={deleteRule(rule)}
      effect={quotaEffects}
    >
      <p>Its scopes go to the next rule that matches. Without one they keep their quotas.</p>
    </ChangeDialog>
  );
}
