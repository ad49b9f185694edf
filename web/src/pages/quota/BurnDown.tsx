import { usageHistory } from "../../api/reads";
import type { Quota } from "../../api/types";
import { Card } from "../../components/Layout";
import { Loaded } from "../../components/States";
import { useQuery } from "../../hooks/useQuery";
import { now } from "../../lib/clock";
import { dateTime } from "../../lib/format";
import { figure } from "../../lib/money";

const STEP_MS = { minute: 60_000, hour: 3_600_000, day: 86_400_000 };
/** The node gives at most 1,500 points. */
const MAX_SPAN_MS = 1490 * STEP_MS.day;

/** What is left of a budget over its period, against an even pace. */
export function BurnDown({ quota }: { quota: Quota }) {
  const { start, end, lifetime_used } = quota.current_period ?? {};
  if (!start || !end || !(Number(quota.effective_limit) > 0)) return null;
  return <Chart quota={quota} start={start} end={end} before={Number(lifetime_used) - Number(quota.used)} />;
}

/** The series counts lifetime totals, of which `before` is not this period's. */
function Chart({ quota, start, end, before }: { quota: Quota; start: string; end: string; before: number }) {
  const span = () => Math.min(Math.max(now() - Date.parse(start), STEP_MS.minute), MAX_SPAN_MS);
  const stored = useQuery([quota.id, start], (signal) => usageHistory(quota, span(), signal), { everyMs: 30_000 });
  const [from, to, limit] = [Date.parse(start), Date.parse(end), Number(quota.effective_limit)];
  const percent = (share: number) => Math.min(Math.max(share, 0), 1) * 100;
  const x = (time: number) => percent((time - from) / (to - from));
  const point = (time: number, taken: number) => `${x(time)},${percent(taken / limit)}`;
  const taken = limit - Number(quota.available);
  const pace = percent(taken / limit) > x(now()) ? "faster than" : "within";
  const summary = `${figure(quota.available, quota.unit)} of ${figure(quota.effective_limit, quota.unit)} left, ${pace} an even pace`;
  return (
    <Card title="Burn-down" aside={<span class="muted">{summary}</span>}>
      <Loaded query={stored}>
        {({ points, period = "minute" }) => {
          const past = points.flatMap(({ start: at = "", last }) => {
            const time = Date.parse(at) + STEP_MS[period];
            return time > from && time < now() ? [point(time, Number(last) - before)] : [];
          });
          const line = ["0,0", ...past, point(now(), taken)].join(" ");
          return (
            <figure class="burn-down">
              <svg viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label={summary}>
                <polygon points={`${line} ${x(now())},100 0,100`} />
                <line x1="0" y1="0" x2="100" y2="100" />
                <polyline points={line} />
              </svg>
              <figcaption class="muted">
                <span>{dateTime(start)}</span>
                <span>Dashed: an even pace</span>
                <span>{dateTime(end)}</span>
              </figcaption>
            </figure>
          );
        }}
      </Loaded>
    </Card>
  );
}
