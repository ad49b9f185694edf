import { closeInvoices, disableInvoices, enableInvoices } from "../api/commands";
import { useForm } from "../hooks/useForm";
import { ChangeDialog } from "./ChangeDialog";

export function EnableInvoicesDialog({ scope }: { scope: string }) {
  const { text, has, body, field, scopeField, check } = useForm({ scope, tz: "", each_child: "" });
  return (
    <ChangeDialog
      title="Enable invoices"
      confirm="Enable"
      done="Invoices were enabled."
      change={has("scope") ? enableInvoices(text("scope"), has("each_child"), body("tz")) : undefined}
      hint="Give a scope. Its use from now on goes on monthly statements."
    >
      <div class="fields">
        {scopeField("scope", "Scope")}
        {field("tz", "Time zone", "UTC")}
      </div>
      {check("each_child", "Each present and future child is a customer")}
    </ChangeDialog>
  );
}

export function DisableInvoicesDialog({ scope }: { scope: string }) {
  const { text, has, scopeField } = useForm({ scope });
  return (
    <ChangeDialog
      title="Disable invoices"
      confirm="Disable"
      done="Invoices were disabled."
      destructive
      change={has("scope") ? disableInvoices(text("scope")) : undefined}
      hint="Give the scope at which invoices were enabled."
    >
      <div class="fields">{scopeField("scope", "Scope")}</div>
      <p>Later use goes on no statement. Statements stay, and open months can still be closed.</p>
    </ChangeDialog>
  );
}

export function CloseMonthDialog({ scope, month }: { scope: string; month: string }) {
  const { text, has, field, scopeField } = useForm({ scope, month });
  return (
    <ChangeDialog
      title="Close a month"
      confirm="Issue statements"
      done="The month was closed."
      change={has("month") ? closeInvoices(text("scope"), text("month")) : undefined}
      hint="Give a month that has ended."
    >
      <div class="fields">
        {scopeField("scope", "At and below scope", "every tree")}
        {field("month", "Month", "YYYY-MM")}
      </div>
      <p>Earlier open months are closed too. This cannot be undone: later refunds adjust the open month.</p>
    </ChangeDialog>
  );
}
