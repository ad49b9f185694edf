import { prices } from "../../api/reads";
import type { Price } from "../../api/types";
import { param } from "../../app/router";
import { may } from "../../auth/rights";
import { ImportPricesDialog } from "../../changes/ImportPricesDialog";
import { MarkupDialog, PriceDialog } from "../../changes/PriceDialogs";
import { DialogButton } from "../../components/Dialog";
import { Filter } from "../../components/Fields";
import { Badge, Card, Table } from "../../components/Layout";
import { List } from "../../components/States";
import { useList } from "../../hooks/useList";
import { now } from "../../lib/clock";
import { dayAndTime } from "../../lib/format";
import { labelText } from "../../lib/labels";
import { quoted } from "../../lib/money";
import { sortOf } from "../../lib/sort";

function describe(price: Price): string {
  if (price.markup) return price.markup === "inherit" ? "inherited markup" : `reported cost + ${price.markup}`;
  if (price.required !== undefined) return price.required ? "required" : "optional";
  if (!price.amount) return "inherited";
  return quoted(price.amount, price.into) + (price.per_hour ? ", per hour" : "");
}

const nameOf = ({ resource, labels }: Price) => `${resource} ${labelText(labels)}`;

export function Prices({ scope }: { scope: string }) {
  const sort = sortOf<Price>(
    {
      Resource: nameOf,
      Price: ({ amount }) => Number(amount),
      Scope: ({ scope }) => scope,
      From: ({ effective_at }) => Date.parse(effective_at ?? ""),
    },
    "sort_prices",
  );
  const terms = param("price").normalize().toLowerCase().split(/\s+/).filter(Boolean);
  const keep = (price: Price) => terms.every((term) => `${nameOf(price)} ${price.scope}`.toLowerCase().includes(term));
  const search = terms.length > 0 && { keep, sparse: true, everyMs: 30_000 };
  const list = useList([scope, terms], prices(scope), 50, { sort, ...search });
  const maySet = may("resources", "");
  const actions = (
    <>
      <DialogButton dialog={<ImportPricesDialog />}>Import prices</DialogButton>
      <DialogButton dialog={<MarkupDialog />}>Set a markup</DialogButton>
      <DialogButton dialog={<PriceDialog />}>Set a price</DialogButton>
    </>
  );
  return (
    <Card title="Prices" aside={maySet && actions}>
      <div class="fields filters padded">
        <Filter name="price" label="Search prices" placeholder="Resource, model or scope" />
      </div>
      <List query={list} empty={search ? "No price matches." : "Nothing has a price."}>
        {(items) => (
          <Table class="stacked" sort={sort} columns={["Resource", "Price", "Scope", "From", "State", ""]}>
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
