import { credits } from "../../api/reads";
import type { CreditBalance, QuotaName } from "../../api/types";
import { Badge, Card, Table } from "../../components/Layout";
import { List } from "../../components/States";
import { useList } from "../../hooks/useList";
import { amount, dateTime, words } from "../../lib/format";

const FIGURES = ["issued", "spent", "pinned", "left", "lapsed", "voided"] as const;
const COLUMNS = ["Name", "State", ">Priority", ...FIGURES.map((figure) => `>${words(figure)}`), "Expiry"];

export function Credits({ name, sum }: { name: QuotaName; sum: CreditBalance }) {
  const list = useList(name, credits(name), 10, { on: ["quota_changed", "usage_updated"] });
  const summary = (
    <>
      <span class="muted">
        Balance {amount(sum.balance)}, paid {amount(sum.paid)}
      </span>
      {Number(sum.debt) > 0 && <Badge tone="danger">Debt {amount(sum.debt)}</Badge>}
    </>
  );
  return (
    <Card title="Credits" aside={summary}>
      <List query={list} empty="No credits.">
        {(items) => (
          <Table columns={COLUMNS}>
            {items.map((credit) => (
              <tr key={credit.name}>
                <td class="name">{credit.name}</td>
                <td>
                  <Badge tone={credit.state === "active" ? "ok" : "neutral"}>{words(credit.state ?? "unknown")}</Badge>
                </td>
                <td class="number">{credit.priority}</td>
                {FIGURES.map((figure) => (
                  <td key={figure} class="number">
                    {amount(credit[figure])}
                  </td>
                ))}
                <td>{credit.until && dateTime(credit.until)}</td>
              </tr>
            ))}
          </Table>
        )}
      </List>
    </Card>
  );
}
