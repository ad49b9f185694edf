import type { ComponentChildren } from "preact";
import { quota as readQuota } from "../api/reads";
import type { Amount, CapWindow, QuotaSummary, Share } from "../api/types";
import { useQuery } from "../hooks/useQuery";
import { amount, percent, sum } from "../lib/format";
import { exactFigure } from "../lib/money";
import { Figure } from "./Figure";
import { Icon } from "./Icon";
import { Badge } from "./Layout";

interface Usage {
  /** Of a quota; a total has none. */
  id?: string;
  /** Of a whole quota; a summary has none, and lacks the rate. */
  version?: number;
  rate?: string;
  share?: Share;
  unit: string;
  used: Amount;
  held: Amount;
  limit?: Amount;
  available?: Amount;
  soft?: Amount;
  utilization?: number;
}

export const NEARLY_FULL_PERCENT = 80;

/** Above the rounding error of a utilization, as a share. */
const TOLERANCE = 0.0002;

/** The use before the last top-up, which the utilization leaves out. Summaries and live updates only imply it. */
function paidBefore({ used, held, limit, utilization = 100 }: Usage): number {
  const share = utilization / 100;
  const omitted = Number(used) + Number(held) - share * Number(limit);
  return share < 1 && omitted > TOLERANCE * Number(limit) ? omitted / (1 - share) : 0;
}

/** Used in a solid colour, held in a lighter one, and a tick at the soft limit. */
export function Bar({ usage, label }: { usage: Usage; label: string }) {
  const before = paidBefore(usage);
  const [held, limit, soft] = [Number(usage.held), Number(usage.limit) - before, Number(usage.soft) - before];
  const utilization = usage.utilization ?? 0;
  // The utilization includes accruing cost, which `used` lacks.
  const used = Math.max(Number(usage.used) - before, (limit * utilization) / 100 - held || 0);
  const scale = Math.max(limit, used + held);
  const share = (part: number) => `${scale > 0 ? (part / scale) * 100 : 0}%`;
  const tone =
    utilization >= 100 ? "danger" : utilization >= NEARLY_FULL_PERCENT || used + held > soft ? "warning" : "info";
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

/** In place of a bar: the rate of a quota whose limit is no amount. */
export function NoCeiling({ usage: { id, version, rate, share, unit } }: { usage: Usage }) {
  const load = async (signal: AbortSignal) => (id && !version ? (await readQuota(id, signal)).rate : rate) ?? "";
  const { data } = useQuery([id, version], load, { everyMs: 60_000 });
  if (!data && Number(share?.guaranteed) > 0) return <span class="muted">{amount(share?.guaranteed)} guaranteed</span>;
  return (
    <span class="muted">
      {data ? `rate ${exactFigure(data, unit)}` : data === "" && (id ? "no limit here" : "no limit")}
    </span>
  );
}

/** "16 of 20": used and held together. After a top-up those would contradict the bar, so it is "4 left". */
export function UseOfLimit({ usage }: { usage: Usage }) {
  const { used, held, limit, available, unit } = usage;
  if (available && paidBefore(usage) > 0)
    return (
      <small class="use-of-limit">
        <Figure value={available} unit={unit} /> left
      </small>
    );
  return (
    <small class="use-of-limit">
      <Figure value={sum(used, held)} unit={unit} />{" "}
      {limit === undefined ? (
        "used or held"
      ) : (
        <>
          of <Figure value={limit} unit={unit} />
        </>
      )}
    </small>
  );
}

export function Meter({ usage, label }: { usage: Usage; label: string }) {
  if (usage.limit === undefined) return <NoCeiling usage={usage} />;
  return (
    <span class="meter">
      <Bar usage={usage} label={label} />
      <span class="percent">{percent(usage.utilization)}</span>
    </span>
  );
}

interface StatusProps {
  quota: QuotaSummary & { cap_windows?: CapWindow[]; read?: QuotaSummary };
  /** What to show for a quota that still grants requests. */
  otherwise?: ComponentChildren;
}

export function StatusBadge({ quota, otherwise = null }: StatusProps) {
  const { status, cap_windows } = quota;
  // Live updates lack `obtainable`, and both figures must be of one revision.
  const { obtainable, utilization = 0 } = quota.read ?? quota;
  if (status === "locked")
    return (
      <Badge tone="warning">
        <Icon name="lock" />
        Locked
      </Badge>
    );
  if (status === "exceeded") return <Badge tone="danger">Over limit</Badge>;
  if (cap_windows?.some(({ available }) => Number(available) <= 0)) return <Badge tone="danger">Cap reached</Badge>;
  // Even an idle pool has nothing obtainable once all of it is guaranteed.
  if (quota.share) return otherwise;
  // A summary has no caps, so it cannot tell a reached one from an exhausted rate or a limit above.
  return obtainable === "0" && utilization < 100 ? <Badge tone="warning">Nothing available</Badge> : otherwise;
}
