import { cancelSchedule, overrideQuota, transferQuota } from "../api/commands";
import type { QuotaName } from "../api/types";
import { useForm } from "../hooks/useForm";
import { parentOf } from "../lib/paths";
import { ChangeDialog } from "./ChangeDialog";

export function OverrideDialog({ quota }: { quota: QuotaName }) {
  const { text, has, body, times, field, amountsOf, time } = useForm({ limit: "", start: "", end: "", reason: "" });
  const { amount } = amountsOf(quota.resource);
  const change = overrideQuota(quota, text("limit"), { ...times("start", "end"), ...body("reason") });
  return (
    <ChangeDialog
      title="Override the limit"
      confirm="Override"
      done="The override was saved."
      change={has("limit", "end") ? change : undefined}
      hint="Give a limit, and when the policy's limit comes back."
      reason={text("reason")}
    >
      <div class="fields">
        {amount("limit", "Limit", "An amount or unlimited")}
        {field("reason", "Reason", "Optional")}
      </div>
      <div class="fields">
        {time("start", "From (default: now)")}
        {time("end", "Until")}
      </div>
    </ChangeDialog>
  );
}

export function LendDialog({ quota }: { quota: QuotaName }) {
  const prefix = `${parentOf(quota.scope)}/`;
  const { text, has, times, amountsOf, scopeField, time } = useForm({ to: prefix, amount: "", until: "" });
  const { amount } = amountsOf(quota.resource);
  const change = transferQuota(quota, text("to"), text("amount"), times("until"));
  return (
    <ChangeDialog
      title={`Lend a part of the limit of ${quota.scope}`}
      confirm={has("until") ? "Lend" : "Transfer permanently"}
      done="The limit was transferred."
      change={has("to", "amount") && text("to") !== prefix ? change : undefined}
      hint="Give a sibling scope and an amount. Their parent's quota must allow transfers."
    >
      <div class="fields">
        {scopeField("to", "To scope")}
        {amount("amount", "Amount")}
        {time("until", "Until (default: permanently)")}
      </div>
    </ChangeDialog>
  );
}

export function CancelScheduleDialog({ quota, id, name }: { quota: QuotaName; id: number; name: string }) {
  return (
    <ChangeDialog
      title={`End the ${name}`}
      confirm="End it now"
      done={`The ${name} has ended.`}
      destructive
      change={cancelSchedule(quota, id)}
    />
  );
}
