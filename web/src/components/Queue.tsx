import { explainWaiter, queue } from "../api/reads";
import type { Hold, QuotaName, Waiter } from "../api/types";
import { may } from "../auth/rights";
import { PriorityDialog } from "../changes/PoolDialogs";
import { briefly } from "../events/Explanation";
import { jobOf } from "../events/kinds";
import { choicesOf, EARMARKS } from "../events/queue";
import { useList } from "../hooks/useList";
import { useQuery } from "../hooks/useQuery";
import { count, duration, plural, words } from "../lib/format";
import { unitOf } from "../lib/money";
import { DialogButton } from "./Dialog";
import { Figure } from "./Figure";
import { EndButton, Preemption } from "./HoldTable";
import { Badge, Card, Table } from "./Layout";
import { HoldLink, JobLink, QuotaLink } from "./Links";
import { List } from "./States";
import { Ago, In } from "./Time";

export function Queue({ filter, hideEmpty }: { filter: QuotaName; hideEmpty?: boolean }) {
  const list = useList(filter, queue(filter), 10, { on: ["queue_changed"] });
  if (hideEmpty && !list.data?.items.length) return null;
  return (
    <Card title="Pending requests">
      <List query={list} empty="No request is waiting.">
        {(items) => (
          <Table class="stacked" columns={[">Position", "Job", "Asks for", "Waits for", "Since", ""]}>
            {items.map((waiter) => waiter.hold && <Row key={waiter.hold.hold_id} waiter={waiter} hold={waiter.hold} />)}
          </Table>
        )}
      </List>
    </Card>
  );
}

function Row({ waiter, hold }: { waiter: Waiter; hold: Hold }) {
  return (
    <tr>
      <td class="number">{count(waiter.position)}</td>
      <td class="clipped" title={jobOf(hold)}>
        {jobOf(hold) && <JobLink job={jobOf(hold)} />}
        <div class="muted">
          <HoldLink id={hold.hold_id} />
        </div>
      </td>
      <td>
        {choicesOf(hold).map((lines, choice) =>
          lines.map((line, index) => (
            <div key={`${choice}:${index}`}>
              {choice > 0 && index === 0 && "or "}
              <Figure value={line.held} unit={unitOf(line.resource)} /> of <QuotaLink quota={line} />
            </div>
          )),
        )}
        {Boolean(hold.run_ms) && <div class="muted">for {duration(hold.run_ms)}</div>}
        {waiter.entitled && <Badge tone="ok">Within its guarantee</Badge>} <Preemption hold={hold} />{" "}
        {hold.overdraft && <Badge>Overdraft</Badge>} {hold.priority !== 0 && <Badge>Priority {hold.priority}</Badge>}
      </td>
      <td class="wide">
        <Obstacle id={hold.hold_id} />
        {waiter.earmark && <div class="muted">{words(EARMARKS[waiter.earmark])}</div>}
      </td>
      <td class="muted">
        <Ago time={hold.created_at} />
        <div>
          times out <In time={hold.deadline} />
        </div>
      </td>
      <td class="number">
        {hold.lines.every(({ scope }) => may("quotas", scope)) && (
          <DialogButton
            label={`Change the priority of pending request ${hold.hold_id}`}
            dialog={<PriorityDialog hold={hold} />}
          >
            Priority
          </DialogButton>
        )}{" "}
        <EndButton hold={hold} />
      </td>
    </tr>
  );
}

export function Obstacle({ id }: { id: number }) {
  const { data, error } = useQuery(id, (signal) => explainWaiter(id, signal));
  if (error || !data) return <span class="muted">{error?.message ?? "…"}</span>;
  const victims = data.victims.length + data.victims_omitted;
  const obstacle = data.obstacle ? briefly(data.obstacle) : "It is next in turn";
  return (
    <>
      {victims > 0 ? `The end of ${plural(victims, "preempted hold")}` : obstacle}
      {data.no_reclaim_reason && <div class="muted">Reclaims nothing: {data.no_reclaim_reason}</div>}
      <div class="muted">
        {data.estimated_start ? (
          <>
            Estimated start <In time={data.estimated_start} />
          </>
        ) : (
          "No estimated start"
        )}
      </div>
    </>
  );
}
