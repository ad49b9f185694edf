import { param } from "../app/router";
import { filteredScope, ResourceFilter, ScopeFilter } from "../components/Fields";
import { PageHeader } from "../components/Layout";
import { Queue } from "../components/Queue";

export function QueuePage() {
  const filter = { scope: filteredScope("view"), resource: param("resource") };
  return (
    <>
      <PageHeader title="Queue" subtitle="Waiting requests, in the order in which each tree would examine them now." />
      <div class="fields filters">
        <ScopeFilter permission="view" />
        <ResourceFilter />
      </div>
      <Queue filter={filter} />
    </>
  );
}
