import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { denials, spend, tree, usageSeries } from "../../api/reads";
import type { QuotaName, ResourceTotal } from "../../api/types";
import { param, setParams } from "../../app/router";
import { type Column, Columns } from "../../components/Columns";
import { type Option, Segments, Select } from "../../components/Fields";
import { Card } from "../../components/Layout";
import { Empty, Loaded } from "../../components/States";
import { DENIAL_KINDS } from "../../events/kinds";
import { useList } from "../../hooks/useList";
import { useQuery } from "../../hooks/useQuery";
import { useResources } from "../../hooks/useResources";
import { tick } from "../../lib/chart";
import { now } from "../../lib/clock";
import { count } from "../../lib/format";
import { exactMoney, figure, isMoney } from "../../lib/money";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const RANGES = new Map([
  ["24h", { period: "hour", step: HOUR, length: 24 }],
  ["7d", { period: "day", step: DAY, length: 7 }],
  ["30d", { period: "day", step: DAY, length: 30 }],
]);
type Range = NonNullable<ReturnType<typeof RANGES.get>>;
/** A replica may lag, so the count of a period that has just ended may still grow. */
const SETTLE_MS = 60_000;

/** The starts of the periods, up to the present one. Days are those of UTC, as the node keeps them. */
const startsOf = ({ step, length }: Range) =>
  Array.from({ length }, (_, index) => (Math.floor(now() / step) - length + 1 + index) * step);

const labelOf = (start: number, { step }: Range) =>
  step < DAY
    ? tick(start / 1000, step / 1000)
    : new Date(start).toLocaleDateString(undefined, { month: "short", day: "numeric", timeZone: "UTC" });

export function Trends({ scope, totals }: { scope: string; totals: ResourceTotal[] }) {
  const name = RANGES.has(param("range")) ? param("range") : "24h";
  const range = RANGES.get(name) as Range;
  const ranges = (
    <Segments label="Time range" names={[...RANGES.keys()]} value={name} onChange={(range) => setParams({ range })} />
  );
  return (
    <>
      <Card title="Usage over time" aside={ranges}>
        <Usage scope={scope} totals={totals} range={range} />
      </Card>
      <Card title="Denials over time" aside={ranges}>
        <DenialCounts scope={scope} range={range} />
      </Card>
    </>
  );
}

function Usage({ scope, totals, range }: { scope: string; totals: ResourceTotal[]; range: Range }) {
  // The node keeps a series for each scope, and none for all trees together.
  const roots = useList("roots", tree(""), 20, { everyMs: 60_000 }).data?.items ?? [];
  const names: QuotaName[] = scope
    ? totals.map(({ resource }) => ({ scope, resource }))
    : roots.flatMap(({ quotas }) => quotas);
  const idOf = (name: QuotaName) => `${name.scope}:${name.resource}`;
  const chosen = names.find((name) => idOf(name) === param("chart")) ?? names[0];
  const options = names.map((name): Option => [idOf(name), `${name.scope} ${name.resource}`]);
  if (!chosen) return <Empty>No root has a quota.</Empty>;
  const picker = (
    <Select label="Series" value={idOf(chosen)} options={options} onChange={(chart) => setParams({ chart })} />
  );
  if (chosen.resource === "cost_usd") return <Spend scope={chosen.scope} range={range} picker={picker} />;
  return <Series name={chosen} range={range} picker={picker} />;
}

function Series({ name: { scope, resource }, range, picker }: { name: QuotaName; range: Range; picker: VNode }) {
  const { kind, unit } = useResources().find(resource) ?? {};
  const load = async (signal: AbortSignal): Promise<Column[]> => {
    const starts = startsOf(range);
    const { points } = await usageSeries({ scope, resource }, (starts[0] ?? 0) - range.step, range.period, signal);
    const at = new Map(points.map((point) => [Date.parse(point.start ?? ""), point]));
    const total = (start: number) => Number(at.get(start)?.last ?? 0);
    return starts.map((start) => {
      // The series of a budget counts lifetime totals, estimates that are held included.
      const spent = Math.max(total(start) - total(start - range.step), 0);
      const value = kind === "budget" ? spent : Number(at.get(start)?.average ?? 0);
      return { label: labelOf(start, range), value, text: figure(String(Number(value.toFixed(6))), unit) };
    });
  };
  const query = useQuery([scope, resource, kind, range], load, { everyMs: 30_000 });
  const measure = kind === "budget" ? `Used or held per ${range.period}` : `Average used or held per ${range.period}`;
  return (
    <>
      <div class="caption muted">
        {measure}
        {picker}
      </div>
      <Loaded query={query}>
        {(columns) => <Columns name={measure} columns={columns} prefix={isMoney(unit) ? "$" : ""} />}
      </Loaded>
    </>
  );
}

/** From the cost report, since the usage series counts the estimates that are held. */
function Spend({ scope, range, picker }: { scope: string; range: Range; picker: VNode }) {
  // Backdated usage and refunds change periods that have ended, so each is read every time.
  const column = async (start: number, signal: AbortSignal): Promise<Column> => {
    const total = await spend(scope, start, start + range.step, signal);
    return { label: labelOf(start, range), value: Number(total), text: exactMoney(total) };
  };
  const load = (signal: AbortSignal) => Promise.all(startsOf(range).map((start) => column(start, signal)));
  const query = useQuery([scope, range], load, { everyMs: 60_000 });
  const measure = `Spent per ${range.period}`;
  return (
    <>
      <div class="caption muted">
        {measure}
        {picker}
      </div>
      <Loaded query={query}>{(columns) => <Columns name={measure} columns={columns} prefix="$" least={0.02} />}</Loaded>
    </>
  );
}

function DenialCounts({ scope, range }: { scope: string; range: Range }) {
  // The node sums a span into one answer, so each period takes a request; those that have ended only one.
  const ended = useMemo(() => new Map<number, Column>(), [scope, range]);
  const column = async (start: number, signal: AbortSignal): Promise<Column> => {
    const hasEnded = start + range.step + SETTLE_MS < now();
    const answer = await denials(scope, start, start + range.step, signal);
    const value = answer.denials.reduce((sum, one) => sum + (DENIAL_KINDS.includes(one.reason) ? one.count : 0), 0);
    const found = { label: labelOf(start, range), value, text: count(value) + (answer.omitted > 0 ? "+" : "") };
    if (hasEnded) ended.set(start, found);
    return found;
  };
  const load = (signal: AbortSignal) =>
    Promise.all(startsOf(range).map(async (start) => ended.get(start) ?? column(start, signal)));
  const query = useQuery([scope, range], load, { everyMs: 15_000 });
  const measure = `Denials per ${range.period}`;
  return (
    <>
      <div class="caption muted">{measure}</div>
      <Loaded query={query}>{(columns) => <Columns name={measure} columns={columns} tone="danger" />}</Loaded>
    </>
  );
}
