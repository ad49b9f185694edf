import { useState } from "preact/hooks";
import { applyTemplate } from "../api/commands";
import { templates } from "../api/reads";
import type { ApplyTemplateResponse } from "../api/types";
import { Field, Select } from "../components/Fields";
import { Table } from "../components/Layout";
import { choices } from "../hooks/useForm";
import { useList } from "../hooks/useList";
import { unitOf } from "../lib/money";
import { describePolicy } from "../lib/policy";
import { ChangeDialog } from "./ChangeDialog";

export function TemplateDialog(initial: { scope?: string; template?: string }) {
  const [scope, setScope] = useState(initial.scope ?? "");
  const [name, setName] = useState(initial.template ?? "");
  const all = useList("templates", templates, 1000).data?.items ?? [];
  const template = all.find((candidate) => candidate.name === name);
  return (
    <ChangeDialog
      title="Apply template"
      confirm="Apply"
      done={`The template ${name} was applied.`}
      change={template && scope.trim() ? applyTemplate(scope.trim(), template) : undefined}
      hint="Choose a scope and a template to see what would change."
      effect={({ would_write }: ApplyTemplateResponse) => would_write.map(({ quota_set }) => quota_set)}
      preview={(answer: ApplyTemplateResponse) => <Changes answer={answer} />}
    >
      <p>
        This makes a copy of the template's quotas, and later edits of the template do not reach the copy. A scope
        follows a template as its tier only if a rule assigns it. Applying that same template puts the scope back on its
        tier.
      </p>
      <div class="fields">
        <Field isScope label="Scope" placeholder="acme/ml" value={scope} onChange={setScope} />
        <Select label="Template" value={name} onChange={setName} options={choices(all.map(({ name }) => name))} />
      </div>
    </ChangeDialog>
  );
}

function Changes({ answer }: { answer: ApplyTemplateResponse }) {
  if (answer.changed === 0) return <p>The quotas already match the template.</p>;
  return (
    <Table columns={["Resource", "Change"]}>
      {answer.would_write.map(
        ({ quota_set, touched }, index) =>
          quota_set && (
            <tr key={index}>
              <td>
                <code>{touched[0]?.resource}</code>
              </td>
              <td class="wide">
                {!quota_set.previous && "new: "}
                {describePolicy(unitOf(touched[0]?.resource ?? ""), quota_set.policy, quota_set.previous)}
              </td>
            </tr>
          ),
      )}
    </Table>
  );
}
