import { useEffect, useState } from "preact/hooks";
import { follow, messages, usages } from "../api/live";
import type { At } from "../api/reads";
import type { Quota, QuotaSummary } from "../api/types";
import { lastScope } from "../auth/rights";

/** Receives the live updates of a subtree while the page is open. One call per page.
 * Pass no scope until it is known to be valid: the node refuses a socket with a malformed filter. */
export function useFollow(scope: string | undefined, resource?: string): void {
  useEffect(() => {
    if (scope === undefined) return;
    if (scope) lastScope.set(scope);
    follow({ scope, resource });
    return () => follow(undefined);
  }, [scope, resource]);
}

export const summarize = (quota: Quota): At<QuotaSummary> => ({ ...quota, limit: quota.effective_limit });

/** A quota as it was read, or with the counters of a newer live update. */
export function useLiveUsage(quota: At<QuotaSummary>): At<QuotaSummary> & { read?: QuotaSummary } {
  const [, rerender] = useState(0);
  useEffect(() => {
    rerender(usages.get(quota.id)?.revision ?? 0);
    return messages.subscribe(({ type, data, revision }) => {
      if (type === "usage_updated" && data?.id === quota.id) rerender(revision);
    });
  }, [quota.id]);

  const live = usages.get(quota.id);
  if (!live || live.revision <= quota.revision) return quota;
  const { used = quota.used, held = quota.held, limit, available, utilization, revision } = live;
  const status = quota.status === "locked" ? "locked" : (utilization ?? 0) > 100 ? "exceeded" : "active";
  return { ...quota, used, held, limit, available, utilization, status, revision, read: quota };
}
