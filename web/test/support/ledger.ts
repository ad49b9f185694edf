import type { Quota } from "../../src/api/types.ts";
import type { Node } from "./node.ts";

const idOf = (scope: string, resource: string) => Buffer.from(`${scope}:${resource}`).toString("base64url");

export const quotaPath = (scope: string) => `/quotas/${idOf(scope, "vcpus")}`;
export const quotaPage = (scope: string, resource = "vcpus") => `/#/quota/${idOf(scope, resource)}`;
export const readQuota = (node: Node, scope: string) => node.call<Quota>("GET", quotaPath(scope));

/** acme has 100 vcpus, acme/ml 20 and acme/web 40; acme/ml/vision has 10. */
export async function acme(node: Node): Promise<void> {
  const limits = { acme: "100", "acme/ml": "20", "acme/web": "40", "acme/ml/vision": "10" };
  const scopes = Object.entries(limits).map(([path, limit]) => ({
    path,
    quotas: [{ resource: "vcpus", policy: { limit } }],
  }));
  await node.call("POST", "/plans/apply", { plan: { scopes } });
}

export const allocate = (node: Node, scope: string, amount: string, job: string, more: object = {}) =>
  node.call<{ id: string }>("POST", "/allocations", { scope, resource: "vcpus", amount, job, ...more });

export const deny = (node: Node, scope: string, amount: string, job: string, status = 429) =>
  node.call("POST", "/allocations", { scope, resource: "vcpus", amount, job }, { status });

/** Events that concern nothing under acme. */
export async function noise(node: Node, events: number): Promise<void> {
  const scopes = [
    { path: "noise" },
    ...Array.from({ length: events - 1 }, (_, index) => ({ path: `noise/n${String(index).padStart(4, "0")}` })),
  ];
  await node.call("POST", "/plans/apply", { plan: { scopes } });
}

/** The template "small" has 4 vcpus. */
export const smallTemplate = (node: Node) =>
  node.call("POST", "/plans/apply", {
    plan: { templates: [{ name: "small", quotas: [{ resource: "vcpus", policy: { limit: "4" } }] }] },
  });
