import type { Earmark, Event } from "../api/types";
import { dateTime } from "../lib/format";
import { briefly } from "./Explanation";
import { describeLine } from "./kinds";

export const EARMARKS: Record<Earmark, string> = {
  claim: "the room of its victims is earmarked",
  dependent_claim: "the surplus of earlier victims is earmarked",
  head: "free room is earmarked, as it heads the queue",
};

/** The change to a waiter or a victim. */
export function describeQueueChange({ queued, earmarked, dequeued, preempted }: Event): string {
  if (queued) return `waits for ${queued.lines.map((line) => `${describeLine(line)} at ${line.scope}`).join(", ")}`;
  if (earmarked) return earmarked.earmark ? EARMARKS[earmarked.earmark] : "room is no longer earmarked";
  if (dequeued?.rejection) return briefly(dequeued.rejection);
  if (dequeued) return dequeued.cause === "timed_out" ? "timed out" : (dequeued.cause ?? "left the queue");
  if (!preempted) return "not released by the end of its notice";
  const { claimant_id, notice_ends_at } = preempted;
  return `must make room for ${claimant_id ? `hold ${claimant_id}` : "another team"}${notice_ends_at ? ` by ${dateTime(notice_ends_at)}` : ""}`;
}
