import type { Quota } from "../../api/types";
import { may, mayChangeQuotas } from "../../auth/rights";
import { BookDialog } from "../../changes/BookingDialogs";
import { AddCreditDialog } from "../../changes/CreditDialogs";
import { AskDialog } from "../../changes/IncreaseDialogs";
import { LockDialog, UnlockDialog } from "../../changes/LockDialogs";
import { DeleteQuotaDialog, PolicyDialog } from "../../changes/policy/PolicyDialogs";
import { ReclaimDialog } from "../../changes/PoolDialogs";
import { LendDialog, OverrideDialog } from "../../changes/ScheduleDialogs";
import { DialogButton } from "../../components/Dialog";
import { useResources } from "../../hooks/useResources";
import { parentOf } from "../../lib/paths";

/** The changes of a quota that the person may make. */
export function Actions({ quota }: { quota: Quota }) {
  const { scope, resource } = quota;
  const kind = useResources().find(resource)?.kind;
  const mayChange = mayChangeQuotas(scope);
  const isOver = Number(quota.used) + Number(quota.held) > Number(quota.effective_limit);
  const actions = [
    kind === "capacity" && may("book", scope) && (["Book", <BookDialog scope={scope} resource={resource} />] as const),
    kind === "capacity" && isOver && may("quotas", scope) && (["Reclaim", <ReclaimDialog quota={quota} />] as const),
    kind === "budget" &&
      may("credits", parentOf(scope)) &&
      (["Add credit", <AddCreditDialog quota={quota} />] as const),
    !mayChange &&
      may("ask", scope) &&
      quota.effective_limit !== undefined &&
      (["Ask for more", <AskDialog quota={quota} />] as const),
    mayChange && (["Override", <OverrideDialog quota={quota} />] as const),
    parentOf(scope) !== "" && may("quotas", parentOf(scope)) && (["Lend", <LendDialog quota={quota} />] as const),
    mayChange && !quota.lock && (["Lock", <LockDialog quota={quota} />] as const),
    mayChange && quota.lock && (["Unlock", <UnlockDialog quota={quota} />] as const),
    mayChange && (["Delete", <DeleteQuotaDialog quota={quota} />] as const),
  ];
  return (
    <>
      {actions.map(
        (action) =>
          action && (
            <DialogButton key={action[0]} large dialog={action[1]}>
              {action[0]}
            </DialogButton>
          ),
      )}
      {mayChange && (
        <DialogButton primary dialog={<PolicyDialog quota={quota} />}>
          Edit policy
        </DialogButton>
      )}
    </>
  );
}
