import { useState } from "preact/hooks";
import { updateQuota } from "../api/commands";
import type { Quota } from "../api/types";
import { Field } from "../components/Fields";
import { Table } from "../components/Layout";
import { Meter } from "../components/Meter";
import { Notice } from "../components/States";
import { summarize } from "../hooks/useLive";
import { amount, duration, obtainable, words } from "../lib/format";
import { notice as noticeText, settings } from "../lib/policy";
import { ChangeDialog } from "./ChangeDialog";
import { useBase } from "./useBase";

const fieldsOf = (quota: Quota) => ({
  limit: quota.limit ?? "",
  soft: quota.soft ?? "",
  grace: duration(quota.grace_ms),
  burst: quota.burst ?? "",
  max_burst: duration(quota.max_burst_ms),
  guarantee: quota.guarantee ?? "",
  lend: quota.lend ?? "",
  weight: quota.weight ?? "",
  notice: noticeText(quota.notice_ms),
});
type Name = keyof ReturnType<typeof fieldsOf>;

export function LimitDialog({ quota }: { quota: Quota }) {
  const { base, onStale, notice } = useBase(quota);
  const [edits, setEdits] = useState<Partial<Record<Name, string>>>({});
  const before = fieldsOf(base);
  const values = { ...before, ...edits };
  // Only what the user changed is sent, so the rest of the policy stays as it is.
  const changed = (Object.keys(edits) as Name[]).filter((name) => values[name].trim() !== before[name]);
  const body = Object.fromEntries(changed.map((name) => [name, values[name].trim() || null]));
  const field = (name: Name, label: string, placeholder: string) => (
    <Field
      label={label}
      placeholder={placeholder}
      value={values[name]}
      onChange={(value) => setEdits({ ...edits, [name]: value })}
    />
  );
  return (
    <ChangeDialog<Quota>
      title="Change limit"
      confirm="Apply"
      done="The quota was changed."
      change={changed.length > 0 && values.limit.trim() ? updateQuota(base, body) : undefined}
      hint="Enter a new value to see what it would do."
      onStale={onStale}
      preview={(after) => <Comparison before={base} after={after} />}
    >
      <p class="muted">
        {quota.scope} <code>{quota.resource}</code>
        {quota.unit && `, in ${quota.unit}`}
      </p>
      {notice}
      {base.autoscale && (
        <Notice tone="info">
          Autoscaling stays on, so the limit must be from {amount(base.autoscale.min)} to {amount(base.autoscale.max)}
          {!base.autoscale.shadow && ", and may move again"}.
        </Notice>
      )}
      <div class="fields">{field("limit", "Limit", "An amount, unlimited or inherit")}</div>
      <div class="fields">
        {field("soft", "Soft limit", "none")}
        {field("grace", "Grace", "such as 4h")}
        {field("burst", "Burst", "none")}
        {field("max_burst", "Longest burst", "such as 5m")}
      </div>
      {!base.period && (
        <div class="fields">
          {field("guarantee", "Guarantee", "none")}
          {field("lend", "Lending limit", "all")}
          {field("weight", "Weight", "1")}
          {field("notice", "Notice", "inherited")}
        </div>
      )}
    </ChangeDialog>
  );
}

function Comparison({ before, after }: { before: Quota; after: Quota }) {
  const rowsOf = (quota: Quota): [string, string][] => [
    ...settings(quota),
    ["effective limit", quota.effective_limit === quota.limit ? "" : amount(quota.effective_limit)],
  ];
  const old = new Map(rowsOf(before));
  // Usage has moved on since `before` was read, so both bars take it from the dry run.
  const limit = Number(before.effective_limit);
  const utilization =
    limit > 0
      ? ((Number(after.used) + Number(after.held) + Number(after.accruing ?? 0)) * 100) / limit
      : before.utilization;
  const present = { ...summarize(before), used: after.used, held: after.held, utilization };
  const enforced = (after.enforcement ?? "enforce") === "enforce";
  return (
    <>
      <Table columns={["", "Before", "After"]}>
        {rowsOf(after)
          .filter(([name, value]) => value !== old.get(name))
          .map(([name, value]) => (
            <tr key={name}>
              <th scope="row">{words(name)}</th>
              <td>{old.get(name) || "none"}</td>
              <td>
                <strong>{value || "none"}</strong>
              </td>
            </tr>
          ))}
        <tr>
          <th scope="row">Utilisation</th>
          <td>
            <Meter usage={present} label="Before" />
          </td>
          <td>
            <Meter usage={summarize(after)} label="After" />
          </td>
        </tr>
      </Table>
      {after.available !== undefined && (
        <p>
          {amount(after.available)} {after.unit} would be available under this quota.
          {after.obtainable !== after.available && ` Obtainable, by all limits on its path: ${obtainable(after)}.`}
        </p>
      )}
      {(after.utilization ?? 0) > 100 && (
        <Notice tone="warning">
          Usage would be over the limit. Existing holds stay.{" "}
          {enforced &&
            (after.burst
              ? "New requests need the burst, while it lasts."
              : "New requests are denied until enough is released.")}
        </Notice>
      )}
      {after.schedule.some((item) => item.limit_override?.active) && (
        <Notice tone="info">An override is active. The new limit takes effect when it ends.</Notice>
      )}
    </>
  );
}
