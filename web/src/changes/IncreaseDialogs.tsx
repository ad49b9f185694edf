import { askIncrease, closeIncrease } from "../api/commands";
import { quota as readQuota, standing } from "../api/reads";
import type { Increase, IncreaseResponse, QuotaName, SuggestedIncrease } from "../api/types";
import { may } from "../auth/rights";
import { DialogButton } from "../components/Dialog";
import { useForm } from "../hooks/useForm";
import { useQuery } from "../hooks/useQuery";
import { useResources } from "../hooks/useResources";
import { quotaId } from "../lib/encoding";
import { words } from "../lib/format";
import { describePresent, describeRaise, nounOf, type Target } from "../lib/increase";
import { unitOf } from "../lib/money";
import { ChangeDialog } from "./ChangeDialog";

/** Offers the first of the node's suggestions: they have an order, and the next follows once that one is made. */
export const AskButton = ({ asks: [ask], primary }: { asks: SuggestedIncrease[]; primary?: boolean }) =>
  ask ? (
    <DialogButton primary={primary} dialog={<AskDialog quota={ask} proposed={ask} />}>
      Ask for more
    </DialogButton>
  ) : null;

const nameOf = (target: Target) =>
  `The ${nounOf(target)}${target.window ? ` per ${target.window}` : ""}${target.selector ? ` on ${target.selector}` : ""}`;

/** Only the policy has every label cap, but reading it needs `view`. */
async function capsOf({ scope, resource }: QuotaName, signal: AbortSignal): Promise<Target[]> {
  if (!may("view", scope)) {
    const { quotas } = await standing({ scope, resource, quotas_only: true }, signal);
    const bounds = quotas.flatMap(({ constraints }) => constraints);
    return bounds.filter((one) => one.scope === scope && one.resource === resource && one.rule?.endsWith("cap"));
  }
  const { caps, label_caps } = await readQuota(quotaId(scope, resource), signal);
  return [...caps, ...label_caps].map((cap) => {
    const [, window, selector] = /\/([^,]+),?(.*)/.exec(cap) ?? [];
    return { window, selector };
  });
}

export function AskDialog({ quota, proposed }: { quota: QuotaName; proposed?: SuggestedIncrease }) {
  const { text, has, body, times, field, amountsOf, select, time, check } = useForm({
    target: nameOf(proposed ?? {}),
    amount: proposed?.amount ?? "",
    reason: "",
    until: "",
    lasting: "",
  });
  const { amount } = amountsOf(quota.resource);
  const caps = useQuery(quota, (signal) => capsOf(quota, signal), { everyMs: 60_000 }).data ?? [];
  const isCapacity = useResources().find(quota.resource)?.kind === "capacity";
  const others = [...caps, ...(isCapacity ? [{ guarantee: true }] : [])];
  const targets = new Map([{}, ...others, proposed ?? {}].map((one: Target) => [nameOf(one), one]));
  const target = targets.get(text("target"));
  const noun = nounOf(target ?? {});
  const canEnd = noun !== "guarantee";
  const terms = { ...body("reason"), ...(canEnd && !has("lasting") && times("until")) };
  const change = target && askIncrease(quota, target, text("amount"), terms, canEnd && has("lasting"));
  return (
    <ChangeDialog<IncreaseResponse>
      title={`Ask for more ${quota.resource} at ${quota.scope}`}
      confirm="Ask"
      done={({ state }) => (state === "approved" ? "The request was approved at once." : "The request was sent.")}
      change={has("amount", "reason") ? change : undefined}
      hint={`Give the ${noun} that you need, and a reason.`}
      preview={({ state }) => (
        <p>
          {state === "approved"
            ? "The policy approves this at once."
            : `This goes to an approver. The ${noun} stays until they agree.`}
        </p>
      )}
      reason=""
    >
      <div class="fields">
        {targets.size > 1 &&
          select(
            "target",
            "Raise",
            [...targets.keys()].map((name) => [name, name]),
          )}
        {amount("amount", `New ${noun}`, "The total, not the difference")}
        {canEnd && !has("lasting") && time("until", "Until (default: as the quota says)")}
      </div>
      <p class="muted">
        {canEnd
          ? "By default, a cap is raised until its window ends, and a budget until its period ends."
          : "An approved guarantee has no end."}
      </p>
      {canEnd && check("lasting", "With no end")}
      <div class="fields">{field("reason", "Reason", "For the approver")}</div>
    </ChangeDialog>
  );
}

const Asked = ({ increase }: { increase: Increase }) => (
  <p>
    {increase.scope} <code>{increase.resource}</code> to {describeRaise(increase, unitOf(increase.resource), increase)}:{" "}
    <q>{increase.reason}</q> <span class="muted">{describePresent(increase)}</span>
  </p>
);

export function ApproveDialog({ increase }: { increase: Increase }) {
  const { body, times, field, amountsOf, time } = useForm({ amount: "", until: "", reason: "" });
  const { amount } = amountsOf(increase.resource);
  return (
    <ChangeDialog
      title={`Approve request ${increase.increase_id}`}
      confirm="Approve"
      done="The request was approved."
      change={closeIncrease("approve", increase.increase_id, { ...body("amount", "reason"), ...times("until") })}
      reason=""
    >
      <Asked increase={increase} />
      <div class="fields">
        {amount("amount", `${words(nounOf(increase))} (default: as asked)`, increase.amount)}
        {!increase.guarantee && time("until", "Until (default: as asked)")}
      </div>
      <div class="fields">{field("reason", "Reason", "Optional, for the asker")}</div>
    </ChangeDialog>
  );
}

export function DenyDialog({ increase }: { increase: Increase }) {
  const { has, body, field } = useForm({ reason: "" });
  return (
    <ChangeDialog
      title={`Deny request ${increase.increase_id}`}
      confirm="Deny"
      done="The request was denied."
      destructive
      change={has("reason") ? closeIncrease("deny", increase.increase_id, body("reason")) : undefined}
      hint="Give a reason."
      reason=""
    >
      <Asked increase={increase} />
      <div class="fields">{field("reason", "Reason", "For the asker")}</div>
    </ChangeDialog>
  );
}

export function WithdrawDialog({ increase }: { increase: Increase }) {
  return (
    <ChangeDialog
      title={`Withdraw request ${increase.increase_id}`}
      confirm="Withdraw"
      done="The request was withdrawn."
      destructive
      change={closeIncrease("withdraw", increase.increase_id)}
      preview={() => <p>The request is closed, and you can ask again.</p>}
    >
      <Asked increase={increase} />
    </ChangeDialog>
  );
}
