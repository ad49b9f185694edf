import { prices } from "../../api/reads";
import type { Price } from "../../api/types";
import { may } from "../../auth/rights";
import { MarkupDialog, PriceDialog } from "../../changes/MoneyDialogs";
import { DialogButton } from "../../components/Dialog";
import { Badge, Card, Table } from "../../components/Layout";
import { List } from "../../components/States";
import { useList } from "../../hooks/useList";
import { now } from "../../lib/clock";
import { dayAndTime } from "../../lib/format";
import { labelText } from "../../lib/labels";
import { quoted } from "../../lib/money";

function describe(price: Price): string {
  if (price.markup) return price.markup === "inherit" ? "inherited markup" : `reported cost + ${price.markup}`;
  if (price.required !== undefined) return price.required ? "required" : "optional";
  if (!price.amount) return "inherited";
  return quoted(price.amount, price.into) + (price.per_hour ? ", per hour" : "");
}

export function Prices({ scope }: { scope: string }) {
  const list = useList(scope, prices(scope), 50);
  const maySet = may("resources", "");
  const actions = (
    <>
      <DialogButton dialog={<MarkupDialog />}>Set a markup</DialogButton>
      <DialogButton dialog={<PriceDialog />}>Set a price</DialogButton>
    </>
  );
  return (
    <Card title="Prices" aside={maySet && actions}>
      <List query={list} empty="Nothing has a price.">
        {(items) => (
          <Table class="stacked" columns={["Resource", "Price", "Scope", "From", "State", ""]}>
            {items.map((price, index) => (
              <tr key={index}>
                <th scope="row">
                  <code>{price.resource}</code> <span class="muted">{labelText(price.labels)}</span>
                </th>
                <td>{describe(price)}</td>
                <td>{price.scope || "Everywhere"}</td>
                <td class="muted">{price.effective_at && dayAndTime(price.effective_at)}</td>
                <td>
                  {price.current ? (
                    <Badge tone="ok">Current</Badge>
                  ) : (
                    <Badge>{Date.parse(price.effective_at ?? "") > now() ? "Scheduled" : "Past"}</Badge>
                  )}
                </td>
                <td class="number">
                  {maySet && price.current && (
                    <DialogButton
                      dialog={price.markup ? <MarkupDialog price={price} /> : <PriceDialog price={price} />}
                    >
                      Change
                    </DialogButton>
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
