import type { Named } from "./automation-types";
import type { Change } from "./http";
import type { Plan } from "./insight-types";
import type { Quota, Template } from "./types";

const quotaPath = ({ scope, resource }: Quota) =>
  `/scopes/${encodeURIComponent(scope)}/quotas/${encodeURIComponent(resource)}`;

/** null clears a field. */
export const updateQuota = (quota: Quota, fields: Record<string, string | null>): Change => ({
  method: "PATCH",
  path: `/quotas/${quota.id}`,
  body: fields,
  version: quota.version,
});

export const lockQuota = (quota: Quota, reason: string): Change => ({
  method: "POST",
  path: `${quotaPath(quota)}/lock`,
  body: { reason },
  version: quota.version,
});

export const unlockQuota = (quota: Quota): Change => ({
  method: "POST",
  path: `${quotaPath(quota)}/unlock`,
  body: {},
  version: quota.version,
});

export const applyTemplate = (scope: string, template: Template): Change => ({
  method: "PUT",
  path: `/scopes/${encodeURIComponent(scope)}/template`,
  body: { template: template.name, if_template_version: template.version },
});

export const releaseHold = (holdId: number): Change => ({ method: "POST", path: `/holds/${holdId}/release`, body: {} });

const post = (path: string, body: Change["body"]): Change => ({ method: "POST", path, body });

export const applyPlan = (plan: Plan) => post("/plans/apply", { plan });

export const putRule = (rule: Change["body"]) => post("/rules", { rule });
export const deleteRule = ({ scope, name }: Named) => post("/rules/delete", { scope, name });

export const putAlert = (alert: Change["body"]) => post("/alerts", { alert });
export const deleteAlert = ({ scope, name }: Named) => post("/alerts/delete", { scope, name });
export const testAlert = ({ scope, name }: Named) => post("/alerts/test", { scope, name });
export const silenceAlert = ({ scope, name }: Named, span: string) =>
  post("/alerts/silence", { scope, name, for: span });
export const endSilence = ({ scope, name }: Named) => post("/alerts/silence", { scope, name });
