import { useState } from "preact/hooks";
import type { Event } from "../api/types";
import { href, param, route, setParams } from "../app/router";
import { hasAuth } from "../auth/rights";
import { Filter, ResourceFilter, Select } from "../components/Fields";
import { Card, PageHeader } from "../components/Layout";
import { TimeFilter } from "../components/TimeFilter";
import { Searched } from "../events/Denials";
import { EventTable } from "../events/EventTable";
import { DENIAL_KINDS, isDenial } from "../events/kinds";
import { useEvents } from "../hooks/useList";

/** Of the events of a request for more, only its approval and the end of its raise change a limit. */
const changesPolicy = ({ increase_changed }: Event) =>
  !increase_changed || Boolean(increase_changed.increase?.approved);

/** Any other `kind` in a link goes to the node as it is. */
const GROUPS = new Map<string, { title: string; kinds: string[]; keep?: (event: Event) => boolean }>([
  ["", { title: "All events", kinds: [] }],
  ["denied", { title: "Denials", kinds: DENIAL_KINDS, keep: isDenial }],
  ["rejected", { title: "All rejections", kinds: ["rejected"] }],
  [
    "holds",
    {
      title: "Holds",
      kinds: ["reserved", "committed", "released", "expired", "renewed", "resized", "cost_started", "lease_reported"],
    },
  ],
  [
    "queue",
    {
      title: "Queue and preemptions",
      kinds: ["queued", "earmarked", "dequeued", "preempted", "preemption_overdue", "notice_withdrawn", "hold_updated"],
    },
  ],
  [
    "policy",
    {
      title: "Policy changes",
      kinds: [
        "quota_set",
        "quota_deleted",
        "quota_locked",
        "quota_unlocked",
        "quota_scheduled",
        "schedule_cancelled",
        "schedule_failed",
        "override_switched",
        "quota_transferred",
        "transfer_returned",
        "template_put",
        "template_applied",
        "limit_scaled",
        "increase_changed",
        "quota_reset",
      ],
      keep: changesPolicy,
    },
  ],
  [
    "credits",
    {
      title: "Credits",
      kinds: [
        "credit_added",
        "credit_activated",
        "credit_prolonged",
        "credit_reduced",
        "credit_lapsed",
        "credit_voided",
      ],
    },
  ],
  ["invoices", { title: "Invoices", kinds: ["invoices_enabled", "invoices_disabled", "statements_issued"] }],
  ["increases", { title: "Requests for more", kinds: ["increase_changed"] }],
  ["rules", { title: "Rules", kinds: ["rule_put", "rule_deleted", "rule_applied"] }],
  ["autoscaling", { title: "Autoscaling", kinds: ["limit_scaled"] }],
  [
    "alerts",
    { title: "Alerts", kinds: ["alert_fired", "alert_resolved", "alert_put", "alert_silenced", "alert_deleted"] },
  ],
  ["clocks", { title: "Clocks that ended", kinds: ["clock_ended"] }],
  ["scopes", { title: "Scopes", kinds: ["scope_created", "scope_updated", "scope_moved", "scope_deleted"] }],
  ["access", { title: "Keys, grants and roles", kinds: ["access_changed"] }],
  [
    "cluster",
    {
      title: "Cluster",
      kinds: [
        "cluster_upgraded",
        "cluster_settings_updated",
        "epoch_started",
        "events_compacted",
        "operation_recorded",
        "time_refused",
      ],
    },
  ],
]);

export function EventsPage() {
  const kind = param("kind");
  const [paused, setPaused] = useState(false);
  const filter = {
    scope: param("scope").trim(),
    resource: param("resource"),
    principal: param("principal").trim(),
    actor: param("actor"),
    hold_id: param("hold_id").trim(),
    from: param("from"),
    to: param("to"),
    kinds: GROUPS.get(kind)?.kinds ?? [kind],
  };
  const events = useEvents(filter, filter, 50, {
    keep: GROUPS.get(kind)?.keep,
    everyMs: 1000,
    paused,
  });
  return (
    <>
      <PageHeader title="Events" subtitle="Every decision of the ledger, newest first.">
        {route.value.params.size > 0 && (
          <a class="button" href={href("events")}>
            Clear filters
          </a>
        )}
        <button type="button" onClick={() => setPaused(!paused)}>
          {paused ? "Resume" : "Pause"}
        </button>
      </PageHeader>
      <div class="fields filters">
        <Filter isScope name="scope" label="At and below scope" placeholder="Everywhere" type="search" />
        <Select
          label="Kind"
          value={kind}
          onChange={(value) => setParams({ kind: value })}
          options={[...GROUPS].map(([value, { title }]) => [value, title])}
        />
        <ResourceFilter />
        {hasAuth() && <Filter name="principal" label="Principal" placeholder="Anybody" />}
        <Filter name="actor" label={hasAuth() ? "On behalf of" : "Actor"} placeholder="Anybody" />
        <Filter name="hold_id" label="Hold" placeholder="Any" />
      </div>
      <div class="fields filters">
        <TimeFilter name="from" label="From" />
        <TimeFilter name="to" label="Before" />
      </div>
      <Card title="Feed" aside={paused && <span class="muted">Paused</span>}>
        <Searched query={events} empty="No event matches">
          {(found) => <EventTable events={found} />}
        </Searched>
      </Card>
    </>
  );
}
