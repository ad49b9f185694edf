import type { ComponentChildren } from "preact";
import type { Increase } from "../../api/types";
import { hasAuth, identity, may } from "../../auth/rights";
import { ApproveDialog, DenyDialog, WithdrawDialog } from "../../changes/IncreaseDialogs";
import { DialogButton } from "../../components/Dialog";
import { Badge } from "../../components/Layout";
import { QuotaLink } from "../../components/Links";
import { Ago } from "../../components/Time";
import { words } from "../../lib/format";
import { describePresent, describeRaise, STATE_TONES } from "../../lib/increase";
import { unitOf } from "../../lib/money";
import { parentOf } from "../../lib/paths";

export const mayDecide = ({ state, scope }: Increase) => state === "open" && may("quotas", parentOf(scope));

const mayWithdraw = ({ state, scope, asked_by }: Increase) =>
  state === "open" && may("ask", scope) && (!hasAuth() || asked_by === identity.value?.principal);

/** A request for more quota, with the actions that the person may take. */
export function IncreaseEntry({ increase, children }: { increase: Increase; children?: ComponentChildren }) {
  const { state = "open", approved, asked_by, decided_by, outcome } = increase;
  const unit = unitOf(increase.resource);
  return (
    <article class="increase">
      <p>
        <Badge tone={STATE_TONES[state]}>{words(state)}</Badge> <QuotaLink quota={increase} row /> to{" "}
        <strong>{describeRaise(approved ?? increase, unit, increase)}</strong>
      </p>
      <p>
        <q>{increase.reason}</q>
      </p>
      {state === "open" && <p>{describePresent(increase)}</p>}
      <p class="muted">
        Request {increase.increase_id}
        {approved && ` for ${describeRaise(increase, unit, increase)}`}, asked{asked_by && ` by ${asked_by}`}{" "}
        <Ago time={increase.asked_at} />
      </p>
      {state !== "open" && (
        <p class="muted">
          {words(state)}
          {["approved", "denied"].includes(state) && decided_by && ` by ${decided_by}`}{" "}
          <Ago time={increase.changed_at} />
          {outcome && `: ${outcome}`}
        </p>
      )}
      {children}
      <div class="actions">
        {mayDecide(increase) && (
          <>
            <DialogButton primary dialog={<ApproveDialog increase={increase} />}>
              Approve
            </DialogButton>
            <DialogButton large dialog={<DenyDialog increase={increase} />}>
              Deny
            </DialogButton>
          </>
        )}
        {mayWithdraw(increase) && (
          <DialogButton large dialog={<WithdrawDialog increase={increase} />}>
            Withdraw
          </DialogButton>
        )}
      </div>
    </article>
  );
}
