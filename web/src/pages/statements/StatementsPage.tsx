import { allStatements, statements } from "../../api/reads";
import type { Statement } from "../../api/types";
import { href, param, setParams } from "../../app/router";
import { maySomewhere } from "../../auth/rights";
import { CloseMonthDialog, DisableInvoicesDialog, EnableInvoicesDialog } from "../../changes/InvoiceDialogs";
import { DialogButton } from "../../components/Dialog";
import { Filter, filteredScope, type Option, ScopeFilter, Select } from "../../components/Fields";
import { Money } from "../../components/Figure";
import { Card, PageHeader, Table } from "../../components/Layout";
import { Path } from "../../components/Links";
import { List } from "../../components/States";
import { useList } from "../../hooks/useList";
import { sortOf } from "../../lib/sort";
import { Downloads } from "./Downloads";

const STATES: Option[] = [
  ["", "Closed months"],
  ["open", "Open months"],
];
const COLUMNS = ["Statement", "Customer", "Month", ">Cost", ">Credits applied", ">Amount due"];

export function StatementsPage() {
  const [scope, month, open] = [filteredScope("view"), param("month").trim(), param("state") === "open"];
  const filter = { scope, month, open };
  const sort = sortOf<Statement>({
    Statement: ({ number }) => number,
    Customer: ({ scope }) => scope,
    Month: ({ month }) => month,
    Cost: ({ cost }) => Number(cost),
    "Credits applied": ({ credits_applied }) => Number(credits_applied),
    "Amount due": ({ due }) => Number(due),
  });
  const list = useList(filter, statements(filter), 50, { sort });
  const downloads = (
    <Downloads
      name={[open ? "drafts" : "statements", month].filter(Boolean).join("-")}
      load={(format, signal) => allStatements({ ...filter, format }, signal)}
    />
  );
  return (
    <>
      <PageHeader title="Statements" subtitle="One for each customer and month. A closed month never changes.">
        {maySomewhere("invoices") && (
          <>
            <DialogButton large dialog={<EnableInvoicesDialog scope={scope} />}>
              Enable invoices
            </DialogButton>
            <DialogButton large dialog={<DisableInvoicesDialog scope={scope} />}>
              Disable invoices
            </DialogButton>
            <DialogButton primary dialog={<CloseMonthDialog scope={scope} month={month} />}>
              Close a month
            </DialogButton>
          </>
        )}
      </PageHeader>
      <div class="fields filters">
        <ScopeFilter permission="view" />
        <Filter name="month" label="Month" placeholder="YYYY-MM" />
        <Select label="Show" value={param("state")} onChange={(state) => setParams({ state })} options={STATES} />
      </div>
      <Card title={open ? "Open months" : "Closed months"} aside={downloads}>
        <List
          query={list}
          empty={open ? "No open month matches." : "No statement matches. Closing a month issues them."}
        >
          {(items) => (
            <Table class="stacked" sort={sort} columns={COLUMNS}>
              {items.map((it) => (
                <Row key={`${it.customer_id} ${it.month}`} statement={it} />
              ))}
            </Table>
          )}
        </List>
      </Card>
    </>
  );
}

function Row({ statement: { number, scope, month, cost, credits_applied, due } }: { statement: Statement }) {
  return (
    <tr>
      <td>
        <a data-row href={number ? href(`statement/${number}`) : href("statement", { scope, month })}>
          {number ? `No. ${number}` : "Draft"}
        </a>
      </td>
      <td class="name">
        <Path path={scope} />
      </td>
      <td>{month}</td>
      {[cost, credits_applied, due].map((value, index) => (
        <td key={index} class="number">
          <Money value={value} />
        </td>
      ))}
    </tr>
  );
}
