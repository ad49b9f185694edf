// Each change as a request, and as the command line that does the same.
import { type Target, withWindow } from "../lib/increase";
import { type Labels, labelPairs } from "../lib/labels";
import { capChanges, flagsOf, type PolicyPatch } from "../lib/policy-form";
import type { Invocation } from "../lib/shell";
import type { Change } from "./http";
import type { Named, Plan, Quota, QuotaName, RoleGrant, Template } from "./types";

/** The fields of a form that are not empty. */
type Texts = Partial<Record<string, string>>;

const maker =
  (method: Change["method"]) =>
  (path: string, body: Change["body"], cli: Invocation): Change => ({ method, path, body, cli });
const [post, put, patch] = [maker("POST"), maker("PUT"), maker("PATCH")];
const remove = (path: string, cli: Invocation, body: Change["body"] = {}) => maker("DELETE")(path, body, cli);

const segment = encodeURIComponent;
const scopePath = (scope: string) => `/scopes/${segment(scope)}`;
const quotaPath = ({ scope, resource }: QuotaName) => `${scopePath(scope)}/quotas/${segment(resource)}`;

/** A verb whose first arguments name a quota. */
const onQuota = (verb: string, quota: QuotaName, flags: Invocation["flags"], ...more: string[]): Invocation => ({
  verb,
  args: [quota.scope, quota.resource, ...more],
  flags,
});

/** Makes a change conditional on the version of the quota that the user saw. */
const against = ({ version }: Quota, change: Change): Change => ({
  ...change,
  version,
  cli: { ...change.cli, flags: { ...change.cli.flags, "if-version": version } },
});

// ---- Scopes and resources

export const createScope = (path: string, { kind }: Texts, labels: Labels) =>
  post(
    "/scopes",
    { path, kind, labels },
    { verb: "scope create", args: [path], flags: { kind, label: labelPairs(labels) } },
  );

/** Names only the differences, so that a concurrent edit of other labels stays. Undefined without any. */
export function patchLabels(path: string, before: Labels, after: Labels): Change | undefined {
  const labels = Object.fromEntries(Object.entries(after).filter(([key, value]) => before[key] !== value));
  const remove_labels = Object.keys(before).filter((key) => !Object.hasOwn(after, key));
  const label = [...labelPairs(labels), ...remove_labels.map((key) => `${key}-`)];
  const cli = { verb: "scope update", args: [path], flags: { label } };
  return label.length > 0 ? patch(scopePath(path), { patch: true, labels, remove_labels }, cli) : undefined;
}

export const moveScope = (path: string, to: string) =>
  post(`${scopePath(path)}/move`, { to }, { verb: "scope move", args: [path, to] });

export const deleteScope = (path: string, recursive: boolean) =>
  remove(scopePath(path), { verb: "scope delete", args: [path], flags: { recursive } }, { recursive });

export const registerResource = (name: string, more: Texts) =>
  post("/resources", { resource: { name, ...more } }, { verb: "resource register", args: [name], flags: more });

// ---- Quotas

const setQuota = (quota: QuotaName & Partial<Quota>, fields: PolicyPatch, more: Invocation["flags"]) =>
  onQuota(
    "quota set",
    quota,
    { ...flagsOf(fields, quota), ...more },
    ...(typeof fields.limit === "string" ? [fields.limit] : []),
  );

export const createQuota = (quota: QuotaName, policy: PolicyPatch) =>
  put(quotaPath(quota), { policy, if_version: 0 }, setQuota(quota, policy, { "if-version": 0 }));

/** On an assigned quota it names single caps, so that the others keep following the template. */
export function updateQuota(quota: Quota, fields: PolicyPatch, isAssigned = false): Change {
  const changes = capChanges(fields, quota);
  const singly = { caps: undefined, label_caps: undefined, cap_changes: changes };
  const body = isAssigned && changes.length > 0 ? { ...fields, ...singly } : fields;
  return against(quota, patch(`/quotas/${quota.id}`, body, setQuota(quota, fields, {})));
}

export const deleteQuota = (quota: Quota) =>
  against(quota, remove(quotaPath(quota), onQuota("quota delete", quota, {})));

export const lockQuota = (quota: Quota, reason: string) =>
  against(quota, post(`${quotaPath(quota)}/lock`, { reason }, onQuota("quota lock", quota, { reason })));

export const unlockQuota = (quota: Quota) =>
  against(quota, post(`${quotaPath(quota)}/unlock`, {}, onQuota("quota unlock", quota, {})));

export const overrideQuota = (quota: QuotaName, limit: string, { start, end, reason }: Texts) =>
  post(
    `${quotaPath(quota)}/overrides`,
    { limit, start, end, reason },
    onQuota("quota override", quota, { from: start, until: end, reason }, limit),
  );

export const transferQuota = ({ scope, resource }: QuotaName, to: string, amount: string, { until }: Texts) =>
  post(
    "/transfers",
    { resource, from: scope, to, amount, until },
    { verb: "quota transfer", args: [resource, scope, to, amount], flags: { until } },
  );

export const cancelSchedule = (quota: QuotaName, id: number) =>
  remove(`${quotaPath(quota)}/schedule/${id}`, onQuota("quota cancel", quota, {}, String(id)));

export const releaseHold = (id: number) => post(`/holds/${id}/release`, {}, { verb: "release", args: [id] });

export const setPriority = (id: number, priority: string) =>
  post(`/holds/${id}/update`, { priority }, { verb: "queue prioritize", args: [id, priority] });

export const reclaim = ({ scope, resource }: QuotaName) =>
  post("/reclaim", { scope, resource }, { verb: "queue reclaim", args: [scope, resource] });

// ---- Requests for more quota

export function askIncrease(quota: QuotaName, target: Target, amount: string, terms: Texts, lasting: boolean): Change {
  const { window, selector, guarantee } = target;
  const flags = { guarantee, ...terms, ...(lasting && { until: "never" }) };
  return post(
    "/increases",
    { scope: quota.scope, resource: quota.resource, amount, window, selector, guarantee, ...terms, lasting },
    onQuota("increase ask", quota, flags, withWindow(amount, target)),
  );
}

export const closeIncrease = (action: "approve" | "deny" | "withdraw", id: number, terms: Texts = {}) =>
  post(`/increases/${id}/${action}`, terms, { verb: `increase ${action}`, args: [id], flags: terms });

// ---- Templates, plans and rules

/** `version` is the one that is replaced, or 0. */
export const putTemplate = (name: string, version: number, content: Change["body"]) =>
  put(
    `/quotas/templates/${segment(name)}`,
    { ...content, if_version: version },
    { verb: "template put", flags: { "if-version": version }, input: { name, ...content } },
  );

export const applyTemplate = (scope: string, { name, version }: Template) =>
  put(
    `${scopePath(scope)}/template`,
    { template: name, if_template_version: version },
    { verb: "template apply", args: [scope, name], flags: { "if-template-version": version } },
  );

export const applyPlan = (plan: Plan) => post("/plans/apply", { plan }, { verb: "apply", input: plan });

export function putRule(rule: Texts): Change {
  const { name = "", pattern, auto_create, ...same } = rule;
  const flags = { ...same, path: pattern, "auto-create": Number(auto_create) === 0 ? "" : auto_create };
  return post("/rules", { rule }, { verb: "rule put", args: [name], flags });
}

const onNamed = (verb: string, { scope, name }: Named, more: Texts = {}, flags = more) =>
  post(`/${verb.replace(" ", "s/")}`, { scope, name, ...more }, { verb, args: [name], flags: { scope, ...flags } });

export const deleteRule = (rule: Named) => onNamed("rule delete", rule);

// ---- Alerts

export function putAlert(alert: Texts, channels: string[]): Change {
  const { name = "", kind, count, warning_percent, critical_percent, hysteresis_percent, ...same } = alert;
  const flags = {
    ...same,
    on: kind,
    warning: warning_percent,
    critical: critical_percent,
    hysteresis: hysteresis_percent,
    [kind === "balance" ? "below" : "count"]: count,
    channel: channels,
  };
  return post("/alerts", { alert: { ...alert, channels } }, { verb: "alert put", args: [name], flags });
}

export const deleteAlert = (alert: Named) => onNamed("alert delete", alert);
export const testAlert = (alert: Named) => onNamed("alert test", alert);
export const silenceAlert = (alert: Named, span: string) => onNamed("alert silence", alert, { for: span });
export const endSilence = (alert: Named) => onNamed("alert silence", alert, {}, { for: "none" });

// ---- Prices and credits

export const setPrice = (resource: string, amount: string, { per, scope, into, effective_at }: Texts, labels: Labels) =>
  put(
    `/prices/${segment(resource)}`,
    { amount, per_hour: per === "hour", per_million: per === "million", scope, into, effective_at, labels },
    {
      verb: "price set",
      args: [resource, amount],
      flags: { per, label: labelPairs(labels), scope, into, at: effective_at },
    },
  );

export const setMarkup = (amount: string, { scope, effective_at }: Texts) =>
  put(
    "/prices/cost_usd",
    { amount, scope, effective_at },
    { verb: "price markup", args: [amount], flags: { scope, at: effective_at } },
  );

export const requirePrice = (resource: string, amount: "required" | "optional", { scope }: Texts) =>
  put(
    `/prices/${segment(resource)}`,
    { amount, scope },
    { verb: "price require", args: [resource], flags: { scope, off: amount === "optional" } },
  );

export interface PriceFileOptions {
  file_name: string;
  scope?: string;
  per?: string;
  columns: string[];
  ignore: string[];
}

export const importPrices = (prices: Plan["prices"], { file_name, scope, per, columns, ignore }: PriceFileOptions) =>
  post(
    "/plans/apply",
    { plan: { prices } },
    { verb: "price import", flags: { file: file_name, scope, per, column: columns, ignore } },
  );

export const addCredit = (quota: QuotaName, amount: string, terms: Texts) =>
  post(`${quotaPath(quota)}/credits`, { amount, ...terms }, onQuota("credit add", quota, terms, amount));

export const addDiscount = (budget: QuotaName, amount: string, name: string) =>
  post(
    `${quotaPath(budget)}/credits`,
    { amount, name, discount: true },
    onQuota("credit add", budget, { name, discount: true }, amount),
  );

export const voidCredit = (quota: QuotaName, name: string) =>
  post(`${quotaPath(quota)}/credits/void`, { name }, onQuota("credit void", quota, { name }));

export const reduceCredit = (quota: QuotaName, name: string, amount: string) =>
  post(
    `${quotaPath(quota)}/credits/amend`,
    { name, void_amount: amount },
    onQuota("credit void", quota, { name, amount }),
  );

/** Without `until` it never expires. */
export const extendCredit = (quota: QuotaName, name: string, { until }: Texts) =>
  post(
    `${quotaPath(quota)}/credits/amend`,
    { name, until, never_expires: !until },
    onQuota("credit extend", quota, { name, until, "never-expires": !until }),
  );

// ---- Invoices

export const enableInvoices = (scope: string, each_child: boolean, { tz }: Texts) =>
  post(
    `${scopePath(scope)}/invoices/enable`,
    { each_child, tz },
    { verb: "invoice enable", args: [scope], flags: { "each-child": each_child, tz } },
  );

export const disableInvoices = (scope: string) =>
  post(`${scopePath(scope)}/invoices/disable`, {}, { verb: "invoice disable", args: [scope] });

export const closeInvoices = (scope: string, month: string): Change => ({
  ...post("/invoices/close", { scope, month }, { verb: "invoice close", args: [scope || "/"], flags: { month } }),
  inSteps: true,
});

// ---- Bookings

export function createBooking({ scope, resource }: QuotaName, amount: string, terms: Texts): Change {
  const { start, end, lapse_after, ...same } = terms;
  const flags = { from: start, until: end, "lapse-after": lapse_after, ...same };
  return post(
    "/bookings",
    { lines: [{ scope, resource, amount }], ...terms },
    { verb: "booking create", args: [`${scope}:${resource}=${amount}`], flags },
  );
}

export const extendBooking = (id: number, end: string) =>
  post(`/bookings/${id}/extend`, { end }, { verb: "booking extend", args: [id], flags: { until: end } });

export const cancelBooking = (id: number) => remove(`/bookings/${id}`, { verb: "booking cancel", args: [id] });

// ---- Access

export const createKey = (name: string, { role, scope, expires_at }: Texts) =>
  post(
    "/auth/keys",
    { name, role, scope, expires_at },
    { verb: "auth key create", args: [name], flags: { role, scope, expires: expires_at } },
  );

export const rotateKey = (name: string, { expires_at, overlap }: Texts) =>
  post(
    `/auth/keys/${segment(name)}/rotate`,
    { expires_at, overlap },
    { verb: "auth key rotate", args: [name], flags: { expires: expires_at, overlap } },
  );

export const revokeKey = (name: string, cascade: boolean) =>
  remove(`/auth/keys/${segment(name)}`, { verb: "auth key revoke", args: [name], flags: { cascade } }, { cascade });

const onGrant = (path: string, verb: string, { principal, role, scope }: RoleGrant) =>
  post(path, { principal, role, scope }, { verb, args: [principal, role, scope] });

export const grantRole = (grant: RoleGrant) => onGrant("/auth/grants", "auth grant", grant);
export const revokeRole = (grant: RoleGrant) => onGrant("/auth/grants/revoke", "auth revoke", grant);

export const putRole = (name: string, permissions: string[]) =>
  put(`/auth/roles/${segment(name)}`, { permissions }, { verb: "auth role put", args: [name, permissions.join(",")] });

export const deleteRole = (name: string) =>
  remove(`/auth/roles/${segment(name)}`, { verb: "auth role delete", args: [name] });
