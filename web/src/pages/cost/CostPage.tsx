import { ApiError } from "../../api/http";
import { cost, costLines } from "../../api/reads";
import type { CostProjection, CostRow } from "../../api/types";
import { param, setParams } from "../../app/router";
import { Columns } from "../../components/Columns";
import { Field, Filter, type Option, ScopeFilter, Select } from "../../components/Fields";
import { Figure, Money } from "../../components/Figure";
import { Badge, Card, PageHeader, Stat, Table } from "../../components/Layout";
import { Path } from "../../components/Links";
import { sameViewOf, useRoots } from "../../components/Roots";
import { Empty, Loaded } from "../../components/States";
import { toast } from "../../components/Toast";
import { useQuery } from "../../hooks/useQuery";
import { dateTime, words } from "../../lib/format";
import { exactMoney } from "../../lib/money";
import { sortOf } from "../../lib/sort";
import { exportStep, saveReport } from "./export";
import { Prices } from "./Prices";
import { chosenRange, nameOf, periodsOf, type Range, range, rangeOptions, stepOf } from "./range";
import { hasReportedCost, labelParams, resourcesOf } from "./usage";

const GROUPS = ["scope", "resource", "consumer", "label"].map((name): Option => [name, words(name)]);
const MAX_ROWS = 200;

export function CostPage() {
  const { scope, ...roots } = useRoots();
  const [by, label] = [param("by") || "scope", param("label").trim()];
  const labels = labelParams(param("labels"));
  const date = (name: string, title: string) => (
    <Field type="date" label={title} value={param(name)} onChange={(value) => setParams({ [name]: value })} />
  );
  return (
    <>
      <PageHeader title="Cost" subtitle={scope && `Of ${scope} and everything below it`}>
        {roots.links}
      </PageHeader>
      <div class="fields filters">
        <ScopeFilter permission="view" everywhere={roots.first} />
        <Select label="Group by" value={by} onChange={(value) => setParams({ by: value })} options={GROUPS} />
        {by === "label" && <Filter name="label" label="Label key" placeholder="such as model" />}
        <Filter name="labels" label="Only labels" placeholder="such as model=large" />
        <Select label="Time" value={chosenRange()} onChange={(time) => setParams({ time })} options={rangeOptions()} />
        {chosenRange() === "custom" && (
          <>
            {date("from", "First day")}
            {date("to", "Last day")}
          </>
        )}
        <Filter name="tz" label="Time zone" placeholder="UTC" />
      </div>
      {!labels ? (
        <Empty>Write each label as key=value, with commas between them.</Empty>
      ) : scope ? (
        <Report
          scope={scope}
          group={by !== "label" ? by : label ? `label:${label}` : "scope"}
          span={{ ...range(), ...labels }}
        />
      ) : (
        <Loaded query={roots.query}>{() => <Empty>There is no scope yet.</Empty>}</Loaded>
      )}
      <Prices scope={scope} />
    </>
  );
}

type UsageColumn = { title: string; figure: (row: CostRow) => string | undefined; isMoney?: boolean };

function usageColumns(rows: CostRow[], isByResource: boolean): UsageColumn[] {
  const quantities: UsageColumn[] = isByResource
    ? [{ title: "Quantity", figure: (row) => Object.values(row.quantities)[0] }]
    : resourcesOf(rows).map((resource) => ({ title: resource, figure: (row) => row.quantities[resource] ?? "0" }));
  const reported: UsageColumn = { title: "Reported cost", figure: (row) => row.reported_cost ?? "0", isMoney: true };
  return [
    ...(hasReportedCost(rows) ? [reported] : []),
    { title: "Calls", figure: (row) => String(row.calls) },
    ...quantities,
  ];
}

function Report({ scope, group, span }: { scope: string; group: string; span: Range }) {
  const report = useQuery([scope, group, span], (signal) => cost(scope, { ...span, by: group }, signal));
  const all = report.data?.rows ?? [];
  const usage = usageColumns(all, group === "resource");
  const sort = sortOf<CostRow>({
    [words(group)]: (row) => row.group,
    Cost: ({ cost }) => Number(cost),
    ...Object.fromEntries(usage.map(({ title, figure }) => [title, (row: CostRow) => Number(figure(row))])),
  });
  const download = () => {
    saveReport(scope, group, span).catch((error: unknown) => toast(ApiError.from(error).message));
  };
  return (
    <Loaded query={report}>
      {({ rows, total, omitted_cost, period, labels_expired_until, migrated_until }) => (
        <>
          {period && <Projection period={period} />}
          {rows.length > 0 && <OverTime scope={scope} span={span} />}
          <Card
            title="Report"
            aside={
              <>
                <strong>
                  Total <Money value={total} />
                </strong>
                <button
                  type="button"
                  class="small"
                  title={`Exact figures by ${exportStep(span)}, scope and resource`}
                  onClick={download}
                >
                  Report CSV
                </button>
              </>
            }
          >
            {rows.length === 0 ? (
              <Empty>Nothing was used in this time.</Empty>
            ) : (
              <Table sort={sort} columns={[words(group), ">Cost", ...usage.map(({ title }) => `>${title}`), "Share"]}>
                {sort.apply(rows.slice(0, MAX_ROWS)).map((row) => (
                  <Row
                    key={row.group}
                    row={row}
                    usage={usage}
                    total={total}
                    isLink={group === "scope" && row.group !== scope && !row.former}
                  />
                ))}
              </Table>
            )}
            {(rows.length > MAX_ROWS || omitted_cost) && (
              <Empty>These are the {MAX_ROWS} largest. The total counts all.</Empty>
            )}
            {migrated_until && (
              <Empty>Calls, free use and reported cost are counted only from {dateTime(migrated_until)} on.</Empty>
            )}
            {labels_expired_until && (
              <Empty>
                A label of this report is kept only from {dateTime(labels_expired_until)} on. Earlier use counts as if
                it lacked the label.
              </Empty>
            )}
          </Card>
        </>
      )}
    </Loaded>
  );
}

function Row({ row, usage, total, isLink }: { row: CostRow; usage: UsageColumn[]; total: string; isLink: boolean }) {
  return (
    <tr>
      <td class="name">
        {isLink ? (
          <a data-row href={sameViewOf(row.group)}>
            <Path path={row.group} />
          </a>
        ) : (
          row.group || "(none)"
        )}{" "}
        {row.former && <Badge>Moved or deleted</Badge>}
      </td>
      <td class="number">
        <Money value={row.cost} />
      </td>
      {usage.map(({ title, figure, isMoney }) => (
        <td key={title} class="number">
          {isMoney ? <Money value={figure(row)} /> : <Figure value={figure(row)} unit={undefined} />}
        </td>
      ))}
      <td class="half">
        <span class="bar info" aria-hidden="true">
          <span class="used" style={{ width: `${Math.max(Number(row.cost) / Number(total) || 0, 0) * 100}%` }} />
        </span>
      </td>
    </tr>
  );
}

function OverTime({ scope, span }: { scope: string; span: Range }) {
  const step = stepOf(span);
  const query = useQuery([scope, span], (signal) => costLines(scope, { ...span, group_by: [step] }, signal), {
    everyMs: 15_000,
  });
  const paid = query.data?.credits_paid;
  const aside = Number(paid) > 0 && (
    <span class="muted">
      Credits paid <Money value={paid} />
    </span>
  );
  return (
    <Card title={`By ${step}`} aside={aside}>
      <Loaded query={query}>
        {({ lines, approximate_until }) => {
          const costs = new Map(lines.map(({ groups, cost }) => [groups[0], cost]));
          const columns = periodsOf(span, lines[0]?.groups[0] ?? "9999").map((period) => {
            const cost = costs.get(period) ?? "0";
            return { label: nameOf(period), value: Number(cost), text: exactMoney(cost) };
          });
          return (
            <>
              <Columns name={`Cost by ${step}`} columns={columns} prefix="$" least={0.02} />
              {approximate_until && (
                <p class="description muted">
                  Days up to {dateTime(approximate_until)} are approximate: old sums are kept in UTC. Months are exact.
                </p>
              )}
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}

function Projection({ period }: { period: CostProjection }) {
  const { spent, projected, limit, end, hourly_cost, credit_balance, debt } = period;
  const over = Number(projected) > Number(limit);
  return (
    <div class="stats">
      <Stat label="Spent this period" value={<Money value={spent} />} />
      <Stat
        label="Projected"
        value={<Money value={projected} />}
        unit={over ? "over the limit" : undefined}
        tone={over ? "danger" : undefined}
      />
      {Number(hourly_cost) > 0 && <Stat label="Live holds" value={<Money value={hourly_cost} />} unit="per hour" />}
      {(limit || !credit_balance) && <Stat label="Limit" value={<Money value={limit} />} />}
      {credit_balance && <Stat label="Credit balance" value={<Money value={credit_balance} />} />}
      {Number(debt) > 0 && <Stat label="Debt" value={<Money value={debt} />} tone="danger" />}
      <Stat
        label="Period ends"
        value={end ? new Date(end).toLocaleDateString(undefined, { dateStyle: "medium" }) : "–"}
      />
    </div>
  );
}
