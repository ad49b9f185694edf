import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Resource } from "../../api/types";
import type { Option } from "../../components/Fields";
import type { Form } from "../../hooks/useForm";
import { words } from "../../lib/format";
import { AUTOSCALE_DEFAULTS as AUTO, type PolicyField, textsOf } from "../../lib/policy-form";

const options = (...names: string[]) => names.map((name): Option => [name, words(name)]);
const UNSET = textsOf();

/** Every field of a policy. Those that the resource cannot have are hidden. */
export function PolicyFields({ form, resource }: { form: Form<PolicyField>; resource?: Resource }) {
  const { field, span, select, check, text } = form;
  const { amount, amountLines } = form.amountsOf(resource?.name ?? "");
  const kind = resource?.kind;
  const uses = (...names: PolicyField[]) => names.some((name) => text(name) !== UNSET[name]);
  const hasPeriod = uses("period", "caps", "label_caps", "anchor", "tz", "rollover", "carry_overage");
  const hasShare = uses("guarantee", "lend", "weight", "notice", "min_run", "max_run", "half_life", "shared_priority");
  return (
    <>
      <div class="fields">{amount("limit", "Limit", "An amount, unlimited or inherit")}</div>
      <div class="fields">
        {amount("soft", "Soft limit", "none")}
        {span("grace", "Grace", "such as 4h")}
        {amount("burst", "Burst", "none")}
        {span("max_burst", "Longest burst", "such as 5m")}
      </div>
      {(kind !== "capacity" || hasPeriod) && (
        <Section title="Period and caps" isUsed={hasPeriod}>
          {field("period", "Period", "such as month")}
          {amount("caps", "Caps", "20/day 5/hour")}
          {amount("rollover", "Rollover up to", "none")}
          {field("tz", "Time zone", "UTC")}
          {field("anchor", "Anchor", "such as 2026-01-15")}
          {amountLines(
            "label_caps",
            "Label caps",
            "One per line, such as 5/month,model_group=large or 2/day,session=*",
          )}
          {check("carry_overage", "Carry overage into the next period")}
        </Section>
      )}
      {(kind !== "budget" || hasShare) && (
        <Section title="Sharing a pool" isUsed={hasShare}>
          {field("guarantee", "Guarantee", "none")}
          {field("lend", "Lending limit", "all")}
          {field("weight", "Weight", "1")}
          {span("notice", "Preemption grace period", "inherited")}
          {span("min_run", "Minimum run", "only on a pool")}
          {span("max_run", "Longest time limit", "none")}
          {span("half_life", "Half-life", "inherited")}
          {check("shared_priority", "Share priority across the scopes below")}
        </Section>
      )}
      <Section title="Rate limit" isUsed={uses("rate", "rate_burst", "rate_refund", "count_denials")}>
        {amount("rate", "Rate", "such as 100/1s")}
        {amount("rate_burst", "Bucket size", "the rate's amount")}
        {check("rate_refund", "Refund unused tokens")}
        {check("count_denials", "Count denials instead of recording each")}
      </Section>
      <Section title="Autoscaling" isUsed={uses("autoscale.min", "autoscale.max")}>
        {amount("autoscale.min", "Minimum", "off")}
        {amount("autoscale.max", "Maximum", "off")}
        {field("autoscale.up_percent", "Up at %", AUTO.up_percent)}
        {field("autoscale.down_percent", "Down below %", AUTO.down_percent)}
        {span("autoscale.for", "Sustained for", AUTO.for)}
        {amount("autoscale.step", "Step", AUTO.step)}
        {span("autoscale.cooldown", "Cool-down", AUTO.cooldown)}
        {check("autoscale.shadow", "Only record its decisions")}
      </Section>
      <Section title="Requests for more" isUsed={uses("auto_approve.up_to")}>
        {amount("auto_approve.up_to", "Approve at once up to", "off")}
        {uses("auto_approve.up_to") && span("auto_approve.for", "For at most", "such as 7d")}
      </Section>
      <Section
        title="Enforcement and holds"
        isUsed={uses("enforcement", "on_reduce", "overcommit", "default_ttl", "max_ttl", "allow_transfer")}
      >
        {select("enforcement", "Enforcement", options("enforce", "warn", "shadow", "off"))}
        {select("on_reduce", "On reduce", options("freeze", "refuse", "drain"))}
        {field("overcommit", "Overcommit", "1")}
        {span("default_ttl", "Default TTL", "none")}
        {span("max_ttl", "Longest TTL", "none")}
        {check("allow_transfer", "Allow transfers between the scopes below")}
      </Section>
    </>
  );
}

function Section({ title, isUsed, children }: { title: string; isUsed: boolean; children: ComponentChildren }) {
  const [open, setOpen] = useState(isUsed);
  return (
    <details open={open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{title}</summary>
      <div class="fields">{children}</div>
    </details>
  );
}
