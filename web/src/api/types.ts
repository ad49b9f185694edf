// The parts of the HTTP API that the dashboard reads. Each interface has the name of its schema in /openapi.json,
// against which test/api-types.test.ts checks it.
import type {
  Alert,
  AlertNotice,
  AssignmentRule,
  Autoscale,
  LimitScaled,
  Named,
  RuleApplied,
} from "./automation-types";

/** An exact decimal. It is shown as it came; numbers made from it are only for drawing. */
export type Amount = string;
/** RFC 3339. */
export type Time = string;

export type QuotaStatus = "active" | "locked" | "exceeded";
export type Rule =
  | "hard_limit"
  | "burst_limit"
  | "burst_ended"
  | "soft_limit"
  | "period_limit"
  | "rate"
  | "booked"
  | "hidden"
  | "cap"
  | "guaranteed"
  | "lending_limit"
  | "earmarked";
export type Enforcement = "enforce" | "warn" | "shadow" | "off";
export type OnReduce = "refuse" | "freeze" | "drain";
export type LiveType =
  "usage_updated" | "quota_exceeded" | "quota_changed" | "bookmark" | "cost_alert" | "queue_changed";
export type Earmark = "claim" | "dependent_claim" | "head";

export interface Scope {
  path: string;
  kind: string;
  children: number;
  labels: Record<string, string>;
  template?: { name: string; version: number };
}

export interface TreeEntry {
  scope?: Scope;
  quotas: QuotaSummary[];
  quotas_omitted: number;
}

export interface Resource {
  name: string;
  unit: string;
}

export interface QuotaName {
  scope: string;
  resource: string;
}

export interface QuotaSummary {
  id: string;
  scope: string;
  resource: string;
  unit: string;
  limit?: Amount;
  soft?: Amount;
  used: Amount;
  held: Amount;
  available?: Amount;
  obtainable?: Amount;
  hidden_limit: boolean;
  utilization?: number;
  status?: QuotaStatus;
  share?: Share;
}

export interface Quota {
  id: string;
  scope: string;
  resource: string;
  kind: string;
  unit: string;
  status?: QuotaStatus;
  version: number;
  limit?: string;
  soft?: Amount;
  grace_ms?: number;
  burst?: Amount;
  max_burst_ms?: number;
  overcommit?: string;
  enforcement?: Enforcement;
  on_reduce?: OnReduce;
  default_ttl_ms?: number;
  max_ttl_ms?: number;
  period?: string;
  anchor?: string;
  tz?: string;
  rollover?: Amount;
  carry_overage: boolean;
  rate?: string;
  rate_burst?: Amount;
  rate_refund: boolean;
  caps: string[];
  autoscale?: Autoscale;
  guarantee?: Amount;
  lend?: Amount;
  weight?: string;
  notice_ms?: number;
  share?: Share;
  current_period?: CurrentPeriod;
  bucket?: TokenBucket;
  cap_windows: CapWindow[];
  credits?: CreditBalance;
  accruing?: Amount;
  used: Amount;
  held: Amount;
  effective_limit?: Amount;
  available?: Amount;
  notes: string[];
  obtainable?: Amount;
  hidden_limit: boolean;
  utilization?: number;
  lock?: Lock;
  grace_clock?: Clock;
  burst_clock?: Clock;
  schedule: Scheduled[];
  loans: Loan[];
  revision: number;
}

export interface Policy {
  limit?: string;
  soft: Amount;
  grace_ms: number;
  burst: Amount;
  max_burst_ms: number;
  overcommit: string;
  enforcement?: Enforcement;
  on_reduce?: OnReduce;
  default_ttl_ms: number;
  max_ttl_ms: number;
  allow_transfer: boolean;
  period: string;
  anchor: string;
  tz: string;
  rollover: Amount;
  carry_overage: boolean;
  rate: string;
  rate_burst: Amount;
  rate_refund: boolean;
  caps: string[];
  autoscale?: Autoscale;
  guarantee: Amount;
  lend: Amount;
  weight: string;
  notice_ms?: number;
}

export interface Share {
  guaranteed: Amount;
  borrowed: Amount;
  idle: Amount;
  preemptible: Amount;
  earmarked: Amount;
  notice_ms: number;
}

export interface CurrentPeriod {
  start?: Time;
  end?: Time;
  rolled_over: Amount;
  lifetime_used: Amount;
}

export interface TokenBucket {
  tokens: Amount;
  full_at?: Time;
}

export interface CapWindow {
  window: string;
  limit: Amount;
  used: Amount;
  available: Amount;
  end?: Time;
}

export interface CreditBalance {
  balance: Amount;
  paid: Amount;
  debt: Amount;
}

export interface Credit {
  name: string;
  state?: "pending" | "active" | "expired" | "voided";
  priority: number;
  until?: Time;
  issued: Amount;
  spent: Amount;
  pinned: Amount;
  left: Amount;
  lapsed: Amount;
  voided: Amount;
}

export interface CreditTerms {
  name: string;
  amount: Amount;
}

export interface PriceSet {
  resource: string;
  scope: string;
  budget: string;
  amount?: Amount;
  labels: Record<string, string>;
}

export interface GetCostReportResponse {
  rows: CostRow[];
  total: Amount;
  omitted_cost?: Amount;
  credits_paid: Amount;
  period?: CostProjection;
}

export interface CostRow {
  group: string;
  cost: Amount;
}

export interface CostProjection {
  start?: Time;
  end?: Time;
  spent: Amount;
  projected: Amount;
  hourly_cost: Amount;
  limit?: Amount;
}

export interface Price {
  resource: string;
  scope: string;
  into: string;
  amount?: Amount;
  per_hour: boolean;
  labels: Record<string, string>;
  required?: boolean;
  effective_at?: Time;
  current: boolean;
}

export interface Booking {
  booking_id: number;
  lines: BookingLine[];
  windows: Window[];
  purpose: string;
  actor: string;
}

export interface BookingLine {
  scope: string;
  resource: string;
  amount: Amount;
  drawn: Amount;
}

export interface Window {
  start?: Time;
  end?: Time;
}

export interface Lock {
  reason: string;
  actor: string;
}

export interface Clock {
  since?: Time;
  ends_at?: Time;
  ended: boolean;
}

export interface Scheduled {
  schedule_id: number;
  start?: Time;
  change?: Policy;
  limit_override?: { limit?: string; end?: Time; active: boolean };
  reason: string;
}

export interface Loan {
  transfer_id: number;
  from: string;
  to: string;
  amount: Amount;
  until?: Time;
}

export interface Template {
  name: string;
  version: number;
  description: string;
  quotas: { resource: string; policy?: Policy }[];
}

export interface Drift {
  scope: string;
  template: string;
  applied_version: number;
  current_version: number;
  quotas: { resource: string; template?: Policy; actual?: Policy }[];
}

export interface GetOverviewResponse {
  scopes: number;
  quotas: number;
  locked: number;
  exceeded: number;
  resources: ResourceTotal[];
  fullest: QuotaSummary[];
  revision: number;
}

export interface ResourceTotal {
  resource: string;
  unit: string;
  used: Amount;
  held: Amount;
  limit?: Amount;
  utilization?: number;
}

export interface UsageHistory {
  period?: "minute" | "hour" | "day";
  points: UsagePoint[];
}

export interface UsagePoint {
  start?: Time;
  last: Amount;
  peak: Amount;
  average: Amount;
}

export interface Line {
  scope: string;
  resource: string;
  amount: Amount;
}

export interface HoldLine {
  scope: string;
  resource: string;
  held: Amount;
  used: Amount;
}

export interface Hold {
  hold_id: number;
  state?: "held" | "committed" | "released" | "expired" | "waiting";
  lines: HoldLine[];
  created_at?: Time;
  expires_at?: Time;
  actor: string;
  job: string;
  consumer: string;
  priority: number;
  preemptible: boolean;
  lasting: boolean;
  defer_cost: boolean;
  lease: boolean;
  notice_ends_at?: Time;
  overdue: boolean;
  deadline?: Time;
}

export interface Waiter {
  hold?: Hold;
  position: number;
  entitled: boolean;
  earmark?: Earmark;
}

export interface ExplainWaiterResponse {
  obstacle?: Rejection;
  victims: Hold[];
  victims_omitted: number;
}

export interface HolderSum {
  consumer: string;
  actor: string;
  used: Amount;
  held: Amount;
}

export interface GetDenialsResponse {
  denials: DenialCount[];
  omitted: number;
}

export interface DenialCount {
  reason: string;
  scope: string;
  resource: string;
  count: number;
  last_revision: number;
  last?: Time;
}

export interface Blocking {
  scope: string;
  resource: string;
  rule?: Rule;
  limit: Amount;
  used: Amount;
  held: Amount;
  requested: Amount;
  shortfall: Amount;
  waiting_can_help: boolean;
  fits_at?: Time;
  booking_ids: number[];
  window: string;
}

export interface Rejection {
  denied?: { blocking: Blocking[] };
  locked?: { locks: { quota?: QuotaName; lock?: Lock }[] };
  unknown_scopes?: { scopes: string[] };
  unknown_resources?: { resources: string[] };
  unknown_quotas?: { quotas: QuotaName[] };
  malformed?: { field: string; problem: string };
  limit_conflict?: { problem: string };
  ttl_too_long?: { quota?: QuotaName; maximum_ms: number; asked_ms: number };
  precondition_failed?: { violations: string[] };
  unbookable?: { conflicts: { quota?: QuotaName }[] };
  part_failed?: { rejection?: Rejection };
}

export interface CheckAllocationResponse {
  allowed: boolean;
  rejection?: Rejection;
}

export interface BatchCommand {
  reserve?: { lines: Line[]; job: string; consumer: string; ttl_ms?: number; preemptible: boolean; lasting: boolean };
}

export interface HoldOrigin {
  job: string;
}

export interface Event {
  revision: number;
  log_time?: Time;
  request_id: string;
  actor: string;
  principal: string;
  credential: string;
  groups: string[];
  reason: string;
  touched: { scope: string; resource: string; used_change: string; held_change: string }[];
  command?: BatchCommand;
  batch?: { commands: BatchCommand[] };
  scope_created?: { path: string };
  scope_updated?: { path: string };
  scope_moved?: { from: string; to: string };
  scope_deleted?: { path: string };
  resource_registered?: { resource?: Resource };
  resource_updated?: { resource: string; decimals: number };
  resource_deleted?: { resource: string };
  quota_set?: { policy?: Policy; previous?: Policy };
  quota_locked?: { lock?: Lock };
  quota_scheduled?: { item?: Scheduled };
  override_switched?: { active: boolean; limit?: string };
  clock_ended?: { clock?: "grace" | "burst" };
  consumed?: { lines: HoldLine[]; origin?: HoldOrigin };
  itemization?: { hold_id: number };
  price_set?: PriceSet;
  price_listed?: PriceSet;
  credit_added?: CreditTerms;
  credit_activated?: CreditTerms;
  credit_lapsed?: CreditTerms;
  credit_voided?: CreditTerms;
  quota_transferred?: { amount: Amount };
  template_put?: { name: string; version: number };
  template_applied?: { path: string; template: string; version: number };
  reserved?: {
    hold_id: number;
    lines: HoldLine[];
    committed: boolean;
    forced: boolean;
    job: string;
    preemptible: boolean;
    lasting: boolean;
    defer_cost: boolean;
    lease: boolean;
    queued_at?: Time;
  };
  queued?: { hold_id: number; origin?: HoldOrigin; lines: HoldLine[] };
  earmarked?: { hold_id: number; origin?: HoldOrigin; earmark?: Earmark };
  dequeued?: {
    hold_id: number;
    origin?: HoldOrigin;
    cause?: "cancelled" | "timed_out" | "rejected";
    rejection?: Rejection;
  };
  preempted?: { hold_id: number; origin?: HoldOrigin; claimant_id: number; notice_ends_at?: Time };
  preemption_overdue?: { hold_id: number; origin?: HoldOrigin };
  queue_scanned?: { scope: string };
  booking_extended?: { booking_id: number; end?: Time };
  committed?: { hold_id: number; origin?: HoldOrigin };
  released?: { hold_id: number; origin?: HoldOrigin };
  expired?: { hold_id: number; origin?: HoldOrigin };
  renewed?: { hold_id: number; origin?: HoldOrigin };
  cost_started?: { hold_id: number; origin?: HoldOrigin };
  lease_reported?: { hold_id: number; origin?: HoldOrigin };
  resized?: { hold_id: number; origin?: HoldOrigin };
  rejected?: { command: string; rejection?: Rejection };
  unchanged?: { command: string };
  operation_recorded?: { kind?: string; node_id: number; unconfirmed?: boolean };
  events_compacted?: { through_revision: number };
  cluster_upgraded?: { version: number };
  access_changed?: AccessChanged;
  rule_put?: AssignmentRule;
  rule_deleted?: Named;
  rule_applied?: RuleApplied;
  scan_advanced?: { scope: string; visited: number; done: boolean };
  limit_scaled?: LimitScaled;
  alert_put?: Alert;
  alert_deleted?: Named;
  alert_silenced?: { scope: string; name: string; until?: Time };
  alert_fired?: AlertNotice;
  alert_resolved?: AlertNotice;
  alert_checked?: { alert_id: number };
  channel_advanced?: { channel: string; through_revision: number };
}

export interface AccessChanged {
  init_auth?: { name: string; keep_open: boolean };
  create_api_key?: { name: string; role: string; scope: string };
  rotate_api_key?: { name: string };
  revoke_api_key?: { name: string };
  grant_role?: { principal: string; role: string; scope: string };
  revoke_role?: { principal: string; role: string; scope: string };
  put_role?: { name: string; permissions: string[] };
  delete_role?: { name: string };
}

export interface ListEventsResponse {
  events: Event[];
  next_revision: number;
  revision: number;
  compacted_at: number;
}

export interface ChangeResponse {
  notes: string[];
  would_write: Event[];
  would_write_omitted: number;
}

export interface ApplyTemplateResponse {
  notes: string[];
  changed: number;
  would_write: Event[];
}

export interface StatusResponse {
  cluster: string;
  nodes: NodeStatus[];
}

export interface NodeStatus {
  member?: { node_id: number; client_address: string };
  role?: "leader" | "follower" | "candidate" | "learner" | "unreachable";
  term: number;
  applied_index: number;
  revision: number;
  voter: boolean;
  version: string;
  problem: string;
  disk_free_bytes: number;
  cluster_version: number;
  link_problems: { node_id: number; problem: string }[];
  last_backup?: Time;
  idempotency?: { warnings: string[] };
  security_warnings: string[];
  certificate_expires_at?: Time;
}

export interface Projection {
  name: string;
  purpose: string;
  revision: number;
  lag: number;
  rebuilding: boolean;
}

export interface LiveMessage {
  type?: LiveType;
  revision: number;
  data?: LiveData;
}

export interface LiveData {
  id?: string;
  log_time?: Time;
  used?: Amount;
  held?: Amount;
  limit?: Amount;
  available?: Amount;
  utilization?: number;
}

export interface GetConsumerViewResponse {
  quotas: ConsumerQuota[];
}

export interface ConsumerQuota {
  resource: string;
  unit: string;
  limit?: Amount;
  used: Amount;
  available?: Amount;
  hidden_limit: boolean;
}

export interface SignIn {
  auth_enabled: boolean;
  authorization_endpoint: string;
  client_id: string;
  oauth_scope: string;
}

export interface ExchangedCode {
  token: string;
}

export interface GetIdentityResponse {
  auth_enabled: boolean;
  principal: string;
  grants: RoleGrant[];
  permissions: ScopePermissions[];
  warnings?: string[];
}

export interface RoleGrant {
  role: string;
  scope: string;
}

export interface ScopePermissions {
  scope: string;
  permissions: string[];
}

export interface Problem {
  status: number;
  detail: string;
  reason: string;
  rejection?: Rejection;
}
