import { holds } from "../../api/reads";
import type { Hold } from "../../api/types";
import { param } from "../../app/router";
import { maySomewhere } from "../../auth/rights";
import { filteredScope, ScopeFilter, SubtreePicker } from "../../components/Fields";
import { HoldTable } from "../../components/HoldTable";
import { JobSearch } from "../../components/JobSearch";
import { Card, PageHeader } from "../../components/Layout";
import { Queue } from "../../components/Queue";
import { Empty, List } from "../../components/States";
import { Denials } from "../../events/Denials";
import { DENIAL_KINDS, isDenial, jobOf } from "../../events/kinds";
import { useEvents, useList } from "../../hooks/useList";
import { sortOf } from "../../lib/sort";
import { Job, JobWithoutHistory } from "./Job";

export function JobsPage() {
  const job = param("name").normalize();
  const hasEvents = maySomewhere("events");
  return (
    <>
      <PageHeader
        title={job || "Jobs"}
        subtitle={
          job
            ? "What this job asked for, and what it got."
            : "What runs and what waits. Look up a job or a named hold by its exact name to see what became of it."
        }
      >
        {job && <SubtreePicker permission="view" />}
        <JobSearch name={job} />
      </PageHeader>
      {job ? hasEvents ? <Job job={job} /> : <JobWithoutHistory job={job} /> : <AllJobs />}
      {!job && hasEvents && <LatestDenials />}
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
    Job: jobOf,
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
