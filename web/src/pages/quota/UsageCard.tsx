import { useEffect, useState } from "preact/hooks";
import { ApiError, apiUrl, download } from "../../api/http";
import { connection } from "../../api/live";
import { usageCsvPath, usageHistory } from "../../api/reads";
import { token } from "../../api/token";
import type { Quota, QuotaSummary, UsagePoint } from "../../api/types";
import { param, setParams } from "../../app/router";
import { Segments } from "../../components/Fields";
import { Card } from "../../components/Layout";
import { Loaded } from "../../components/States";
import { toast } from "../../components/Toast";
import { useQuery } from "../../hooks/useQuery";
import { now, seconds } from "../../lib/clock";
import { exactFigure, figure } from "../../lib/money";
import { useStore } from "../../lib/store";
import { type Sample, UsageChart } from "./UsageChart";

const HOUR = 3_600_000;
const RANGES = new Map([
  ["15m", HOUR / 4],
  ["1h", HOUR],
  ["24h", 24 * HOUR],
  ["7d", 168 * HOUR],
  ["30d", 720 * HOUR],
]);
const MAX_LIVE_SAMPLES = 2000;

export function UsageCard({ quota, usage }: { quota: Quota; usage: QuotaSummary }) {
  const range = RANGES.has(param("range")) ? param("range") : "1h";
  const span = RANGES.get(range) ?? HOUR;
  const stored = useQuery([quota.id, span], (signal) => usageHistory(quota, span, signal), { everyMs: 30_000 });
  const connected = useStore(connection) !== "disconnected";
  // The series counts lifetime totals, to which neither the counters nor the limits of a period compare.
  const lifetime = quota.current_period?.lifetime_used;
  const live = useLiveSamples(lifetime ? { ...usage, used: lifetime, held: quota.held } : usage, connected);
  useStore(seconds);
  const csv = usageCsvPath(quota, span);
  const save = (event: Event) => {
    event.preventDefault();
    download(csv, "usage.csv").catch((error: unknown) => toast(ApiError.from(error).message));
  };
  const aside = (
    <>
      <Segments
        label="Time range"
        names={[...RANGES.keys()]}
        value={range}
        onChange={(name) => setParams({ range: name })}
      />
      <a class="button small" href={apiUrl(csv)} download="usage.csv" onClick={token.value ? save : undefined}>
        CSV
      </a>
    </>
  );
  return (
    <Card title={lifetime ? "Lifetime usage" : "Usage"} aside={aside}>
      <Loaded query={stored}>
        {({ points, period }) => (
          <UsageChart
            samples={combine(points, period === "minute" ? live : live.slice(-1), now() - span, connected, quota.unit)}
            unit={quota.unit}
            limits={lifetime ? {} : { limit: usage.limit, soft: quota.soft, burst: quota.burst }}
          />
        )}
      </Loaded>
    </Card>
  );
}

/** The stored history has one point a minute at best. These are the changes seen without interruption. */
function useLiveSamples({ used, held, unit }: QuotaSummary, connected: boolean): Sample[] {
  const [samples, setSamples] = useState<Sample[]>([]);
  // The stored history then shows what happened meanwhile.
  useEffect(() => {
    if (connected) setSamples([]);
  }, [connected]);
  useEffect(() => {
    if (!connected) return;
    const parts = [Number(used) > 0 && `${figure(used, unit)} used`, Number(held) > 0 && `${figure(held, unit)} held`];
    const text = parts.filter(Boolean).join(" + ") || figure("0", unit);
    const value = Number(used) + Number(held);
    setSamples((old) => [
      ...old.slice(-MAX_LIVE_SAMPLES),
      { time: Math.max(now(), (old.at(-1)?.time ?? 0) + 1), usage: { value, text }, peak: { value, text: "–" } },
    ]);
  }, [used, held, connected]);
  return samples;
}

function combine(points: UsagePoint[], live: Sample[], from: number, connected: boolean, unit: string): Sample[] {
  const exact = (text: string) => ({ value: Number(text), text: exactFigure(text, unit) });
  const stored = points
    .map(({ start, average, peak }) => ({
      time: Date.parse(start ?? ""),
      usage: exact(average),
      peak: exact(peak),
    }))
    .filter(({ time }) => time < (live[0]?.time ?? Infinity));
  const all = [...stored, ...live];
  // The time before the first use would squeeze a young quota against the right edge.
  let firstUse = all.findIndex(({ peak }) => peak.value > 0);
  // The average of the period of the first use includes that time too. Live samples of it say more.
  if (firstUse === stored.length - 1 && live.length > 1) firstUse++;
  const firstInRange = all.findLastIndex(({ time }) => time <= from);
  const shown = all
    .slice(Math.max(firstUse, firstInRange, 0))
    .map((sample) => ({ ...sample, time: Math.max(sample.time, from) }));
  const last = shown.at(-1);
  return last ? [...shown, { ...last, time: Math.max(connected ? now() : 0, last.time + 1) }] : [];
}
