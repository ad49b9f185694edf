import type { Policy, Quota } from "../api/types";
import { duration, sum } from "./format";
import { exactFigure } from "./money";

/** Unlike other durations, a notice of 0 is set. */
export const notice = (ms: number | undefined) => (ms === 0 ? "0s" : duration(ms));

/** The settings of a policy by name; "" is not set. A quota has the same fields. */
export function settings(policy: Partial<Policy>, unit: string): [name: string, value: string][] {
  const optional = (value: string | undefined) => (value ? exactFigure(value, unit) : "");
  const auto = policy.autoscale;
  return [
    ["limit", optional(policy.limit)],
    ["guarantee", optional(policy.guarantee)],
    ["lending limit", optional(policy.lend)],
    ["weight", policy.weight ?? ""],
    ["preemption grace period", notice(policy.notice_ms)],
    ["minimum run", duration(policy.min_run_ms)],
    ["longest time limit", duration(policy.max_run_ms)],
    ["half-life", duration(policy.half_life_ms)],
    ["priority", policy.shared_priority ? "shared" : ""],
    ["autoscale", auto ? `${optional(auto.min)} to ${optional(auto.max)}${auto.shadow ? " in shadow" : ""}` : ""],
    ["scales up", auto ? `after ${duration(auto.for_ms)} at ${auto.up_percent}%` : ""],
    ["scales down", auto ? `after ${duration(auto.for_ms)} below ${auto.down_percent}%` : ""],
    ["scaling step", optional(auto?.step)],
    ["scaling cool-down", duration(auto?.cooldown_ms)],
    ["auto-approval up to", optional(policy.auto_approve?.up_to)],
    ["auto-approval for", duration(policy.auto_approve?.for_ms)],
    ["period", policy.period ?? ""],
    ["caps", policy.caps?.map(optional).join(" and ") ?? ""],
    ["label caps", policy.label_caps?.map(optional).join(" and ") ?? ""],
    ["anchor", policy.anchor ?? ""],
    ["time zone", policy.tz ?? ""],
    ["rollover", optional(policy.rollover)],
    ["overage", policy.carry_overage ? "carried" : ""],
    ["rate", optional(policy.rate)],
    ["rate burst", optional(policy.rate_burst)],
    ["unused tokens", policy.rate_refund ? "refunded" : ""],
    ["denials", policy.count_denials ? "counted" : ""],
    ["overcommit", policy.overcommit && policy.overcommit !== "1" ? `×${policy.overcommit}` : ""],
    ["soft limit", optional(policy.soft)],
    ["grace", duration(policy.grace_ms)],
    ["burst", optional(policy.burst)],
    ["longest burst", duration(policy.max_burst_ms)],
    ["enforcement", policy.enforcement === "enforce" ? "" : (policy.enforcement ?? "")],
    ["on reduce", policy.on_reduce === "freeze" ? "" : (policy.on_reduce ?? "")],
    ["default TTL", duration(policy.default_ttl_ms)],
    ["longest TTL", duration(policy.max_ttl_ms)],
    ["transfers", policy.allow_transfer ? "allowed" : ""],
  ];
}

/** "limit 20 → 32, soft limit none → 24"; without `before`, what is set. */
export function describePolicy(unit: string, after: Partial<Policy> | undefined, before?: Partial<Policy>): string {
  if (!after) return "no quota";
  const old = new Map(before ? settings(before, unit) : []);
  const differences = settings(after, unit)
    .filter(([name, value]) => value !== (old.get(name) ?? ""))
    .map(([name, value]) => (before ? `${name} ${old.get(name) || "none"} → ${value || "none"}` : `${name} ${value}`));
  return differences.join(", ") || "no difference";
}

/** The limit of a quota includes its loans. This is the one after they have returned, or "" without any. */
export function lastingLimit({ scope, limit = "", loans, unit }: Quota): string {
  const returns = loans.map((loan) => (loan.from === scope ? loan.amount : `-${loan.amount}`));
  const isAmount = returns.reduce((total, part) => total + Number(part), Number(limit)) >= 0;
  return loans.length > 0 && isAmount ? exactFigure(sum(limit, ...returns), unit) : "";
}
