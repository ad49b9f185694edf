import { denialsOfADay, history, holders, holds, quotasAbove } from "../../api/reads";
import type { HoldLine, Quota, QuotaName } from "../../api/types";
import { href, quotaHref } from "../../app/router";
import { HoldTable } from "../../components/HoldTable";
import { Figure } from "../../components/Figure";
import { Card, Facts, Table } from "../../components/Layout";
import { Meter, StatusBadge } from "../../components/Meter";
import { Empty, List, Loaded } from "../../components/States";
import { Denials } from "../../events/Denials";
import { EventTable } from "../../events/EventTable";
import { byQuota, DENIAL_KINDS, isDenial } from "../../events/kinds";
import { useEvents, useList } from "../../hooks/useList";
import { summarize } from "../../hooks/useLive";
import { useQuery } from "../../hooks/useQuery";
import { plural, words } from "../../lib/format";
import { isWithin } from "../../lib/paths";
import { lastingLimit, settings } from "../../lib/policy";

interface Props {
  name: QuotaName;
}

/** Also the requests from this scope that another quota denied: whoever asks here wants to know of those too. */
export function RecentDenials({ name }: Props) {
  const denials = useEvents(name, { ...name, kinds: DENIAL_KINDS }, 3, { keep: isDenial, on: ["quota_exceeded"] });
  const counts = useQuery(name, (signal) => denialsOfADay(name.scope, signal), { everyMs: 15_000 });
  const own = byQuota(counts.data?.denials ?? []).find(
    ({ scope, resource }) => scope === name.scope && resource === name.resource,
  );
  return (
    <Card
      title="Recent denials"
      aside={
        own && (
          <a href={href(`event/${own.last_revision}`)} title="Open the latest">
            {plural(own.count, "denial")} by this quota in 24 h
          </a>
        )
      }
    >
      <Denials query={denials} />
    </Card>
  );
}

export function Holders({ name, unit }: Props & { unit: string }) {
  const query = useQuery(name, (signal) => holders(name, signal), { on: ["usage_updated"] });
  return (
    <Card title="Largest holders">
      <Loaded query={query}>
        {(sums) =>
          sums.length === 0 ? (
            <Empty>Nobody holds any.</Empty>
          ) : (
            <Table columns={["Consumer", ">Used", ">Held"]}>
              {sums.map(({ consumer, actor, used, held }) => (
                <tr key={`${consumer}\n${actor}`}>
                  <td class="name">{consumer || actor || <span class="muted">unnamed</span>}</td>
                  <td class="number">
                    <Figure value={used} unit={unit} />
                  </td>
                  <td class="number">
                    <Figure value={held} unit={unit} />
                  </td>
                </tr>
              ))}
            </Table>
          )
        }
      </Loaded>
    </Card>
  );
}

export function LimitsAbove({ name }: Props) {
  const query = useQuery(name, (signal) => quotasAbove(name, signal));
  const { data } = query;
  if (!data?.length) return null;
  return (
    <Card title="Limits above">
      <Loaded query={query}>
        {() => (
          <Table columns={["Scope", "Utilization"]}>
            {data.map((quota) => (
              <tr key={quota.id}>
                <td class="name">
                  <a href={quotaHref(quota.scope, quota.resource)}>{quota.scope}</a> <StatusBadge quota={quota} />
                </td>
                <td>
                  <Meter usage={summarize(quota)} label={quota.scope} />
                </td>
              </tr>
            ))}
          </Table>
        )}
      </Loaded>
    </Card>
  );
}

/** Settings that are worth a line even when they are not set. */
const DEFAULTS = new Map([
  ["soft limit", "none"],
  ["burst", "none"],
  ["enforcement", "enforce"],
  ["on reduce", "freeze"],
]);

export function PolicyCard({ quota }: { quota: Quota }) {
  return (
    <Card title="Policy" aside={<span class="muted">Version {quota.version}</span>}>
      <Facts
        facts={[...settings(quota, quota.unit), ["limit after loans", lastingLimit(quota)] as const].map(
          ([name, value]) => [words(name), value || DEFAULTS.get(name)],
        )}
      />
    </Card>
  );
}

export function Holds({ name }: Props) {
  const counted = (line: HoldLine) => line.resource === name.resource && isWithin(line.scope, name.scope);
  const list = useList(name, holds({ scope: name.scope }), 10, {
    keep: (hold) => hold.lines.some(counted),
    on: ["usage_updated", "queue_changed"],
  });
  return (
    <Card title="Holds" aside={<span class="muted">Oldest first</span>}>
      <List query={list} empty="No live holds.">
        {(items) => <HoldTable holds={items} shown={counted} />}
      </List>
    </Card>
  );
}

export function History({ name }: Props) {
  const list = useList(name, history(name), 10, { on: ["quota_changed"] });
  return (
    <Card title="History" aside={<a href={href("events", { ...name, kind: "policy" })}>Policy changes only</a>}>
      <List query={list} empty="No events are kept of this quota.">
        {(events) => <EventTable events={events} />}
      </List>
    </Card>
  );
}
