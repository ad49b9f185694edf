import type { Earmark, Event, HoldLine, NoticeCause, Preempted, Queued } from "../api/types";
import { dateTime, duration } from "../lib/format";
import { briefly } from "./Explanation";
import { describeLine } from "./kinds";

export const EARMARKS: Record<Earmark, string> = {
  claim: "the capacity of the jobs that it preempts is set aside for it",
  dependent_claim: "spare capacity from earlier preemptions is set aside for it",
  head: "free capacity is set aside for it, as it heads the queue",
};

/** The sets of lines that a pending request would take, in order of preference. */
export const choicesOf = (waiter: { lines: HoldLine[]; alternatives: { lines: HoldLine[] }[] }) =>
  (waiter.alternatives.length > 0 ? waiter.alternatives : [waiter]).map(({ lines }) => lines);

function describeWait(queued: Queued): string {
  const choices = choicesOf(queued).map((lines) =>
    lines.map((line) => `${describeLine(line)} at ${line.scope}`).join(", "),
  );
  const run = queued.run_ms ? `, to run for ${duration(queued.run_ms)}` : "";
  return `waits for ${choices.join(" or ")}${run}${queued.overdraft ? ", overdraft" : ""}`;
}

const CAUSES: Record<NoticeCause, string> = {
  guarantee: "a guarantee is reclaimed",
  guest: "it was backfilled ahead of the head of the queue",
  priority: "it has a lower priority",
  booking: "a booking opens",
  cut: "a quota is over its limit",
  run_time: "it reaches its time limit",
};

function describeNotice({ claimant_id, notice_ends_at, cause }: Preempted): string {
  const duty = claimant_id ? `yield to hold ${claimant_id}` : cause ? "end" : "yield to another team";
  return `must ${duty}${notice_ends_at ? ` by ${dateTime(notice_ends_at)}` : ""}${cause ? `, as ${CAUSES[cause]}` : ""}`;
}

/** The change to a pending request or a preempted hold. */
export function describeQueueChange(event: Event): string {
  const { queued, earmarked, dequeued, preempted, hold_updated: updated } = event;
  if (queued) return describeWait(queued);
  if (earmarked) return earmarked.earmark ? EARMARKS[earmarked.earmark] : "capacity is no longer set aside for it";
  if (dequeued?.rejection) return briefly(dequeued.rejection);
  if (dequeued) return dequeued.cause === "timed_out" ? "timed out" : (dequeued.cause ?? "left the queue");
  if (updated) return updated.priority === undefined ? "acknowledged" : `now has priority ${updated.priority}`;
  if (event.notice_withdrawn) return "runs on, as its capacity is no longer needed";
  return preempted ? describeNotice(preempted) : "not released by the end of its grace period";
}
