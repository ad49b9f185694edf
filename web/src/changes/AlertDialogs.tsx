import { useState } from "preact/hooks";
import type { Alert } from "../api/types";
import { deleteAlert, endSilence, putAlert, silenceAlert, testAlert } from "../api/commands";
import { channels } from "../api/reads";
import { Choices } from "../components/Fields";
import { Loaded } from "../components/States";
import { useForm } from "../hooks/useForm";
import { useQuery } from "../hooks/useQuery";
import { SEVERITY_TONES } from "../lib/automation";
import { duration, words } from "../lib/format";
import { ChangeDialog } from "./ChangeDialog";

const KINDS = Object.entries({
  utilization: "Utilization",
  budget: "Budget or cost",
  grace: "Grace about to end",
  denials: "Denials",
  forecast: "Forecast to run out",
  anomaly: "Anomaly",
  balance: "Low credit balance",
  overdue: "Overdue preemption",
  increase: "Request for more quota",
});
const SEVERITIES = Object.keys(SEVERITY_TONES).map((name): [string, string] => [name, words(name)]);
/** The kinds that have a window instead of percentages, with its default. */
const WINDOWS: Record<string, string> = { grace: "1h", denials: "5m", forecast: "7d", anomaly: "3h" };

const fieldsOf = (scope: string, alert?: Alert) => ({
  scope,
  name: alert?.name ?? "",
  kind: alert?.kind ?? "utilization",
  resource: alert?.resource ?? "",
  warning_percent: alert ? String(alert.warning_percent || "") : "80",
  critical_percent: alert ? String(alert.critical_percent || "") : "95",
  hysteresis_percent: String(alert?.hysteresis_percent ?? ""),
  within: duration(alert?.within_ms),
  count: String(alert?.count || ""),
  severity: alert?.severity ?? "warning",
  message: alert?.message ?? "",
});

export function AlertDialog({ scope, alert }: { scope: string; alert?: Alert }) {
  const { text, body, field, span, amountsOf, scopeField, select } = useForm(fieldsOf(scope, alert));
  const { amount } = amountsOf(text("resource") || "cost_usd");
  const [chosen, setChosen] = useState(alert?.channels ?? []);
  const within = WINDOWS[text("kind")];
  const counts = text("kind") === "denials";
  const isBalance = text("kind") === "balance";
  const byPercent = !within && !isBalance && !["overdue", "increase"].includes(text("kind"));
  // The node refuses a field that the kind does not use.
  const change = putAlert(
    {
      ...body("scope", "name", "kind", "resource", "message"),
      ...(byPercent ? body("warning_percent", "critical_percent", "hysteresis_percent") : body("severity")),
      ...(within && body("within")),
      ...((counts || isBalance) && body("count")),
    },
    chosen,
  );
  return (
    <ChangeDialog
      title={alert ? `Edit alert ${alert.name} at ${alert.scope}` : "New alert"}
      confirm="Save"
      done="The alert was saved."
      change={text("scope") && text("name") ? change : undefined}
      hint="Give a scope and a name."
    >
      {!alert && (
        <>
          <p class="muted">It replaces an alert of the same name at that scope.</p>
          <div class="fields">
            {scopeField("scope", "Scope", "acme")}
            {field("name", "Name")}
          </div>
        </>
      )}
      <div class="fields">
        {select("kind", "Kind", KINDS)}
        {field("resource", "Resource", "all")}
      </div>
      {!byPercent ? (
        <div class="fields">
          {counts && field("count", "Count", "1")}
          {within && span("within", "Within", within)}
          {isBalance && amount("count", "Below", "1")}
          {select("severity", "Severity", SEVERITIES)}
        </div>
      ) : (
        <div class="fields">
          {field("warning_percent", "Warning at %", "none")}
          {field("critical_percent", "Critical at %", "none")}
          {field("hysteresis_percent", "Hysteresis in points", "5")}
        </div>
      )}
      <div class="fields">{field("message", "Message", "Optional, such as {scope} has used {used} of {limit}")}</div>
      <p class="muted">A quota that meets the condition already fires once this is saved.</p>
      <ChannelChoice initial={alert?.channels ?? []} chosen={chosen} onChange={setChosen} />
    </ChangeDialog>
  );
}

function ChannelChoice({
  initial,
  chosen,
  onChange,
}: {
  initial: string[];
  chosen: string[];
  onChange: (names: string[]) => void;
}) {
  const query = useQuery("channels", channels, { everyMs: 60_000 });
  // An alert may name a channel that has left the configuration.
  const names = [...new Set([...(query.data ?? []).flatMap(({ name, kind }) => (kind ? name : [])), ...initial])];
  return (
    <Loaded query={query}>
      {() => (
        <>
          <p class="muted">
            {names.length > 0 ? "Send to" : "There is no channel to send to, so it only records events."}
          </p>
          {names.length > 0 && <Choices label="Channels" names={names} chosen={chosen} onChange={onChange} />}
        </>
      )}
    </Loaded>
  );
}

export function SilenceDialog({ alert }: { alert: Alert }) {
  const { text, span } = useForm({ span: "1h" });
  return (
    <ChangeDialog
      title={`Silence alert ${alert.name}`}
      confirm="Silence"
      done="The alert is silenced."
      change={text("span") ? silenceAlert(alert, text("span")) : undefined}
      hint="Say for how long."
    >
      <p>It does not fire meanwhile. What still holds afterwards fires then.</p>
      <div class="fields">{span("span", "For", "such as 4h")}</div>
    </ChangeDialog>
  );
}

export function EndSilenceDialog({ alert }: { alert: Alert }) {
  return (
    <ChangeDialog
      title={`End the silence of ${alert.name}`}
      confirm="End silence"
      done="The silence has ended."
      change={endSilence(alert)}
    />
  );
}

export function TestAlertDialog({ alert }: { alert: Alert }) {
  return (
    <ChangeDialog
      title={`Test alert ${alert.name}`}
      confirm="Send"
      done="The test is queued. It is under Undelivered until each channel has taken it."
      change={testAlert(alert)}
      preview={() => <p>A test notification goes to {alert.channels.join(", ")}.</p>}
    />
  );
}

export function DeleteAlertDialog({ alert }: { alert: Alert }) {
  return (
    <ChangeDialog
      title={`Delete alert ${alert.name}`}
      confirm="Delete"
      done="The alert was deleted."
      destructive
      change={deleteAlert(alert)}
    >
      <p>Its incidents are resolved.</p>
    </ChangeDialog>
  );
}
