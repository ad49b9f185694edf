import { cost, prices, tree } from "../api/reads";
import type { CostProjection } from "../api/types";
import { href, param, setParams } from "../app/router";
import { Filter, filteredScope, ScopeFilter, Select } from "../components/Fields";
import { Badge, Card, PageHeader, Stat, Table } from "../components/Layout";
import { Empty, List, Loaded } from "../components/States";
import { useList } from "../hooks/useList";
import { useQuery } from "../hooks/useQuery";
import { now } from "../lib/clock";
import { amount, cents, dateTime, words, labelText } from "../lib/format";

const GROUPS = ["scope", "resource", "consumer", "label"].map((name): [string, string] => [name, words(name)]);
const SPANS: [string, string][] = [
  ["", "All time"],
  ["1", "Last 24 hours"],
  ["7", "Last 7 days"],
  ["30", "Last 30 days"],
];
const MAX_ROWS = 200;

export function CostPage() {
  const roots = useList("roots", tree(""), 1, { everyMs: 30_000 });
  const firstRoot = roots.data?.items[0]?.scope?.path ?? "";
  const scope = filteredScope("view") || firstRoot;
  const by = param("by") || "scope";
  return (
    <>
      <PageHeader title="Cost" subtitle={scope && `Of ${scope} and everything below it`} />
      <div class="fields filters">
        <ScopeFilter permission="view" everywhere={firstRoot} />
        <Select label="Group by" value={by} onChange={(value) => setParams({ by: value })} options={GROUPS} />
        {by === "label" && <Filter name="label" label="Label key" />}
        <Select label="Time" value={param("days")} onChange={(days) => setParams({ days })} options={SPANS} />
      </div>
      {scope ? (
        <Report scope={scope} by={by} />
      ) : (
        <Loaded query={roots}>{() => <Empty>There is no scope yet.</Empty>}</Loaded>
      )}
      <Prices scope={scope} />
    </>
  );
}

function Report({ scope, by }: { scope: string; by: string }) {
  const days = Number(param("days"));
  const label = param("label").trim();
  const group = by !== "label" ? by : label ? `label:${label}` : "scope";
  const from = () => (days > 0 ? new Date(now() - days * 86_400_000).toISOString() : undefined);
  const report = useQuery([scope, group, days], (signal) => cost(scope, { by: group, from: from() }, signal));
  return (
    <Loaded query={report}>
      {({ rows, total, credits_paid, omitted_cost, period }) => (
        <>
          {period && <Projection period={period} />}
          <Card
            title="Report"
            aside={
              <strong>
                Total {amount(total)} USD{Number(credits_paid) > 0 && `; credits paid ${amount(credits_paid)}`}
              </strong>
            }
          >
            {rows.length === 0 ? (
              <Empty>Nothing was charged in this time.</Empty>
            ) : (
              <Table columns={[words(group), "Share", ">Cost in USD"]}>
                {rows.slice(0, MAX_ROWS).map((row) => (
                  <tr key={row.group}>
                    <th scope="row">
                      {group === "scope" && row.group !== scope ? (
                        <a data-row href={href("cost", { scope: row.group, days: param("days") })}>
                          {row.group}
                        </a>
                      ) : (
                        row.group || "(none)"
                      )}
                    </th>
                    <td>
                      <span class="meter" aria-hidden="true">
                        <span class="bar info">
                          <span
                            class="used"
                            style={{ width: `${Math.max(Number(row.cost) / Number(total) || 0, 0) * 100}%` }}
                          />
                        </span>
                      </span>
                    </td>
                    <td class="number">{amount(row.cost)}</td>
                  </tr>
                ))}
              </Table>
            )}
            {(rows.length > MAX_ROWS || omitted_cost) && (
              <Empty>These are the {MAX_ROWS} largest. The total counts all.</Empty>
            )}
          </Card>
        </>
      )}
    </Loaded>
  );
}

function Projection({ period: { spent, projected, limit, end, hourly_cost } }: { period: CostProjection }) {
  const over = Number(projected) > Number(limit);
  return (
    <div class="stats">
      <Stat label="Spent this period" value={amount(spent)} unit="USD" />
      <Stat
        label="Projected"
        value={cents(projected)}
        unit={over ? "USD, over the limit" : "USD"}
        tone={over ? "danger" : undefined}
      />
      {Number(hourly_cost) > 0 && <Stat label="Live holds" value={amount(hourly_cost)} unit="USD per hour" />}
      <Stat label="Limit" value={amount(limit)} unit={limit && "USD"} />
      <Stat
        label="Period ends"
        value={end ? new Date(end).toLocaleDateString(undefined, { dateStyle: "medium" }) : "–"}
      />
    </div>
  );
}

function Prices({ scope }: { scope: string }) {
  const list = useList(scope, prices(scope), 50);
  return (
    <Card title="Prices">
      <List
        query={list}
        empty={
          <>
            Nothing has a price. Set one with <code>quorate price set</code>.
          </>
        }
      >
        {(items) => (
          <Table columns={["Resource", "Scope", ">Price", "Charges", "From", ""]}>
            {items.map((price, index) => (
              <tr key={index}>
                <th scope="row">
                  <code>{price.resource}</code> <span class="muted">{labelText(price.labels)}</span>
                </th>
                <td>{price.scope || "Everywhere"}</td>
                <td class="number">
                  {price.required === undefined
                    ? amount(price.amount ?? "inherit")
                    : price.required
                      ? "required"
                      : "optional"}
                </td>
                <td>
                  <code>{price.into}</code> per unit{price.per_hour && " and hour"}
                </td>
                <td>{price.effective_at && dateTime(price.effective_at)}</td>
                <td>
                  {price.current ? (
                    <Badge tone="ok">Current</Badge>
                  ) : (
                    <Badge>{Date.parse(price.effective_at ?? "") > now() ? "Scheduled" : "Past"}</Badge>
                  )}
                </td>
              </tr>
            ))}
          </Table>
        )}
      </List>
    </Card>
  );
}
