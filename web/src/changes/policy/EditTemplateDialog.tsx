import { useState } from "preact/hooks";
import { putTemplate } from "../../api/commands";
import type { Template } from "../../api/types";
import { Select } from "../../components/Fields";
import { Notice } from "../../components/States";
import { choices, formOf, useForm } from "../../hooks/useForm";
import { useResources } from "../../hooks/useResources";
import { exactFigure, unitOf } from "../../lib/money";
import { patchOf, type PolicyField, type PolicyTexts, textsOf } from "../../lib/policy-form";
import { ChangeDialog } from "../ChangeDialog";
import { Effects } from "../Effects";
import { PolicyFields } from "./PolicyFields";

const AMOUNTS = /^(limit|soft|burst|caps|rollover|rate|rate_burst|auto_approve\.up_to|autoscale\.(min|max|step))$/;

/** "cost_usd: limit $300.00 → $400.00" */
function differences(template: Template | undefined, quotas: { resource: string; texts: PolicyTexts }[]): string[] {
  const old = new Map(template?.quotas.map(({ resource, policy }) => [resource, textsOf(policy)]));
  const removed = [...old.keys()].filter((name) => !quotas.some(({ resource }) => resource === name));
  const changed = quotas.flatMap(({ resource, texts }) => {
    const before = old.get(resource) ?? textsOf();
    const names = (Object.keys(texts) as PolicyField[]).filter((name) => texts[name].trim() !== before[name]);
    const exact = (value: string) => exactFigure(value, unitOf(resource));
    const show = (name: PolicyField, text: string) => {
      if (!text) return "none";
      if (name === "label_caps") return text.split(/\n\s*/).map(exact).join(" and ");
      return AMOUNTS.test(name) ? text.replace(/\S+/g, exact) : text;
    };
    const fields = names.map((name) => `${name} ${show(name, before[name])} → ${show(name, texts[name].trim())}`);
    return fields.length > 0 ? `${resource}: ${fields.join(", ")}` : [];
  });
  return [...changed, ...removed.map((name) => `${name}: removed`)];
}

export function EditTemplateDialog({ template }: { template?: Template }) {
  const { text, body, field } = useForm({ name: template?.name ?? "", description: template?.description ?? "" });
  const [quotas, setQuotas] = useState(
    template?.quotas.map(({ resource, policy }) => ({ resource, texts: textsOf(policy) })) ?? [],
  );
  const [isStale, setStale] = useState(false);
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
      onStale={() => setStale(true)}
      preview={(answer) => (
        <>
          <Effects answer={answer} />
          <ul>
            {differences(template, quotas).map((text) => (
              <li key={text}>{text}</li>
            ))}
          </ul>
        </>
      )}
    >
      {template && isStale && (
        <Notice tone="warning">The template was changed meanwhile. Cancel, and edit its new version.</Notice>
      )}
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
          <PolicyFields form={formOf(texts, edit(resource))} resource={resources.find(resource)} />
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
