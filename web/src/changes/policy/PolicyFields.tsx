import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Resource } from "../../api/types";
import type { Option } from "../../components/Fields";
import type { Form } from "../../hooks/useForm";
import { words } from "../../lib/format";
import { AUTOSCALE_DEFAULTS as AUTO, type PolicyField, textsOf } from "../../lib/policy-form";

const options = (...names: string[]) => names.map((name): Option => [name, words(name)]);
const UNSET = textsOf();

/** Every field of a policy. `kind` hides those that the resource cannot have. */
export function PolicyFields({ form, kind }: { form: Form<PolicyField>; kind: Resource["kind"] }) {
  const { field, lines, select, check, text } = form;
  const uses = (...names: PolicyField[]) => names.some((name) => text(name) !== UNSET[name]);
  const hasPeriod = uses("period", "caps", "label_caps", "anchor", "tz", "rollover", "carry_overage");
  const hasShare = uses("guarantee", "lend", "weight", "notice", "min_run", "max_run", "half_life", "shared_priority");
  return (
    <>
      <div class="fields">{field("limit", "Limit", "An amount, unlimited or inherit")}</div>
      <div class="fields">
        {field("soft", "Soft limit", "none")}
        {field("grace", "Grace", "such as 4h")}
        {field("burst", "Burst", "none")}
        {field("max_burst", "Longest burst", "such as 5m")}
      </div>
      {(kind !== "capacity" || hasPeriod) && (
        <Section title="Period and caps" isUsed={hasPeriod}>
          {field("period", "Period", "such as month")}
          {field("caps", "Caps", "20/day 5/hour")}
          {field("rollover", "Rollover up to", "none")}
          {field("tz", "Time zone", "UTC")}
          {field("anchor", "Anchor", "such as 2026-01-15")}
          {lines("label_caps", "Label caps", "One per line, such as 5/month,model_group=large or 2/day,session=*")}
          {check("carry_overage", "Carry overage into the next period")}
        </Section>
      )}
      {(kind !== "budget" || hasShare) && (
        <Section title="Sharing a pool" isUsed={hasShare}>
          {field("guarantee", "Guarantee", "none")}
          {field("lend", "Lending limit", "all")}
          {field("weight", "Weight", "1")}
          {field("notice", "Notice", "inherited")}
          {field("min_run", "Minimum run", "only on a pool")}
          {field("max_run", "Longest run", "none")}
          {field("half_life", "Half-life", "inherited")}
          {check("shared_priority", "Share priority across the scopes below")}
        </Section>
      )}
      <Section title="Rate limit" isUsed={uses("rate", "rate_burst", "rate_refund", "count_denials")}>
        {field("rate", "Rate", "such as 100/1s")}
        {field("rate_burst", "Bucket size", "the rate's amount")}
        {check("rate_refund", "Refund unused tokens")}
        {check("count_denials", "Count denials instead of recording each")}
      </Section>
      <Section title="Autoscaling" isUsed={uses("autoscale.min", "autoscale.max")}>
        {field("autoscale.min", "Minimum", "off")}
        {field("autoscale.max", "Maximum", "off")}
        {field("autoscale.up_percent", "Up at %", AUTO.up_percent)}
        {field("autoscale.down_percent", "Down below %", AUTO.down_percent)}
        {field("autoscale.for", "Sustained for", AUTO.for)}
        {field("autoscale.step", "Step", AUTO.step)}
        {field("autoscale.cooldown", "Cool-down", AUTO.cooldown)}
        {check("autoscale.shadow", "Only record its decisions")}
      </Section>
      <Section title="Requests for more" isUsed={uses("auto_approve.up_to")}>
        {field("auto_approve.up_to", "Approve at once up to", "off")}
        {uses("auto_approve.up_to") && field("auto_approve.for", "For at most", "such as 7d")}
      </Section>
      <Section
        title="Enforcement and holds"
        isUsed={uses("enforcement", "on_reduce", "overcommit", "default_ttl", "max_ttl", "allow_transfer")}
      >
        {select("enforcement", "Enforcement", options("enforce", "warn", "shadow", "off"))}
        {select("on_reduce", "On reduce", options("freeze", "refuse", "drain"))}
        {field("overcommit", "Overcommit", "1")}
        {field("default_ttl", "Default TTL", "none")}
        {field("max_ttl", "Longest TTL", "none")}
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
