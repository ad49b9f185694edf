import { draft, statement } from "../../api/reads";
import type { Statement, StatementLine } from "../../api/types";
import { param, type Route } from "../../app/router";
import { Badge, Card, Facts, PageHeader, Table } from "../../components/Layout";
import { Empty, Loaded, Notice } from "../../components/States";
import { useQuery } from "../../hooks/useQuery";
import { amount, dateTime, words } from "../../lib/format";
import { labelText } from "../../lib/labels";
import { exactMoney, quoted } from "../../lib/money";
import { Discounts } from "./Discounts";
import { Downloads } from "./Downloads";

/** An open month has no number, so its address names the customer and the month. */
export function StatementPage({ route: { argument: number } }: { route: Route }) {
  const [scope, month] = [param("scope"), param("month")];
  const load = (format: string, signal: AbortSignal) =>
    number ? statement(number, format, signal) : draft({ scope, month, format }, signal);
  const query = useQuery([number, scope, month], (signal) => load("", signal));
  return (
    <>
      <PageHeader title={number ? `Statement ${number}` : "Draft statement"}>
        {query.data?.json && (
          <>
            <Downloads name={number ? `statement-${number}` : `draft-${month}`} load={load} />
            <button type="button" class="small" onClick={() => print()}>
              Print
            </button>
          </>
        )}
      </PageHeader>
      <Loaded query={query}>
        {({ json }) => (json ? <Sheet {...json} /> : <Empty>This customer has no such open month.</Empty>)}
      </Loaded>
      {!number && query.data?.json && <Discounts scope={scope} />}
    </>
  );
}

/** Paper has no tooltips and the figures must add up, so none is rounded. */
function Sheet(statement: Statement) {
  const { scope, month, tz, closed_at, lines, cost, carried_in, carried_out, due } = statement;
  const { credits_applied, payments, discounts } = statement;
  const favour = Number(carried_out) < 0 ? ", in the customer's favour" : "";
  const deducted = (value: string) => exactMoney(Number(value) > 0 ? `-${value}` : value.replace("-", ""));
  return (
    <>
      {!closed_at && <Notice tone="warning">This month is open, so its figures can still change.</Notice>}
      <Card title="Details">
        <Facts
          facts={[
            ["Customer", scope],
            ["Month", `${month} in ${tz}`],
            ["Closed", closed_at && dateTime(closed_at)],
          ]}
        />
      </Card>
      <Card title="Lines">
        {lines.length === 0 ? (
          <Empty>Nothing was charged in this month.</Empty>
        ) : (
          <Table class="stacked" columns={["Resource", ">Quantity", ">Unit price", ">Cost"]}>
            {lines.map((line, index) => (
              <Line key={index} {...line} />
            ))}
          </Table>
        )}
      </Card>
      <Card title="Total">
        <Facts
          facts={[
            ["Cost", exactMoney(cost)],
            ["Credits applied", deducted(payments || credits_applied)],
            ["Discounts", discounts && deducted(discounts)],
            ["Carried from the previous statement", exactMoney(carried_in)],
            [`Carried to the next statement${favour}`, deducted(carried_out)],
            ["Amount due", <strong>{exactMoney(due)}</strong>],
          ]}
        />
      </Card>
    </>
  );
}

function Line({ resource, labels, quantity, unit_price, per_hour, cost, basis, adjusts }: StatementLine) {
  const given = Object.fromEntries(Object.entries(labels).filter(([, value]) => value));
  return (
    <tr>
      <td class="name">
        {resource || "(other)"} <span class="muted">{labelText(given)}</span>{" "}
        {basis && <Badge tone="info">{words(basis)}</Badge>}{" "}
        {adjusts && <Badge tone="warning">Adjusts {adjusts}</Badge>}
      </td>
      <td class="number">
        {amount(quantity)}
        {per_hour && " unit-hours"}
      </td>
      <td class="number">{unit_price ? quoted(unit_price, "cost_usd") : "–"}</td>
      <td class="number">{exactMoney(cost)}</td>
    </tr>
  );
}
