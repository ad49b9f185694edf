import { credits } from "../../api/reads";
import type { CreditBalance, QuotaName } from "../../api/types";
import { may } from "../../auth/rights";
import { ExtendCreditDialog, VoidCreditDialog, VoidDiscountDialog } from "../../changes/CreditDialogs";
import { DialogButton } from "../../components/Dialog";
import { Figure } from "../../components/Figure";
import { Badge, Card, Table } from "../../components/Layout";
import { List } from "../../components/States";
import { useList } from "../../hooks/useList";
import { dateTime, words } from "../../lib/format";
import { parentOf } from "../../lib/paths";

const FIGURES = ["issued", "spent", "pinned", "left", "lapsed", "voided"] as const;
const HEADINGS = FIGURES.map((figure) => (figure === "pinned" ? ">Reserved" : `>${words(figure)}`));
const COLUMNS = ["Name", "Kind", "State", ">Priority", ...HEADINGS, "Expiry", ""];

export function Credits({ name, sum, unit }: { name: QuotaName; sum: CreditBalance; unit: string }) {
  const list = useList(name, credits(name), 10, { on: ["quota_changed", "usage_updated"] });
  const mayChange = may("credits", parentOf(name.scope));
  const summary = (
    <>
      <span class="muted">
        Balance <Figure value={sum.balance} unit={unit} />, paid <Figure value={sum.paid} unit={unit} />
      </span>
      {Number(sum.debt) > 0 && (
        <Badge tone="danger">
          Debt <Figure value={sum.debt} unit={unit} />
        </Badge>
      )}
    </>
  );
  return (
    <Card title="Credits" aside={summary}>
      <List query={list} empty="No credits.">
        {(items) => (
          <Table class="stacked" columns={COLUMNS}>
            {items.map((credit) => (
              <tr key={credit.name}>
                <td class="name">{credit.name}</td>
                <td>{credit.kind ? words(credit.kind) : "–"}</td>
                <td>
                  <Badge tone={credit.state === "active" ? "ok" : "neutral"}>{words(credit.state ?? "unknown")}</Badge>
                </td>
                <td class="number">{credit.priority}</td>
                {FIGURES.map((figure) => (
                  <td key={figure} class="number">
                    <Figure value={credit[figure]} unit={unit} />
                  </td>
                ))}
                <td>{credit.until && dateTime(credit.until)}</td>
                <td>
                  {mayChange && credit.until && (credit.state === "pending" || credit.state === "active") && (
                    <DialogButton dialog={<ExtendCreditDialog quota={name} name={credit.name} />}>Extend</DialogButton>
                  )}{" "}
                  {mayChange && (credit.state === "pending" || Number(credit.left) > 0) && (
                    <DialogButton dialog={<VoidCreditDialog credit={credit} />}>Void</DialogButton>
                  )}
                  {mayChange && credit.kind === "discount" && Number(credit.spent) > 0 && (
                    <DialogButton dialog={<VoidDiscountDialog discount={credit} />}>Void</DialogButton>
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
