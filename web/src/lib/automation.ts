import type { Alert, AssignmentRule, QuotaSource, Severity } from "../api/types.ts";
import type { Tone } from "../components/Layout.tsx";
import { count, duration, plural } from "./format.ts";
import { figure, unitOf } from "./money.ts";

export const SEVERITY_TONES: Record<Severity, Tone> = { info: "info", warning: "warning", critical: "danger" };

export const SOURCES: Record<QuotaSource, { label: string; tone: Tone; why?: string }> = {
  rule: { label: "by rule", tone: "ok" },
  clamped: { label: "clamped", tone: "warning", why: "The template's limit does not fit below the limit above." },
  blocked: {
    label: "blocked",
    tone: "danger",
    why: "Limits below, bookings, loans, a lock or on_reduce refused the change.",
  },
  manual: {
    label: "set by hand",
    tone: "info",
    why: "It stays until the template is applied, or a change of tier ends it.",
  },
};

/** The patched fields that lie over a template. */
export const describeExceptions = (fields: string[]) => (fields.length > 0 ? `Exceptions: ${fields.join(", ")}` : "");

export function describeMatch({ kind, pattern, selector, auto_create }: AssignmentRule): string {
  const tests = [kind && `kind ${kind}`, pattern && `path ${pattern}`, selector && `labels ${selector}`];
  const match = tests.filter(Boolean).join(", ") || "every scope";
  return auto_create > 0 ? `${match}; auto-creates up to ${count(auto_create)}` : match;
}

export function describeCondition(alert: Alert): string {
  const { warning_percent: warning, critical_percent: critical, severity = "warning" } = alert;
  const thresholds = [warning && `warning at ${warning}%`, critical && `critical at ${critical}%`]
    .filter(Boolean)
    .join(", ");
  const within = duration(alert.within_ms);
  const condition = {
    utilization: `${thresholds} of a limit`,
    budget: `${thresholds} of a budget`,
    grace: `${severity} when a grace ends within ${within}`,
    denials: `${severity} at ${plural(alert.count, "denial")} in ${within}`,
    forecast: `${severity} when forecast to run out within ${within}`,
    balance: `${severity} when a credit balance is below ${figure(String(alert.count), unitOf(alert.resource))}`,
    overdue: `${severity} when a preempted hold is overdue`,
    increase: `${severity} while a request for more quota is open`,
    anomaly: `${severity} at an anomaly in the last ${within}`,
  }[alert.kind ?? "utilization"];
  return alert.resource ? `${alert.resource}: ${condition}` : condition;
}
