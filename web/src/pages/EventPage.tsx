import { event as readEvent } from "../api/reads";
import type { Event } from "../api/types";
import type { Route } from "../app/router";
import { Badge, Card, Facts, PageHeader } from "../components/Layout";
import { Empty, Loaded } from "../components/States";
import { onBehalfOf } from "../events/access";
import { Author } from "../events/Author";
import { Denial, Recheck } from "../events/Denials";
import { labelOf } from "../events/kinds";
import { Summary } from "../events/Summary";
import { useQuery } from "../hooks/useQuery";
import { dateTime } from "../lib/format";

export function EventPage({ route }: { route: Route }) {
  const query = useQuery(route.argument, (signal) => readEvent(route.argument, signal), { everyMs: 60_000 });
  const label = query.data && labelOf(query.data);
  return (
    <>
      <PageHeader title={`Event ${route.argument}`} badges={label && <Badge tone={label[1]}>{label[0]}</Badge>} />
      <Loaded query={query}>
        {(event) => (event ? <Details event={event} /> : <Empty>There is no event with this revision.</Empty>)}
      </Loaded>
    </>
  );
}

function Details({ event }: { event: Event }) {
  return (
    <>
      <Recheck event={event} />
      <Card title={event.rejected ? "Why" : "What happened"}>
        {event.rejected ? (
          <Denial event={event} />
        ) : (
          <p class="padded">
            <Summary event={event} />
          </p>
        )}
      </Card>
      <Card title="Record">
        <Facts
          facts={[
            ["Log time", event.log_time && dateTime(event.log_time)],
            ["Caused by", !event.request_id && <Author event={event} />],
            ["Principal", event.principal],
            ["Credential", event.credential],
            ["Groups", event.groups.join(", ")],
            event.principal ? ["On behalf of", onBehalfOf(event)] : ["Actor", event.actor],
            ["Reason", event.reason],
            ["Request id", event.request_id],
          ]}
        />
        <details class="padded">
          <summary>JSON</summary>
          <pre tabIndex={0}>{JSON.stringify(event, null, 2)}</pre>
        </details>
      </Card>
    </>
  );
}
