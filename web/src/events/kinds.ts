import type { DenialCount, Event, HoldLine, QuotaRequest, Rejection } from "../api/types.ts";
import type { Tone } from "../components/Layout.tsx";
import { SEVERITY_TONES } from "../lib/automation.ts";
import { quotaId } from "../lib/encoding.ts";
import { sum, words } from "../lib/format.ts";
import { STATE_TONES } from "../lib/increase.ts";
import { quantity } from "../lib/money.ts";

/** The fields of an event beside its body. Whatever else is there names its kind, also one that is newer than this list. */
const ENVELOPE = new Set([
  "touched",
  "part",
  "command",
  "batch",
  "cost",
  "itemization",
  "broken_booking_ids",
  "groups",
]);

export function kindOf(event: Event): string {
  return (
    Object.entries(event).find(([name, value]) => typeof value === "object" && !ENVELOPE.has(name))?.[0] ?? "event"
  );
}

export const reasonOf = (rejection: Rejection) =>
  Object.keys(rejection).find((name) => name !== "omitted") ?? "rejected";

/** The rejection of an event; of an atomic batch, that of the command that failed. */
export function rejectionOf(event: Event): Rejection | undefined {
  const rejection = event.rejected?.rejection;
  return rejection?.part_failed?.rejection ?? rejection;
}

export function isDenial(event: Event): boolean {
  const rejection = rejectionOf(event);
  return Boolean(rejection?.denied ?? rejection?.locked);
}

/** The node's filter for denials. "locked" also matches quota_locked, hence isDenial. */
export const DENIAL_KINDS = ["denied", "locked"];

/** The reservations and spends that an event was asked for. */
export const requestsOf = (event: Event): QuotaRequest[] =>
  (event.batch?.commands ?? [event.command]).flatMap((command) => command?.reserve ?? command?.consume ?? []);

/** The text by which a request or a hold is looked up. */
export const jobOf = ({ job, name }: { job: string; name?: string }) => job || (name ?? "");

export function labelOf(event: Event): [text: string, tone: Tone] {
  if (event.rejected) return isDenial(event) ? ["Denied", "danger"] : ["Rejected", "warning"];
  if (event.reserved) return [event.reserved.committed ? "Allocated" : "Reserved", "ok"];
  if (event.alert_fired?.test) return ["Alert tested", "info"];
  if (event.alert_fired) return ["Alert fired", SEVERITY_TONES[event.alert_fired.severity ?? "warning"]];
  if (event.alert_resolved) return ["Alert resolved", "ok"];
  if (event.queued) return ["Queued", "info"];
  if (event.preempted) return [event.preempted.cause === "run_time" ? "Ending" : "Preempted", "warning"];
  if (event.earmarked) return ["Capacity set aside", "neutral"];
  if (event.notice_withdrawn) return ["Preemption withdrawn", "ok"];
  if (event.preemption_overdue) return ["Overdue", "danger"];
  const state = event.increase_changed?.increase?.state;
  if (state) return [`Increase ${state === "open" ? "asked" : state}`, STATE_TONES[state]];
  const kind = kindOf(event);
  if (["quota_locked", "clock_ended", "schedule_failed", "time_refused", "budget_exhausted"].includes(kind))
    return [words(kind), "warning"];
  return [
    words(kind),
    /^(quota|template|override|access|rule|limit|alert|credit|invoices|statements)_/.test(kind) ? "info" : "neutral",
  ];
}

export function describeLine({ used, held, resource }: Pick<HoldLine, "used" | "held" | "resource">): string {
  return quantity(sum(used, held), resource);
}

/** What an event gave back of a counter: the committed and the held amount, where there was any. */
export function returned(touched: Event["touched"][number] | undefined): string[] {
  return [touched?.used_change, touched?.held_change].flatMap((change) =>
    change?.startsWith("-") ? [change.slice(1)] : [],
  );
}

/** The node counts by quota, reason and rule. This gives one count per quota, the largest first. */
export function byQuota(counts: DenialCount[]): DenialCount[] {
  const sums = new Map<string, DenialCount>();
  for (const next of counts.filter(({ reason }) => DENIAL_KINDS.includes(reason))) {
    const id = quotaId(next.scope, next.resource);
    const known = sums.get(id);
    const latest = known && known.last_revision > next.last_revision ? known : next;
    sums.set(id, { ...latest, count: next.count + (known?.count ?? 0) });
  }
  return [...sums.values()].sort((a, b) => b.count - a.count);
}
