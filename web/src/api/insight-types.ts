// Forecasts, analytics and what-if. As in types.ts, each interface has the name of its schema.
import type { Amount, Policy, Time } from "./types";

export type UsageMeasure = "peak" | "spend";

export interface GetForecastResponse {
  forecasts: QuotaForecast[];
  warnings: string[];
}

export interface QuotaForecast {
  scope: string;
  resource: string;
  unit: string;
  measure?: UsageMeasure;
  limit?: Amount;
  taken: Amount;
  history: { time?: Time; value: number }[];
  points: { time?: Time; value: number; low: number; high: number }[];
  method: string;
  back_test?: { mean_absolute_error: number; seasonal_naive_error: number };
  exhausted: boolean;
  runs_out_at?: Time;
  may_run_out_at?: Time;
  period_ends_at?: Time;
  warnings: string[];
}

export interface UsageAnomaly {
  scope: string;
  resource: string;
  time?: Time;
  value: number;
  score: number;
  reason: string;
}

export interface GetAnomaliesResponse {
  anomalies: UsageAnomaly[];
}

export interface UsageTrend {
  scope: string;
  resource: string;
  direction?: "steady" | "rising" | "falling";
  change_percent: number;
  days: number;
}

export interface Plan {
  scopes: { path: string; template: string; quotas: { resource: string; policy?: Policy }[] }[];
}

export interface Recommendation {
  kind?: "tier" | "raise_limit" | "lower_limit" | "idle_hold" | "leaked_hold";
  scope: string;
  resource: string;
  summary: string;
  evidence: string[];
  saving?: Amount;
  monthly_saving?: Amount;
  plan?: Plan;
  hold_ids: number[];
}

export interface QuotaAnalytics {
  scope: string;
  resource: string;
  unit: string;
  measure?: UsageMeasure;
  limit?: Amount;
  average: number;
  peak: number;
  efficiency?: number;
  denials: number;
}

export interface GetAnalyticsResponse {
  usage: QuotaAnalytics[];
  efficiency?: number;
  cost?: Amount;
  projected_monthly_cost?: Amount;
  trends: UsageTrend[];
  anomalies: UsageAnomaly[];
  recommendations: Recommendation[];
  warnings: string[];
}

export interface GetQuotaResponse {
  quota?: { policy?: Policy };
}

export interface GetWhatIfResponse {
  requests: number;
  newly_denied: number;
  newly_admitted: number;
  changed_amounts: number;
  differences: WhatIfDifference[];
  caveats: { message: string }[];
  truncated: boolean;
  to_revision: number;
}

export interface WhatIfDifference {
  scope: string;
  resource: string;
  actor: string;
  newly_denied: number;
  newly_admitted: number;
  sample_revisions: number[];
  explanation: string;
}
