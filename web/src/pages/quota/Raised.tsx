import type { Quota } from "../../api/types";
import { href } from "../../app/router";
import { mayChangeQuotas } from "../../auth/rights";
import { CancelScheduleDialog } from "../../changes/ScheduleDialogs";
import { DialogButton } from "../../components/Dialog";
import { Notice } from "../../components/States";
import { describeRaise } from "../../lib/increase";
import { exactFigure } from "../../lib/money";

export function Raised({ quota }: { quota: Quota }) {
  const { raised, scope, resource, limit, unit } = quota;
  if (!raised) return null;
  const isOfSoftLimit = Number(raised.amount) < Number(quota.effective_limit) && Boolean(quota.soft);
  return (
    <Notice tone="info">
      <strong>
        {isOfSoftLimit ? "Soft limit raised" : "Raised"} to {describeRaise(raised, unit, {})}
      </strong>{" "}
      by <a href={href("requests", { scope, resource })}>request {raised.increase_id}</a>. The policy's limit is{" "}
      {exactFigure(limit, unit)}.{" "}
      {mayChangeQuotas(scope) && (
        <DialogButton dialog={<CancelScheduleDialog quota={quota} id={raised.increase_id} name="raise" />}>
          End the raise
        </DialogButton>
      )}
    </Notice>
  );
}
