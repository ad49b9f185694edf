import { credits } from "../../api/reads";
import { may } from "../../auth/rights";
import { AddDiscountDialog, VoidDiscountDialog } from "../../changes/CreditDialogs";
import { DialogButton } from "../../components/Dialog";
import { Card, Table } from "../../components/Layout";
import { List } from "../../components/States";
import { useList } from "../../hooks/useList";
import { dateTime } from "../../lib/format";
import { exactMoney } from "../../lib/money";
import { parentOf } from "../../lib/paths";

/** A customer's discounts of all months. It may have no quota, and so no other page that lists them. */
export function Discounts({ scope }: { scope: string }) {
  const budget = { scope, resource: "cost_usd" };
  const list = useList(scope, credits(budget), 10, { keep: ({ kind }) => kind === "discount", sparse: true });
  const isDeleted = list.error?.problem?.status === 404;
  if (isDeleted) return null;
  const mayChange = may("credits", parentOf(scope));
  const give = mayChange && <DialogButton dialog={<AddDiscountDialog budget={budget} />}>Give a discount</DialogButton>;
  return (
    <div class="unprinted">
      <Card title="Discounts" aside={give}>
        <List query={list} empty="This customer has had no discount.">
          {(items) => (
            <Table class="stacked" columns={["Name", "Given", ">Amount", ">Voided", ""]}>
              {items.map((discount) => (
                <tr key={discount.name}>
                  <td class="name">{discount.name}</td>
                  <td>{discount.from && dateTime(discount.from)}</td>
                  <td class="number">{exactMoney(discount.issued)}</td>
                  <td class="number">{exactMoney(discount.voided)}</td>
                  <td>
                    {mayChange && Number(discount.spent) > 0 && (
                      <DialogButton dialog={<VoidDiscountDialog discount={discount} />}>Void</DialogButton>
                    )}
                  </td>
                </tr>
              ))}
            </Table>
          )}
        </List>
      </Card>
    </div>
  );
}
