import { balances } from "../api/reads";
import type { Balance } from "../api/types";
import { may, maySomewhere } from "../auth/rights";
import { AddCreditDialog } from "../changes/CreditDialogs";
import { DialogButton } from "../components/Dialog";
import { filteredScope, ScopeFilter } from "../components/Fields";
import { Figure } from "../components/Figure";
import { Badge, Card, PageHeader, Table } from "../components/Layout";
import { QuotaLink } from "../components/Links";
import { List } from "../components/States";
import { useList } from "../hooks/useList";
import { dateTime } from "../lib/format";
import { unitOf } from "../lib/money";
import { parentOf } from "../lib/paths";
import { byName, sortOf } from "../lib/sort";

export function BalancesPage() {
  const scope = filteredScope("view");
  const sort = sortOf<Balance>({
    Quota: byName,
    Balance: ({ balance }) => Number(balance),
    Reserved: ({ pinned }) => Number(pinned),
    Debt: ({ debt }) => Number(debt),
    "Next expiry": ({ expires_at }) => Date.parse(expires_at ?? ""),
  });
  const list = useList(scope, balances(scope), 50, { sort });
  return (
    <>
      <PageHeader title="Balances">
        {maySomewhere("credits") && (
          <DialogButton primary dialog={<AddCreditDialog />}>
            Add credit
          </DialogButton>
        )}
      </PageHeader>
      <div class="fields filters">
        <ScopeFilter permission="view" />
      </div>
      <Card title="Credits and debts">
        <List query={list} empty="No quota here has had a credit.">
          {(items) => (
            <Table class="stacked" sort={sort} columns={["Quota", ">Balance", ">Reserved", ">Debt", "Next expiry", ""]}>
              {items.map((row) => (
                <tr key={`${row.scope}:${row.resource}`}>
                  <td class="name">
                    <QuotaLink quota={row} row /> {Number(row.debt) > 0 && <Badge tone="danger">In debt</Badge>}
                  </td>
                  {[row.balance, row.pinned, row.debt].map((value, index) => (
                    <td key={index} class="number">
                      <Figure value={value} unit={unitOf(row.resource)} />
                    </td>
                  ))}
                  <td class="muted">{row.expires_at ? dateTime(row.expires_at) : "–"}</td>
                  <td class="number">
                    {may("credits", parentOf(row.scope)) && (
                      <DialogButton
                        label={`Top up ${row.scope} ${row.resource}`}
                        dialog={<AddCreditDialog quota={row} />}
                      >
                        Top up
                      </DialogButton>
                    )}
                  </td>
                </tr>
              ))}
            </Table>
          )}
        </List>
      </Card>
    </>
  );
}
