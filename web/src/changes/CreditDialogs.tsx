import { addCredit, addDiscount, extendCredit, reduceCredit, voidCredit } from "../api/commands";
import { credits } from "../api/reads";
import type { Credit, QuotaName } from "../api/types";
import { choices, useForm } from "../hooks/useForm";
import { useList } from "../hooks/useList";
import { useResources } from "../hooks/useResources";
import { exactFigure, unitOf } from "../lib/money";
import { ChangeDialog } from "./ChangeDialog";

/** Without a quota, the form asks for one. */
export function AddCreditDialog({ quota }: { quota?: QuotaName }) {
  const { text, has, body, times, field, amountsOf, scopeField, select, time } = useForm({
    scope: quota?.scope ?? "",
    resource: quota?.resource ?? "cost_usd",
    amount: "",
    name: "",
    priority: "",
    from: "",
    until: "",
  });
  const { amount } = amountsOf(text("resource"));
  const budgets = useResources().names("budget");
  const target = { scope: text("scope"), resource: text("resource") };
  const change = addCredit(target, text("amount"), { ...body("name", "priority"), ...times("from", "until") });
  return (
    <ChangeDialog
      title={quota ? `Add a credit to ${quota.scope}` : "Add a credit"}
      confirm="Add"
      done="The credit was added."
      change={has("scope", "resource", "amount", "name") ? change : undefined}
      hint={`Give ${quota ? "" : "a scope, "}an amount and a name. A quota takes each name once, so use the id of the payment.`}
    >
      {!quota && (
        <div class="fields">
          {scopeField("scope", "Scope", "acme/ada")}
          {select("resource", "Budget", choices(budgets))}
        </div>
      )}
      <div class="fields">
        {amount("amount", "Amount")}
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

/** The event of a voided credit has only the issued amount, so this reads what has become of that. */
function Voided({ credit: opened }: { credit: Credit }) {
  const list = useList(opened, credits(opened), 1, {
    keep: ({ name }) => name === opened.name,
    sparse: true,
    everyMs: 2000,
  });
  const { kind, issued, spent, pinned, left, resource } = list.data?.items[0] ?? opened;
  const show = (value: string) => exactFigure(value, unitOf(resource));
  const isDiscount = kind === "discount";
  return (
    <p>
      <strong>{show(isDiscount ? spent : left)}</strong> of the {show(issued)} issued would be voided.
      {!isDiscount && Number(spent) > 0 && ` ${show(spent)} is already spent.`}
      {Number(pinned) > 0 && ` ${show(pinned)} is reserved for live holds, and is voided only if they do not spend it.`}
    </p>
  );
}

export function VoidCreditDialog({ credit }: { credit: Credit }) {
  const { name, resource } = credit;
  const { text, amountsOf } = useForm({ void_amount: "" });
  const { amount } = amountsOf(resource);
  const part = text("void_amount");
  return (
    <ChangeDialog
      title={`Void credit ${name}`}
      confirm="Void"
      done={part ? "A part of the credit was voided." : "The credit was voided."}
      destructive
      change={part ? reduceCredit(credit, name, part) : voidCredit(credit, name)}
      preview={part ? undefined : () => <Voided credit={credit} />}
    >
      <div class="fields">{amount("void_amount", "Amount", "all")}</div>
      <p>{part ? "The rest can still be spent." : "Its balance is lost, and its name cannot be used again."}</p>
    </ChangeDialog>
  );
}

export function AddDiscountDialog({ budget }: { budget: QuotaName }) {
  const { text, has, field, amountsOf } = useForm({ amount: "", name: "" });
  const { amount } = amountsOf(budget.resource);
  return (
    <ChangeDialog
      title={`Give ${budget.scope} a discount`}
      confirm="Give"
      done="The discount was given."
      unchanged="a discount with this name and amount was given before. To give another, use another name."
      change={has("amount", "name") ? addDiscount(budget, text("amount"), text("name")) : undefined}
      hint="Give an amount in dollars, and a name that no other credit of this customer has."
    >
      <div class="fields">
        {amount("amount", "Amount")}
        {field("name", "Name", "goodwill")}
      </div>
      <p>
        It lowers the bill of the current month, even if an earlier one is open, and the rest is carried. It raises no
        limit.
      </p>
    </ChangeDialog>
  );
}

export function VoidDiscountDialog({ discount }: { discount: Credit }) {
  const { name, resource } = discount;
  const { text, amountsOf } = useForm({ void_amount: "" });
  const { amount } = amountsOf(resource);
  const part = text("void_amount");
  return (
    <ChangeDialog
      title={`Void discount ${name}`}
      confirm="Void"
      done={part ? "A part of the discount was voided." : "The discount was voided."}
      destructive
      change={part ? reduceCredit(discount, name, part) : voidCredit(discount, name)}
      preview={part ? undefined : () => <Voided credit={discount} />}
    >
      <div class="fields">{amount("void_amount", "Amount", "all")}</div>
      <p>The amount is added to the bill of the current month. Issued statements do not change.</p>
    </ChangeDialog>
  );
}
