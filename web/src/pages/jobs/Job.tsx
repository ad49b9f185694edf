import { historyOfJob, holdsOfJob } from "../../api/jobs";
import type { Event } from "../../api/types";
import { filteredScope } from "../../components/Fields";
import { HoldTable } from "../../components/HoldTable";
import { Card } from "../../components/Layout";
import { List } from "../../components/States";
import { Denials } from "../../events/Denials";
import { EventTable } from "../../events/EventTable";
import { requestsOf } from "../../events/kinds";
import { useEvents, useList } from "../../hooks/useList";
import { LatestOutcome, Pending } from "./JobState";

function useHolds(job: string) {
  const scope = filteredScope("view");
  const query = useList([job, scope], holdsOfJob(job, scope), 10, { everyMs: 3000 });
  return { query, pending: query.data?.items.findLast(({ state }) => state === "waiting") };
}

export function Job({ job }: { job: string }) {
  // The node indexes a job's holds but not its rejections, so those are searched for among all rejections.
  const keep = (event: Event) => requestsOf(event).some((request) => [request.job, request.name].includes(job));
  const denials = useEvents(job, { kinds: ["rejected"] }, 5, { keep, everyMs: 3000 });
  const history = useList(job, historyOfJob(job), 20, { everyMs: 3000 });
  const { query, pending } = useHolds(job);
  return (
    <>
      {pending ? (
        <Pending hold={pending} />
      ) : (
        denials.data && history.data && <LatestOutcome denials={denials.data} history={history.data} />
      )}
      <Card title="Denials">
        <Denials query={denials} empty="No denial of this job" />
      </Card>
      <Holds query={query} />
      <Card title="History">
        <List query={history} empty="Nothing was granted or queued under this name.">
          {(items) => <EventTable events={items} />}
        </List>
      </Card>
    </>
  );
}

export function JobWithoutHistory({ job }: { job: string }) {
  const { query, pending } = useHolds(job);
  return (
    <>
      {pending && <Pending hold={pending} />}
      <Holds query={query} />
    </>
  );
}

function Holds({ query }: Pick<ReturnType<typeof useHolds>, "query">) {
  return (
    <Card title="Holds">
      <List query={query} empty="This job holds nothing now, and is not waiting.">
        {(items) => <HoldTable holds={items} />}
      </List>
    </Card>
  );
}
