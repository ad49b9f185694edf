import type { Hold, HoldLine } from "../api/types";
import { may } from "../auth/rights";
import { CancelDialog } from "../changes/CancelDialog";
import { ReleaseDialog } from "../changes/ReleaseDialog";
import { describeLine } from "../events/kinds";
import type { SortControl } from "../lib/sort";
import { DialogButton } from "./Dialog";
import { Badge, Table } from "./Layout";
import { HoldLink, JobLink } from "./Links";
import { Ago, In } from "./Time";

export function Preemption({ hold }: { hold: Hold }) {
  if (hold.overdue) return <Badge tone="danger">Overdue</Badge>;
  if (hold.notice_ends_at)
    return <Badge tone="warning">{hold.notice_ends_at === hold.ends_at ? "Ending" : "Preempted"}</Badge>;
  return hold.preemptible ? <Badge>Preemptible</Badge> : null;
}

/** Releases a hold, or cancels a pending request. */
export function EndButton({ hold }: { hold: Hold }) {
  if (!hold.lines.every(({ scope }) => may("settle", scope))) return null;
  return hold.state === "waiting" ? (
    <DialogButton label={`Cancel pending request ${hold.hold_id}`} dialog={<CancelDialog hold={hold} />}>
      Cancel
    </DialogButton>
  ) : (
    <DialogButton label={`Release hold ${hold.hold_id}`} dialog={<ReleaseDialog hold={hold} />}>
      Release
    </DialogButton>
  );
}

export function HoldTable({
  holds,
  sort,
  shown = () => true,
}: {
  holds: Hold[];
  sort?: SortControl;
  shown?: (line: HoldLine) => boolean;
}) {
  return (
    <Table sort={sort} class="stacked" columns={["Hold", "Job", "Amounts", "Since", "Expires", ""]}>
      {holds.map((hold) => (
        <tr key={hold.hold_id}>
          <td>
            <HoldLink id={hold.hold_id} /> <Preemption hold={hold} /> {hold.defer_cost && <Badge>Cost deferred</Badge>}
            {hold.state === "waiting" && <Badge tone="info">Waiting</Badge>}
            {hold.overdraft && <Badge>Overdraft</Badge>}
            {hold.lease && <Badge>Lease</Badge>}
          </td>
          <td class="name">
            {hold.job && <JobLink job={hold.job} />}
            {hold.name && (
              <div>
                named <JobLink job={hold.name} />
              </div>
            )}
            <div class="muted">{hold.consumer || hold.actor}</div>
          </td>
          <td class="name">
            {hold.lines.filter(shown).map((line) => (
              <div key={`${line.scope}:${line.resource}`}>
                {describeLine(line)} <span class="muted">at {line.scope}</span>
              </div>
            ))}
          </td>
          <td class="muted">
            <Ago time={hold.created_at} />
          </td>
          <td class="muted">
            {hold.state === "waiting" ? (
              <In time={hold.deadline} />
            ) : hold.expires_at && hold.expires_at !== hold.ends_at ? (
              <In time={hold.expires_at} />
            ) : (
              !hold.notice_ends_at && !hold.ends_at && "never"
            )}
            {hold.ends_at && hold.ends_at !== hold.notice_ends_at && (
              <div>
                time limit <In time={hold.ends_at} />
              </div>
            )}
            {hold.notice_ends_at && (
              <div>
                grace period {hold.overdue ? "ended" : "ends"} <In time={hold.notice_ends_at} />
              </div>
            )}
          </td>
          <td class="number">
            <EndButton hold={hold} />
          </td>
        </tr>
      ))}
    </Table>
  );
}
