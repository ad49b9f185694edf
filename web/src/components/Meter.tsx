import type { Amount, QuotaStatus } from "../api/types";
import { percent } from "../lib/format";
import { Icon } from "./Icon";
import { Badge } from "./Layout";

interface Usage {
  used: Amount;
  held: Amount;
  limit?: Amount;
  soft?: Amount;
  utilization?: number;
}

/** Used in a solid colour, held in a lighter one, and a tick at the soft limit. */
export function Bar({ usage, label }: { usage: Usage; label: string }) {
  const [held, limit, soft] = [Number(usage.held), Number(usage.limit), Number(usage.soft)];
  const utilization = usage.utilization ?? 0;
  // The utilization includes accruing cost, which `used` lacks.
  const used = Math.max(Number(usage.used), (limit * utilization) / 100 - held || 0);
  const scale = Math.max(limit, used + held);
  const share = (part: number) => `${scale > 0 ? (part / scale) * 100 : 0}%`;
  const tone = utilization >= 100 ? "danger" : utilization >= 80 || used + held > soft ? "warning" : "info";
  return (
    <span
      class={`bar ${tone}`}
      role="meter"
      aria-label={label}
      aria-valuemin={0}
      aria-valuemax={Math.max(100, utilization)}
      aria-valuenow={utilization}
      aria-valuetext={percent(usage.utilization)}
    >
      <span class="used" style={{ width: share(used) }} />
      <span class="held" style={{ width: share(held) }} />
      {soft > 0 && <span class="tick" style={{ left: share(soft) }} />}
    </span>
  );
}

export function Meter({ usage, label }: { usage: Usage; label: string }) {
  if (usage.limit === undefined) return <span class="muted">no limit here</span>;
  return (
    <span class="meter">
      <Bar usage={usage} label={label} />
      <span class="percent">{percent(usage.utilization)}</span>
    </span>
  );
}

export function StatusBadge({ status }: { status?: QuotaStatus }) {
  if (status === "locked")
    return (
      <Badge tone="warning">
        <Icon name="lock" />
        Locked
      </Badge>
    );
  return status === "exceeded" ? <Badge tone="danger">Over limit</Badge> : null;
}
