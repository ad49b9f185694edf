import {
  addCredit,
  addDiscount,
  extendCredit,
  reduceCredit,
  requirePrice,
  setMarkup,
  setPrice,
  voidCredit,
} from "../api/commands";
import type { Price, QuotaName } from "../api/types";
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
  const { text, has, body, times, field, scopeField, select, lines, time } = useForm({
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
        {field("amount", isCapacity ? "Price per unit and hour" : "Price", "such as 2.50")}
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

export function AddCreditDialog({ quota }: { quota: QuotaName }) {
  const { text, has, body, times, field, time } = useForm({ amount: "", name: "", priority: "", from: "", until: "" });
  const change = addCredit(quota, text("amount"), { ...body("name", "priority"), ...times("from", "until") });
  return (
    <ChangeDialog
      title={`Add a credit to ${quota.scope}`}
      confirm="Add"
      done="The credit was added."
      change={has("amount", "name") ? change : undefined}
      hint="Give an amount and a name. A quota takes each name once, so use the id of the payment."
    >
      <div class="fields">
        {field("amount", "Amount")}
        {field("name", "Name", "payment-1042")}
        {field("priority", "Priority", "50; lowest first")}
      </div>
      <div class="fields">
        {time("from", "From (default: now)")}
        {time("until", "Expires (default: never)")}
      </div>
    </ChangeDialog>
  );
}

export function ExtendCreditDialog({ quota, name }: { quota: QuotaName; name: string }) {
  const { has, times, time, check } = useForm({ until: "", never_expires: "" });
  const never = has("never_expires");
  return (
    <ChangeDialog
      title={`Extend credit ${name}`}
      confirm="Extend"
      done="The credit was extended."
      change={never || has("until") ? extendCredit(quota, name, never ? {} : times("until")) : undefined}
      hint="Give a later expiry, or remove it."
    >
      {!never && <div class="fields">{time("until", "Expires")}</div>}
      {check("never_expires", "Never expires")}
    </ChangeDialog>
  );
}

export function VoidCreditDialog({ quota, name }: { quota: QuotaName; name: string }) {
  const { text, field } = useForm({ void_amount: "" });
  const part = text("void_amount");
  return (
    <ChangeDialog
      title={`Void credit ${name}`}
      confirm="Void"
      done={part ? "A part of the credit was voided." : "The credit was voided."}
      destructive
      change={part ? reduceCredit(quota, name, part) : voidCredit(quota, name)}
    >
      <div class="fields">{field("void_amount", "Amount", "all")}</div>
      <p>
        {part ? "The rest can still be spent." : "Its balance is lost, and its name cannot be used again."} Live holds
        keep the part that they pin.
      </p>
    </ChangeDialog>
  );
}

export function AddDiscountDialog({ budget }: { budget: QuotaName }) {
  const { text, has, field } = useForm({ amount: "", name: "" });
  return (
    <ChangeDialog
      title={`Give ${budget.scope} a discount`}
      confirm="Give"
      done="The discount was given."
      change={has("amount", "name") ? addDiscount(budget, text("amount"), text("name")) : undefined}
      hint="Give an amount in dollars, and a name that no other credit of this customer has."
    >
      <div class="fields">
        {field("amount", "Amount")}
        {field("name", "Name", "goodwill")}
      </div>
      <p>
        It lowers the bill of the current month, even if an earlier one is open, and the rest is carried. It adds no
        room.
      </p>
    </ChangeDialog>
  );
}

export function VoidDiscountDialog({ budget, name }: { budget: QuotaName; name: string }) {
  const { text, field } = useForm({ void_amount: "" });
  const part = text("void_amount");
  return (
    <ChangeDialog
      title={`Void discount ${name}`}
      confirm="Void"
      done={part ? "A part of the discount was voided." : "The discount was voided."}
      destructive
      change={part ? reduceCredit(budget, name, part) : voidCredit(budget, name)}
    >
      <div class="fields">{field("void_amount", "Amount", "all")}</div>
      <p>The amount is added to the bill of the current month. Issued statements do not change.</p>
    </ChangeDialog>
  );
}
