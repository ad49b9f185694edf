// Rules, autoscaling and alerts. As in types.ts, each interface has the name of its schema.
import type { Amount, Policy, Time } from "./types";

export type QuotaSource = "rule" | "clamped" | "blocked" | "manual";
export type AlertKind = "utilization" | "budget" | "grace" | "denials" | "forecast" | "anomaly" | "balance" | "overdue";
export type Severity = "info" | "warning" | "critical";

/** The identity of a rule or an alert. */
export type Named = { scope: string; name: string };

export interface AssignmentRule {
  scope: string;
  name: string;
  template: string;
  kind: string;
  pattern: string;
  selector: string;
  priority: number;
  auto_create: number;
}

export interface RuleStatus {
  rule?: AssignmentRule;
  scanning: boolean;
}

export interface GetAssignmentResponse {
  template: string;
  candidates: RuleCandidate[];
  quotas: QuotaAssignment[];
  pending: boolean;
}

export interface RuleCandidate {
  rule?: AssignmentRule;
  matches: boolean;
  wins: boolean;
  reason: string;
}

export interface QuotaAssignment {
  resource: string;
  source?: QuotaSource;
  wanted?: Policy;
  actual?: Policy;
}

export interface RuleApplied {
  scope: string;
  rule_scope: string;
  rule: string;
  template: string;
  quotas: { resource: string; source?: QuotaSource }[];
}

export interface Autoscale {
  min: Amount;
  max: Amount;
  up_percent: number;
  down_percent: number;
  for_ms: number;
  step: string;
  cooldown_ms: number;
  shadow: boolean;
}

export interface LimitScaled {
  scope: string;
  resource: string;
  previous: Amount;
  limit: Amount;
  shadow: boolean;
  reason: string;
}

export interface Alert {
  scope: string;
  name: string;
  kind?: AlertKind;
  resource: string;
  warning_percent: number;
  critical_percent: number;
  hysteresis_percent?: number;
  within_ms: number;
  count: number;
  severity?: Severity;
  channels: string[];
  message: string;
}

export interface AlertStatus {
  alert?: Alert;
  silenced_until?: Time;
  firing: number;
  undelivered: number;
}

export interface AlertNotice {
  incident_id: number;
  alert_scope: string;
  alert: string;
  scope: string;
  resource: string;
  severity?: Severity;
  message: string;
  channels: string[];
  since?: Time;
  test: boolean;
}

export interface Notification {
  revision: number;
  log_time?: Time;
  resolved: boolean;
  notice?: AlertNotice;
}

export interface ChannelStatus {
  name: string;
  kind: string;
  undelivered: number;
  oldest?: Time;
  dropped: number;
  breaker: string;
  last_error: string;
}
