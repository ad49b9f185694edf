import { requirePrice, setMarkup, setPrice } from "../api/commands";
import type { Price } from "../api/types";
import type { Option } from "../components/Fields";
import { choices, useForm } from "../hooks/useForm";
import { useResources } from "../hooks/useResources";
import { labelPairs, labelText, parseLabels } from "../lib/labels";
import { exactMoney, isTiny } from "../lib/money";
import { ChangeDialog } from "./ChangeDialog";

const UNITS: Option[] = [
  ["", "per unit"],
  ["million", "per million units"],
];

const isPerMillion = ({ amount, per_hour }: Price) => !per_hour && isTiny(amount);

function amountOf(price: Price): string {
  if (price.required !== undefined) return price.required ? "required" : "optional";
  return price.amount ? exactMoney(price.amount, isPerMillion(price) ? 6 : 0).replace(/[$,]/g, "") : "inherit";
}

export function PriceDialog({ price }: { price?: Price }) {
  const { text, has, body, times, field, amountsOf, scopeField, select, lines, time } = useForm({
    resource: price?.resource ?? "",
    amount: price ? amountOf(price) : "",
    per: price && isPerMillion(price) ? "million" : "",
    scope: price?.scope ?? "",
    into: price?.per_hour ? price.into : "",
    labels: labelPairs(price?.labels ?? {}).join("\n"),
    effective_at: "",
  });
  const resources = useResources();
  const isCapacity = resources.find(text("resource"))?.kind === "capacity";
  const labels = isCapacity ? {} : parseLabels(text("labels"));
  const terms = {
    ...body("scope"),
    ...times("effective_at"),
    ...(isCapacity ? { per: "hour", ...body("into") } : body("per")),
  };
  const amount = text("amount");
  const isRequirement = amount === "required" || amount === "optional";
  const change = isRequirement
    ? requirePrice(text("resource"), amount, body("scope"))
    : labels && setPrice(text("resource"), amount, terms, labels);
  return (
    <ChangeDialog
      title={price ? `Change the price of ${price.resource}` : "Set a price"}
      confirm="Save"
      done="The price was saved."
      change={has("resource", "amount") ? change : undefined}
      hint="Give a resource and a price, and each label once, as KEY=VALUE on a line of its own."
    >
      {price && (
        <p class="muted">
          {[`In ${price.scope || "every tree"}`, labelText(price.labels)].filter(Boolean).join(", for ")}
        </p>
      )}
      <div class="fields">
        {!price && select("resource", "Resource", choices(resources.names().filter((name) => name !== "cost_usd")))}
        {amountsOf(text("into") || "cost_usd").amount(
          "amount",
          isCapacity ? "Price per unit and hour" : "Price",
          "such as 2.50",
        )}
        {isCapacity ? !price && field("into", "Charged to", "cost_usd") : select("per", "Quoted", UNITS)}
      </div>
      <p class="muted">
        The price <code>inherit</code> ends this one.
        {!isCapacity && (
          <>
            {" "}
            <code>required</code> rejects requests that have no price, and <code>optional</code> ends that.
          </>
        )}
      </p>
      <div class="fields">
        {!price && scopeField("scope", "At and below scope", "every tree")}
        {!isRequirement && time("effective_at", "From (default: now)")}
      </div>
      {!price &&
        !isCapacity &&
        !isRequirement &&
        lines("labels", "Only for requests with these labels", "One per line, such as model=large")}
    </ChangeDialog>
  );
}

export function MarkupDialog({ price }: { price?: Price }) {
  const { text, has, body, times, field, scopeField, time } = useForm({
    amount: price?.markup ?? "",
    scope: price?.scope ?? "",
    effective_at: "",
  });
  return (
    <ChangeDialog
      title={price ? `Change the markup in ${price.scope || "every tree"}` : "Set a markup"}
      confirm="Save"
      done="The markup was saved."
      change={has("amount") ? setMarkup(text("amount"), { ...body("scope"), ...times("effective_at") }) : undefined}
      hint="Give a percentage."
    >
      <div class="fields">
        {field("amount", "Markup", "such as 10%")}
        {!price && scopeField("scope", "At and below scope", "every tree")}
        {time("effective_at", "From (default: now)")}
      </div>
      <p class="muted">
        A request that reports its cost pays that and the markup, in place of prices. The markup <code>inherit</code>{" "}
        ends this one.
      </p>
    </ChangeDialog>
  );
}
