import { useState } from "preact/hooks";
import { createQuota, deleteQuota, updateQuota } from "../../api/commands";
import { assignment } from "../../api/reads";
import type { Quota } from "../../api/types";
import { scopeHref } from "../../app/router";
import { Notice } from "../../components/States";
import { choices, formOf, useForm } from "../../hooks/useForm";
import { useQuery } from "../../hooks/useQuery";
import { useResources } from "../../hooks/useResources";
import { exactFigure, figure } from "../../lib/money";
import { patchOf, type PolicyTexts, textsOf } from "../../lib/policy-form";
import { ChangeDialog } from "../ChangeDialog";
import { useBase } from "../useBase";
import { Comparison } from "./Comparison";
import { PolicyFields } from "./PolicyFields";

export function NewQuotaDialog({ scope, resource = "" }: { scope: string; resource?: string }) {
  const { text, has, scopeField, select } = useForm({ scope, resource });
  const policy = useForm(textsOf());
  const resources = useResources();
  const chosen = resources.find(text("resource"));
  const change = createQuota({ scope: text("scope"), resource: text("resource") }, patchOf(policy.values));
  return (
    <ChangeDialog
      title="New quota"
      confirm="Create"
      done="The quota was created."
      change={has("scope", "resource") && policy.has("limit") ? change : undefined}
      hint="Give a scope, a resource and a limit. A quota with only a rate has the limit unlimited."
    >
      <div class="fields">
        {scopeField("scope", "Scope", "acme/ml")}
        {select("resource", "Resource", choices(resources.names()))}
      </div>
      {chosen && (
        <p class="muted">
          A {chosen.kind}, in {chosen.unit}
        </p>
      )}
      <PolicyFields form={policy} resource={chosen} />
    </ChangeDialog>
  );
}

export function PolicyDialog({ quota }: { quota: Quota }) {
  const { base, onStale, notice } = useBase(quota);
  // Edits are kept apart, so that a concurrent change shows in the other fields.
  const [edits, setEdits] = useState<Partial<PolicyTexts>>({});
  const before = textsOf(base);
  const form = formOf({ ...before, ...edits }, (name, value) => setEdits((old) => ({ ...old, [name]: value })));
  const patch = patchOf(form.values, before);
  const resource = useResources().find(quota.resource);
  const rules = useQuery(quota.scope, (signal) => assignment(quota.scope, signal), { everyMs: 60_000 }).data;
  const source = rules?.quotas.find((assigned) => assigned.resource === quota.resource)?.source;
  const isAssigned = source !== undefined && source !== "manual";
  return (
    <ChangeDialog<Quota>
      title="Edit policy"
      confirm="Apply"
      done="The quota was changed."
      change={Object.keys(patch).length > 0 && form.has("limit") ? updateQuota(base, patch, isAssigned) : undefined}
      hint="Enter a new value to see what it would do."
      onStale={onStale}
      preview={(after) => <Comparison before={base} after={after} />}
    >
      <p class="muted">
        {quota.scope} <code>{quota.resource}</code>
        {quota.unit && `, in ${quota.unit}`}
      </p>
      {notice}
      {rules?.template && isAssigned && (
        <Notice tone="warning">
          A rule gives this quota the template {rules.template}.{" "}
          {!("limit" in patch || "autoscale" in patch)
            ? "A field that you change becomes an exception, which lies over the template. A new limit or autoscaling takes the quota off it."
            : "After this change it follows neither rules nor that template, until you apply the template again."}
        </Notice>
      )}
      {base.autoscale && !("autoscale" in patch) && (
        <Notice tone="info">
          Autoscaling stays on, so the limit must be from {exactFigure(base.autoscale.min, base.unit)} to{" "}
          {exactFigure(base.autoscale.max, base.unit)}
          {!base.autoscale.shadow && ", and may move again"}.
        </Notice>
      )}
      <PolicyFields form={form} resource={resource} />
    </ChangeDialog>
  );
}

export function DeleteQuotaDialog({ quota }: { quota: Quota }) {
  const { base, onStale, notice } = useBase(quota);
  return (
    <ChangeDialog
      title="Delete quota"
      confirm="Delete"
      done="The quota was deleted."
      destructive
      change={deleteQuota(base)}
      onStale={onStale}
      next={scopeHref(quota.scope)}
    >
      {notice}
      {Number(base.credits?.balance) > 0 && (
        <Notice tone="warning">
          Its credit balance of {figure(base.credits?.balance, base.unit)} pays for nothing while there is no quota.
        </Notice>
      )}
      <p>
        The limits above decide from then on. Holds and lifetime totals stay counted; the use of its period does not.
      </p>
    </ChangeDialog>
  );
}
