// What the person may do, by the rules of crates/ledger/src/access/rights.rs. It decides what is offered; the node decides
// what is done.
import type { GetIdentityResponse } from "../api/types";
import { isWithin, parentOf } from "../lib/paths";
import { Store, tabValue } from "../lib/store";

export type Permission =
  | "check"
  | "ask"
  | "settle"
  | "view"
  | "events"
  | "scopes"
  | "quotas"
  | "own_limit"
  | "alerts"
  | "book"
  | "credits"
  | "invoices"
  | "resources"
  | "grants";

/** Absent until the person is let in. */
export const identity = new Store<GetIdentityResponse | undefined>(undefined);

/** The scope that was last picked or looked at. Among several subtrees, its own is the default. */
export const lastScope = tabValue("scope");

export const hasAuth = () => identity.value?.auth_enabled === true;

export const hasGrant = () => !hasAuth() || identity.value?.permissions.length !== 0;

/** Empty on an open cluster, and for anonymous. */
export function principal(): string {
  const name = hasAuth() ? (identity.value?.principal ?? "") : "";
  return name === "anonymous" ? "" : name;
}

const covers = (top: string, path: string) => top === "" || isWithin(path, top);

/** The topmost scopes with a permission. "" is the top. */
export function subtrees(permission: Permission): string[] {
  if (!identity.value) return [];
  if (!hasAuth()) return [""];
  const all = identity.value.permissions
    .filter(({ permissions }) => permissions.includes(permission))
    .map(({ scope }) => (scope === "/" ? "" : scope));
  return all.filter((path) => !all.some((above) => above !== path && covers(above, path)));
}

/** "" is the top. */
export const may = (permission: Permission, scope: string) => subtrees(permission).some((top) => covers(top, scope));

export const maySomewhere = (permission: Permission) => subtrees(permission).length > 0;

/** From above, or as one's own limit. */
export const mayChangeQuotas = (scope: string) =>
  may("quotas", parentOf(scope)) || (may("quotas", scope) && may("own_limit", scope));

/** What a read without a scope covers: everything, or the subtree that is nearest to a scope. */
export function home(permission: Permission, near = lastScope.value): string {
  const all = subtrees(permission);
  return all.find((top) => covers(top, near) || isWithin(top, near)) ?? all[0] ?? "";
}
