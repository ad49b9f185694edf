import { now } from "../lib/clock";
import { ApiError, ask, get, read } from "./http";
import type * as api from "./types";

const scopePath = (scope: string) => `/scopes/${encodeURIComponent(scope)}`;
const daysAgo = (days: number) => new Date(now() - days * 86_400_000).toISOString();

/** Without a resource: every quota of the subtree, and no points. */
export const forecast = ({ scope, resource }: api.QuotaName, horizon: number, signal: AbortSignal) =>
  read<api.GetForecastResponse>(`${scopePath(scope)}/forecast`, { resource, horizon }, signal);

export const anomalies = ({ scope, resource }: api.QuotaName, days: number, signal: AbortSignal) =>
  read<api.GetAnomaliesResponse>(`${scopePath(scope)}/anomalies`, { resource, start: daysAgo(days) }, signal);

export const analytics = (scope: string, days: number, signal: AbortSignal) =>
  read<api.GetAnalyticsResponse>(`/quotas/analytics/${encodeURIComponent(scope)}`, { start: daysAgo(days) }, signal);

export interface Trial extends api.QuotaName {
  limit: string;
  days: number;
}

export async function whatIf({ scope, resource, limit, days }: Trial, signal: AbortSignal) {
  // A plan states whole policies: without the present one, a budget would lose its period.
  const present = await get<api.GetQuotaResponse>(
    `${scopePath(scope)}/quotas/${encodeURIComponent(resource)}`,
    {},
    signal,
  ).catch((error: unknown) => {
    if (ApiError.from(error).problem?.reason !== "UNKNOWN_QUOTA") throw error;
    return undefined;
  });
  const policy = { ...present?.quota?.policy, tz_rule: undefined, limit };
  const plan = { scopes: [{ path: scope, quotas: [{ resource, policy }] }] };
  return ask<api.GetWhatIfResponse>("/what-if", { plan, from: daysAgo(days) }, signal);
}
