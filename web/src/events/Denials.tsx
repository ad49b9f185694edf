import type { ComponentChildren } from "preact";
import type { Tail } from "../api/event-tail";
import { check, standing } from "../api/reads";
import type { Blocking, Event, HoldAmount } from "../api/types";
import { href } from "../app/router";
import { may } from "../auth/rights";
import { AskButton } from "../changes/IncreaseDialogs";
import { JobLink } from "../components/Links";
import { Empty, type Growing, Loaded, More, Notice } from "../components/States";
import { Ago } from "../components/Time";
import { useQuery } from "../hooks/useQuery";
import { plural } from "../lib/format";
import type { Labels } from "../lib/labels";
import { quantity } from "../lib/money";
import { isWithin } from "../lib/paths";
import { briefly, Explanation } from "./Explanation";
import { isDenial, jobOf, rejectionOf, requestsOf } from "./kinds";

/** "8 vcpus, 16 memory_gb at acme/ml" */
function describeRequest(lines: HoldAmount[]): string {
  const at = (scope: string) =>
    lines.filter((line) => line.scope === scope).map((line) => quantity(line.amount, line.resource));
  return [...new Set(lines.map((line) => line.scope))].map((scope) => `${at(scope).join(", ")} at ${scope}`).join("; ");
}

/** The quota status for the denied amount knows which request lifts its obstacles now, if any does. */
function AskOffer({ blocking, lines, labels }: { blocking: Blocking[]; lines: HoldAmount[]; labels: Labels }) {
  const nearest = blocking
    .map((one) => {
      // A pool names itself, but the guarantee is that of a team on the way to the line.
      const line = lines.find(({ scope, resource }) => resource === one.resource && isWithin(scope, one.scope));
      return one.rule === "guaranteed" && line ? { ...line, requested: line.amount } : one;
    })
    .filter(({ scope }) => may("ask", scope))
    .sort((a, b) => b.scope.length - a.scope.length)[0];
  const question = nearest && {
    scope: nearest.scope,
    resource: nearest.resource,
    quotas_only: true,
    ...(may("check", nearest.scope) && {
      amount: nearest.requested,
      ...Object.fromEntries(Object.entries(labels).map(([key, value]) => [`labels[${key}]`, value])),
    }),
  };
  const { data } = useQuery([question], async (signal) => question && standing(question, signal), { everyMs: 60_000 });
  // The quota status is that of non-preemptible work, but a guarantee would not have helped a borrower.
  const needsGuarantee = blocking.some(({ rule }) => rule === "guaranteed");
  const asks = data?.quotas.find(({ blocked }) => blocked)?.asks.filter((ask) => needsGuarantee || !ask.guarantee);
  if (!asks?.length) return null;
  return (
    <div class="actions">
      <AskButton asks={asks} />
    </div>
  );
}

export function Denial({ event }: { event: Event }) {
  const rejection = rejectionOf(event);
  const requests = requestsOf(event);
  const only = requests.length === 1 ? requests[0] : undefined;
  const job = only && jobOf(only);
  const who = only?.consumer || event.actor || event.principal;
  return (
    <article class="denial">
      <header>
        <p>
          <strong>{job ? <JobLink job={job} /> : only ? "A request" : event.rejected?.command}</strong>
          {who && <span class="muted"> ({who})</span>}
          {only ? ` asked for ${describeRequest(only.lines)}` : " was rejected"}
        </p>
        <a class="muted" href={href(`event/${event.revision}`)} data-row>
          <Ago time={event.log_time} />
        </a>
      </header>
      {rejection && <Explanation rejection={rejection} at={event.log_time} />}
      {rejection?.denied && (
        <AskOffer blocking={rejection.denied.blocking} lines={only?.lines ?? []} labels={only?.labels ?? {}} />
      )}
    </article>
  );
}

/** Whether a rejected request would be granted now. */
export function Recheck({ event }: { event: Event }) {
  const [request, ...others] = requestsOf(event);
  const mayCheck = request?.lines.every(({ scope }) => may("check", scope));
  const { data, error } = useQuery(
    event.revision,
    async (signal) => (request && mayCheck && others.length === 0 && isDenial(event) ? check(request, signal) : null),
    { everyMs: 3000 },
  );
  if (!data || error) return null;
  return data.allowed ? (
    <Notice tone="ok">
      <strong>The same request would be granted now.</strong>
    </Notice>
  ) : (
    <Notice tone="warning">
      <strong>The same request would still be denied:</strong> {data.rejection && `${briefly(data.rejection)}.`}
    </Notice>
  );
}

interface Props {
  query: Growing<Tail>;
  empty: string;
  children: (events: Event[]) => ComponentChildren;
}

/** The result of a search back through the events, which says how far it went. */
export function Searched({ query, empty, children }: Props) {
  return (
    <Loaded query={query}>
      {({ events, oldest, newest, more }) => (
        <>
          {events.length > 0 ? (
            children(events)
          ) : (
            <Empty>{more ? `${empty} among the newest ${plural(newest - oldest + 1, "event")}.` : `${empty}.`}</Empty>
          )}
          <More query={query} label="Show older" />
        </>
      )}
    </Loaded>
  );
}

export function Denials({ query, empty = "No denials" }: { query: Growing<Tail>; empty?: string }) {
  return (
    <Searched query={query} empty={empty}>
      {(events) => events.map((event) => <Denial key={event.revision} event={event} />)}
    </Searched>
  );
}
