import { useState } from "preact/hooks";
import { putTemplate } from "../../api/commands";
import type { Template } from "../../api/types";
import { Select } from "../../components/Fields";
import { choices, formOf, useForm } from "../../hooks/useForm";
import { useResources } from "../../hooks/useResources";
import { patchOf, textsOf } from "../../lib/policy-form";
import { ChangeDialog } from "../ChangeDialog";
import { PolicyFields } from "./PolicyFields";

export function EditTemplateDialog({ template }: { template?: Template }) {
  const { text, body, field } = useForm({ name: template?.name ?? "", description: template?.description ?? "" });
  const [quotas, setQuotas] = useState(
    template?.quotas.map(({ resource, policy }) => ({ resource, texts: textsOf(policy) })) ?? [],
  );
  const resources = useResources();
  const unused = resources.names().filter((name) => !quotas.some(({ resource }) => resource === name));
  const isComplete = text("name") && quotas.length > 0 && quotas.every(({ texts }) => texts.limit.trim());
  const change = putTemplate(text("name"), template?.version ?? 0, {
    ...body("description"),
    quotas: quotas.map(({ resource, texts }) => ({ resource, policy: patchOf(texts) })),
  });
  const edit = (resource: string) => (name: string, value: string) =>
    setQuotas((old) =>
      old.map((quota) =>
        quota.resource === resource ? { resource, texts: { ...quota.texts, [name]: value } } : quota,
      ),
    );
  return (
    <ChangeDialog
      title={template ? `Edit template ${template.name}` : "New template"}
      confirm="Save"
      done="The template was saved."
      change={isComplete ? change : undefined}
      hint="Give a name, and at least one resource with its limit."
    >
      {template && (
        <p class="muted">Scopes that have it by a rule follow. Others keep their quotas, and show as drift.</p>
      )}
      <div class="fields">
        {!template && field("name", "Name", "such as pro_tier")}
        {field("description", "Description", "Optional")}
      </div>
      {quotas.map(({ resource, texts }) => (
        <fieldset key={resource} class="part" aria-label={resource}>
          <header>
            <code>{resource}</code>
            <button
              type="button"
              class="small"
              onClick={() => setQuotas(quotas.filter((quota) => quota.resource !== resource))}
            >
              Remove
            </button>
          </header>
          <PolicyFields form={formOf(texts, edit(resource))} kind={resources.find(resource)?.kind} />
        </fieldset>
      ))}
      <div class="fields">
        <Select
          label="Add a resource"
          value=""
          options={choices(unused)}
          onChange={(resource) => setQuotas([...quotas, { resource, texts: textsOf() }])}
        />
      </div>
    </ChangeDialog>
  );
}
