import type { Change } from "./http";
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
