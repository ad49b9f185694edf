import { may } from "../auth/rights";
import { now } from "../lib/clock";
import { type Params, queryString } from "../lib/encoding";
import { lineage } from "../lib/paths";
import { ask, get, read, request } from "./http";
import type * as api from "./types";

/** An item with the revision that it shows, so that live updates know which is newer. */
export type At<T> = T & { revision: number };

export interface Page<T> {
  items: At<T>[];
  next: string;
}
export type Pager<T> = (token: string, size: number, signal: AbortSignal) => Promise<Page<T>>;

function pager<T>(path: string, field: string, params: Params): Pager<T> {
  return async (page_token, page_size, signal) => {
    const page = await read<{ next_page_token: string; revision: number } & Record<string, unknown>>(
      path,
      { ...params, page_token, page_size },
      signal,
    );
    return {
      items: (page[field] as T[]).map((item) => ({ revision: page.revision, ...item })),
      next: page.next_page_token,
    };
  };
}

export const tree = (scope: string, search = "") => pager<api.TreeEntry>("/tree", "entries", { scope, search });

export const quotas = (filter: { scope: string; resource?: string; status?: string }) =>
  pager<api.Quota>("/quotas", "quotas", filter);

export const fullest = (filter: { scope: string; resource: string }) =>
  pager<api.QuotaSummary>("/quotas/utilization", "quotas", filter);

export const holds = (filter: { scope?: string; job?: string; name?: string; include_waiters?: boolean }) =>
  pager<api.Hold>("/holds", "holds", filter);

export const queue = (filter: api.QuotaName) => pager<api.Waiter>("/queue", "waiters", { ...filter });

export const explainWaiter = (id: number, signal: AbortSignal) =>
  read<api.ExplainWaiterResponse>(`/queue/${id}`, {}, signal);

export const history = (of: api.QuotaName | { job: string } | { hold_id: number }) =>
  pager<api.Event>("/history", "events", { ...of, newest_first: true });

export const resources = pager<api.Resource>("/resources", "resources", {});
export const templates = pager<api.Template>("/quotas/templates", "templates", {});
export const drift = (scope: string) => pager<api.Drift>("/drift", "drifts", { scope });

export const prices = (scope: string) => pager<api.Price>("/prices", "prices", { scope });

export const parsePrices = (file: Record<string, unknown>, signal: AbortSignal) =>
  ask<api.ParsedPrices>("/price-files/parse", file, signal);

export const credits = ({ scope, resource }: api.QuotaName) =>
  pager<api.Credit>(`/scopes/${encodeURIComponent(scope)}/credits`, "credits", { resource });

export const bookings = (filter: { scope: string; resource: string; from: string; to: string }) =>
  pager<api.Booking>("/bookings", "bookings", filter);

export const cost = (scope: string, params: Params, signal: AbortSignal) =>
  read<api.GetCostReportResponse>(`/scopes/${encodeURIComponent(scope)}/cost`, params, signal);

/** A cost report by `group_by`, with the lines of all its pages. */
export async function costLines(scope: string, params: Params, signal: AbortSignal) {
  const first = await cost(scope, { ...params, page_size: 1000 }, signal);
  for (let page_token = first.next_page_token; page_token;) {
    const page = await cost(scope, { ...params, page_size: 1000, page_token }, signal);
    first.lines.push(...page.lines);
    page_token = page.next_page_token;
  }
  return first;
}

export const balances = (scope: string) => pager<api.Balance>("/balances", "balances", { scope });

export const statements = (filter: Params) => pager<api.Statement>("/statements", "statements", filter);

// Statements that are saved or printed allow no staleness: a missing one would be a missing bill.

export async function statement(number: string, format: string, signal: AbortSignal) {
  const answer = await get<api.GetStatementResponse>(`/statements/${encodeURIComponent(number)}`, { format }, signal);
  return { json: answer.statement, csv: answer.csv };
}

export async function allStatements(params: Params, signal: AbortSignal) {
  const all = { json: [] as api.Statement[], csv: "" };
  let page_token = "";
  do {
    const page = await get<api.ListStatementsResponse>(
      "/statements",
      { ...params, page_size: 1000, page_token },
      signal,
    );
    all.json.push(...page.statements);
    all.csv += page.csv;
    page_token = page.next_page_token;
  } while (page_token);
  return all;
}

export async function draft(params: { scope: string; month: string; format: string }, signal: AbortSignal) {
  const { statements, csv } = await get<api.ListStatementsResponse>(
    "/statements",
    { ...params, open: true, page_size: 1 },
    signal,
  );
  return { json: statements.find(({ scope, month }) => scope === params.scope && month === params.month), csv };
}

export const overview = (scope: string, signal: AbortSignal) =>
  read<api.GetOverviewResponse>("/quotas/overview", { scope }, signal);

export const scope = async (path: string, signal: AbortSignal) =>
  (await read<{ scope: api.Scope }>(`/scopes/${encodeURIComponent(path)}`, {}, signal)).scope;

export const standing = (params: Params, signal: AbortSignal) =>
  read<api.GetStandingResponse>("/standing", params, signal);

/** The token of a link names its scope. */
export const linkedStanding = (token: string, signal: AbortSignal) =>
  request<api.GetStandingResponse>("/standing", { signal }, token);

export const standingLink = (scope: string, ttl: string, signal: AbortSignal) =>
  ask<api.GetStandingLinkResponse>("/standing/links", { scope, ttl }, signal);

export const increases = (filter: Params) => pager<api.Increase>("/increases", "increases", filter);

export const quota = (id: string, signal: AbortSignal) =>
  read<api.Quota>(`/quotas/${encodeURIComponent(id)}`, {}, signal);

/** The quotas on the same resource at the ancestors that the person may see, from the root down. */
export async function quotasAbove({ scope, resource }: api.QuotaName, signal: AbortSignal): Promise<api.Quota[]> {
  const own = async (path: string) =>
    (await quotas({ scope: path, resource })("", 1, signal)).items.filter((found) => found.scope === path);
  return (
    await Promise.all(
      lineage(scope)
        .slice(0, -1)
        .filter((path) => may("view", path))
        .map(own),
    )
  ).flat();
}

export const holders = async (of: api.QuotaName, signal: AbortSignal) =>
  (await read<{ holders: api.HolderSum[] }>("/holders", { ...of, limit: 8 }, signal)).holders;

const iso = (ms: number) => new Date(ms).toISOString();

export const denials = (scope: string, fromMs: number, toMs: number | undefined, signal: AbortSignal) =>
  read<api.GetDenialsResponse>("/denials", { scope, from: iso(fromMs), to: toMs && iso(toMs) }, signal);

export const spend = async (scope: string, fromMs: number, toMs: number, signal: AbortSignal) =>
  (await cost(scope, { from: iso(fromMs), to: iso(toMs), by: "resource" }, signal)).total;

/** Counts are kept by the hour, so this covers the present hour and the 23 before it. */
export function denialsOfADay(scope: string, signal: AbortSignal) {
  const hour = 3_600_000;
  return denials(scope, (Math.floor(now() / hour) - 23) * hour, undefined, signal);
}

const usagePath = (scope: string) => `/quotas/usage/${encodeURIComponent(scope)}/history`;
const since = (spanMs: number) => iso(now() - spanMs);

export const usageSeries = ({ scope, resource }: api.QuotaName, fromMs: number, period: string, signal: AbortSignal) =>
  read<api.UsageHistory>(usagePath(scope), { resource, start: iso(fromMs), period }, signal);

export const usageHistory = ({ scope, resource }: api.QuotaName, spanMs: number, signal: AbortSignal) =>
  read<api.UsageHistory>(usagePath(scope), { resource, start: since(spanMs) }, signal);

export const usageCsvPath = ({ scope, resource }: api.QuotaName, spanMs: number) =>
  usagePath(scope) + queryString({ resource, start: since(spanMs), format: "csv" });

export const check = ({ lines, labels, cost, ttl_ms, preemptible, lasting }: api.QuotaRequest, signal: AbortSignal) =>
  ask<api.CheckAllocationResponse>(
    "/allocations/check",
    {
      lines: lines.map(({ scope, resource, amount }) => ({ scope, resource, amount })),
      labels,
      cost: cost || undefined,
      ttl_ms: lasting ? undefined : ttl_ms,
      preemptible,
    },
    signal,
  );

const eventsFrom = (from_revision: string | number, signal: AbortSignal) =>
  read<api.ListEventsResponse>("/events", { from_revision, page_size: 1 }, signal);

export async function event(revision: string, signal: AbortSignal): Promise<api.Event | null> {
  return (await eventsFrom(revision, signal)).events.find((found) => String(found.revision) === revision) ?? null;
}

/** The event that made a schedule or a loan. After a restore, an id is its revision plus 1,000 times the epoch's id. */
export async function eventWithId(id: number, before: number, signal: AbortSignal): Promise<api.Event | null> {
  const revision = id < before ? id : id - 1000 * (await eventsFrom(before, signal)).epoch_id;
  return revision > 0 && revision < before ? event(String(revision), signal) : null;
}

export const cluster = (signal: AbortSignal) => get<api.StatusResponse>("/cluster", {}, signal);

export const projections = async (signal: AbortSignal) =>
  (await get<{ projections: api.Projection[] }>("/projections", {}, signal)).projections;

/** The roots that `quorate dev --demo` made, among the first hundred. */
export async function simulatedRoots(signal: AbortSignal): Promise<string[]> {
  const { items } = await tree("")("", 100, signal);
  return items.flatMap(({ scope }) => (scope?.labels.simulated === "true" ? [scope.path] : []));
}

export const rules = (scope: string) => pager<api.RuleStatus>("/rules", "rules", { scope });

export const assignment = (scope: string, signal: AbortSignal) =>
  read<api.GetAssignmentResponse>("/rules/explain", { scope }, signal);

export const alerts = (scope: string) => pager<api.AlertStatus>("/alerts", "alerts", { scope });

export const incidents = (scope: string) => pager<api.AlertNotice>("/alerts/incidents", "incidents", { scope });

export const undelivered = (scope: string) =>
  pager<api.Notification>("/alerts/undelivered", "notifications", { scope });

export const channels = async (signal: AbortSignal) =>
  (await read<{ channels: api.ChannelStatus[] }>("/alerts/channels", {}, signal)).channels;

export const apiKeys = pager<api.ApiKey>("/auth/keys", "keys", {});
export const grants = (scope: string) => pager<api.RoleGrant>("/auth/grants", "grants", { scope });

export const roles = async (signal: AbortSignal) =>
  (await read<api.ListRolesResponse>("/auth/roles", {}, signal)).roles;
