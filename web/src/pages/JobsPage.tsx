import { history, holds } from "../api/reads";
import type { Event, Hold } from "../api/types";
import { href, param } from "../app/router";
import { maySomewhere } from "../auth/rights";
import { filteredScope, ScopeFilter, SubtreePicker } from "../components/Fields";
import { HoldTable } from "../components/HoldTable";
import { JobSearch } from "../components/JobSearch";
import { Card, PageHeader } from "../components/Layout";
import { Queue } from "../components/Queue";
import { Empty, List, Notice } from "../components/States";
import { Ago } from "../components/Time";
import { Denials, Recheck } from "../events/Denials";
import { EventTable } from "../events/EventTable";
import { DENIAL_KINDS, isDenial, reservationsOf } from "../events/kinds";
import { useEvents, useList } from "../hooks/useList";
import { sortOf } from "../lib/sort";

export function JobsPage() {
  const job = param("name");
  const hasEvents = maySomewhere("events");
  return (
    <>
      <PageHeader
        title={job || "Jobs"}
        subtitle={
          job
            ? "What this job asked for, and what it got."
            : "What runs and what waits. Look up a job by its exact name to see why it was denied."
        }
      >
        {job && <SubtreePicker permission="view" />}
        <JobSearch name={job} />
      </PageHeader>
      {!job && <AllJobs />}
      {hasEvents ? job ? <Job job={job} /> : <LatestDenials /> : job && <Holds job={job} />}
      {!hasEvents && (
        <Empty>
          Denials and histories need the permission <code>events</code>.
        </Empty>
      )}
    </>
  );
}

function AllJobs() {
  const scope = filteredScope("view");
  const sort = sortOf<Hold>({
    Hold: ({ hold_id }) => hold_id,
    Job: ({ job }) => job,
    Since: ({ created_at }) => Date.parse(created_at ?? ""),
    Expires: ({ expires_at }) => Date.parse(expires_at ?? ""),
  });
  const running = useList(scope, holds({ scope }), 10, { sort });
  return (
    <>
      <div class="fields filters">
        <ScopeFilter permission="view" />
      </div>
      <Card title="Running" aside={!sort.column && <span class="muted">Oldest first</span>}>
        <List query={running} empty="No job holds anything.">
          {(items) => <HoldTable sort={sort} holds={items} />}
        </List>
      </Card>
      <Queue filter={{ scope, resource: "" }} />
    </>
  );
}

function LatestDenials() {
  const denials = useEvents("denials", { kinds: DENIAL_KINDS }, 10, { keep: isDenial });
  return (
    <Card title="Latest denials">
      <Denials query={denials} />
    </Card>
  );
}

function Holds({ job }: { job: string }) {
  const scope = filteredScope("view");
  const live = useList([job, scope], holds({ job, scope }), 10);
  return (
    <Card title="Holds">
      <List query={live} empty="This job holds nothing.">
        {(items) => <HoldTable holds={items} />}
      </List>
    </Card>
  );
}

function Job({ job }: { job: string }) {
  // The node indexes a job's holds but not its rejections, so those are searched for among all rejections.
  const keep = (event: Event) => reservationsOf(event).some((request) => request.job === job.normalize());
  const denials = useEvents(job, { kinds: ["rejected"] }, 5, { keep, everyMs: 3000 });
  const events = useList(job, history({ job }), 20);
  const denied = denials.data?.events[0];
  const granted = events.data?.items.find((event) => event.reserved);
  const queued = events.data?.items.find((event) => event.queued);
  const isWaiting =
    queued &&
    !events.data?.items.some((event) => (event.reserved ?? event.dequeued)?.hold_id === queued.queued?.hold_id);
  // Its grant may lie beyond the history that is loaded, and a recheck would then count its own hold against it.
  const searched =
    events.data && (!events.data.more || (events.data.items.at(-1)?.revision ?? 0) < (denied?.revision ?? 0));
  return (
    <>
      {isWaiting ? (
        <Notice tone="info">
          <strong>It is waiting.</strong> It joined{" "}
          <a href={href("queue", { scope: queued.queued?.lines[0]?.scope })}>the queue</a>{" "}
          <Ago time={queued.log_time} />.
        </Notice>
      ) : granted && granted.revision > (denied?.revision ?? 0) ? (
        <Notice tone="ok">
          <strong>Its latest request was granted</strong> <Ago time={granted.log_time} />.
        </Notice>
      ) : (
        denied && searched && <Recheck event={denied} />
      )}
      <Card title="Denials">
        <Denials query={denials} empty="No denial of this job" />
      </Card>
      <Holds job={job} />
      <Card title="History">
        <List query={events} empty="Nothing was granted to a job of this name.">
          {(items) => <EventTable events={items} />}
        </List>
      </Card>
    </>
  );
}
