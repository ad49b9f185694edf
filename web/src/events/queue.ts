import type { Earmark, Event, HoldLine, NoticeCause, Preempted, Queued } from "../api/types";
import { dateTime, duration } from "../lib/format";
import { briefly } from "./Explanation";
import { describeLine } from "./kinds";

export const EARMARKS: Record<Earmark, string> = {
  claim: "the room of its victims is earmarked",
  dependent_claim: "the surplus of earlier victims is earmarked",
  head: "free room is earmarked, as it heads the queue",
};

/** The sets of lines that a waiter would take, in order of preference. */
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
  guest: "it is a guest on an earmark",
  priority: "it has a lower priority",
  booking: "a booking opens",
  cut: "a quota is over its limit",
  run_time: "its run time ends",
};

function describeNotice({ claimant_id, notice_ends_at, cause }: Preempted): string {
  const duty = claimant_id ? `make room for hold ${claimant_id}` : cause ? "end" : "make room for another team";
  return `must ${duty}${notice_ends_at ? ` by ${dateTime(notice_ends_at)}` : ""}${cause ? `, as ${CAUSES[cause]}` : ""}`;
}

/** The change to a waiter or a victim. */
export function describeQueueChange(event: Event): string {
  const { queued, earmarked, dequeued, preempted, hold_updated: updated } = event;
  if (queued) return describeWait(queued);
  if (earmarked) return earmarked.earmark ? EARMARKS[earmarked.earmark] : "room is no longer earmarked";
  if (dequeued?.rejection) return briefly(dequeued.rejection);
  if (dequeued) return dequeued.cause === "timed_out" ? "timed out" : (dequeued.cause ?? "left the queue");
  if (updated) return updated.priority === undefined ? "acknowledged" : `now has priority ${updated.priority}`;
  if (event.notice_withdrawn) return "runs on, as its room is no longer needed";
  return preempted ? describeNotice(preempted) : "not released by the end of its notice";
}
