import type { Clock, Quota } from "../../api/types";
import { mayChangeQuotas } from "../../auth/rights";
import { CancelScheduleDialog } from "../../changes/ScheduleDialogs";
import { DialogButton } from "../../components/Dialog";
import { Card } from "../../components/Layout";
import { Ago, In } from "../../components/Time";
import { now, seconds } from "../../lib/clock";
import { exactFigure } from "../../lib/money";
import { describePolicy } from "../../lib/policy";
import { useStore } from "../../lib/store";

/** Everything that will happen to a quota by itself. */
export function Clocks({ quota }: { quota: Quota }) {
  const { grace_clock, burst_clock, schedule, loans } = quota;
  const end = (id: number, name: string) =>
    mayChangeQuotas(quota.scope) && (
      <DialogButton label={`End the ${name}`} dialog={<CancelScheduleDialog quota={quota} id={id} name={name} />}>
        End
      </DialogButton>
    );
  if (!grace_clock && !burst_clock && schedule.length + loans.length === 0) return null;
  return (
    <Card title="Clocks">
      <ul class="clocks">
        {burst_clock && (
          <Timer name="Burst" clock={burst_clock} line={`limit of ${exactFigure(quota.effective_limit, quota.unit)}`} />
        )}
        {grace_clock && (
          <Timer name="Grace" clock={grace_clock} line={`soft limit of ${exactFigure(quota.soft, quota.unit)}`} />
        )}
        {schedule.map(({ schedule_id, start, change, limit_override: override, reason }) => (
          <li key={schedule_id}>
            <p>
              <strong>{override ? "Override" : "Scheduled change"}</strong>
              <span>
                {override?.active ? (
                  <>
                    ends <In time={override.end} />
                  </>
                ) : (
                  <>
                    begins <In time={start} />
                  </>
                )}
              </span>
            </p>
            <p class="muted">
              <span>
                {override ? `limit ${exactFigure(override.limit, quota.unit)}` : describePolicy(quota.unit, change)}
                {reason && `: ${reason}`}
              </span>
              {end(schedule_id, override ? "override" : "scheduled change")}
            </p>
          </li>
        ))}
        {loans.map((loan) => (
          <li key={loan.transfer_id}>
            <p>
              <strong>Loan</strong>
              <span>
                returns <In time={loan.until} />
              </span>
            </p>
            <p class="muted">
              <span>
                {exactFigure(loan.amount, quota.unit)}{" "}
                {loan.from === quota.scope ? `lent to ${loan.to}` : `borrowed from ${loan.from}`}
              </span>
              {end(loan.transfer_id, "loan")}
            </p>
          </li>
        ))}
      </ul>
    </Card>
  );
}

function Timer({ name, clock, line }: { name: string; clock: Clock; line: string }) {
  useStore(seconds);
  const [since, end] = [Date.parse(clock.since ?? ""), Date.parse(clock.ends_at ?? "")];
  const ended = clock.ended || now() >= end;
  return (
    <li>
      <p>
        <strong>{name}</strong>
        <span>
          {ended ? "ended" : "ends"} <In time={clock.ends_at} />
        </span>
      </p>
      <span class={`bar ${ended ? "danger" : "warning"}`} aria-hidden="true">
        <span class="used" style={{ width: `${ended ? 100 : ((now() - since) / (end - since)) * 100}%` }} />
      </span>
      <p class="muted">
        Began <Ago time={clock.since} />, over the {line}.{" "}
        {ended ? "That is the ceiling until usage falls back." : "That becomes the ceiling when the time is up."}
      </p>
    </li>
  );
}
