import { askIncrease, closeIncrease } from "../api/commands";
import type { Amount, Increase, IncreaseResponse, QuotaName } from "../api/types";
import { DialogButton } from "../components/Dialog";
import { useForm } from "../hooks/useForm";
import { describeRaise } from "../lib/increase";
import { unitOf } from "../lib/money";
import { ChangeDialog } from "./ChangeDialog";

interface AskProps {
  quota: QuotaName;
  /** A limit to propose. */
  amount?: Amount;
}

export const AskButton = ({ primary, ...props }: AskProps & { primary?: boolean }) => (
  <DialogButton primary={primary} dialog={<AskDialog {...props} />}>
    Ask for more
  </DialogButton>
);

export function AskDialog({ quota, amount = "" }: AskProps) {
  const { text, has, body, times, field, time, check } = useForm({ amount, reason: "", until: "", lasting: "" });
  const terms = { ...body("reason"), ...(!has("lasting") && times("until")) };
  return (
    <ChangeDialog<IncreaseResponse>
      title={`Ask for more ${quota.resource} at ${quota.scope}`}
      confirm="Ask"
      done={({ state }) => (state === "approved" ? "The request was approved at once." : "The request was sent.")}
      change={has("amount", "reason") ? askIncrease(quota, text("amount"), terms, has("lasting")) : undefined}
      hint="Give the limit that you need, and a reason."
      preview={({ state }) => (
        <p>
          {state === "approved"
            ? "The policy approves this at once."
            : "This goes to an approver. The limit stays until they agree."}
        </p>
      )}
      reason=""
    >
      <div class="fields">
        {field("amount", "New limit", "The total, not the difference")}
        {!has("lasting") && time("until", "Until (default: as the quota says)")}
      </div>
      <p class="muted">By default, a budget is raised until its period ends.</p>
      {check("lasting", "With no end")}
      <div class="fields">{field("reason", "Reason", "For the approver")}</div>
    </ChangeDialog>
  );
}

const Asked = ({ increase }: { increase: Increase }) => (
  <p>
    {increase.scope} <code>{increase.resource}</code> to {describeRaise(increase, unitOf(increase.resource))}:{" "}
    <q>{increase.reason}</q>
  </p>
);

export function ApproveDialog({ increase }: { increase: Increase }) {
  const { body, times, field, time } = useForm({ amount: "", until: "", reason: "" });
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
        {field("amount", "Limit (default: as asked)", increase.amount)}
        {time("until", "Until (default: as asked)")}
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
