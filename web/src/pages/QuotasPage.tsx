import { fullest, type Pager, quotas } from "../api/reads";
import type { QuotaSummary } from "../api/types";
import { param, setParams } from "../app/router";
import { filteredScope, ResourceFilter, ScopeFilter, Select } from "../components/Fields";
import { Card, PageHeader } from "../components/Layout";
import { QuotaTable } from "../components/QuotaTable";
import { List } from "../components/States";
import { useList } from "../hooks/useList";
import { summarize, useFollow } from "../hooks/useLive";

const STATUSES: [string, string][] = [
  ["", "Fullest first"],
  ["exceeded", "Over limit"],
  ["locked", "Locked"],
  ["all", "All, by path"],
];

export function QuotasPage() {
  const filter = { scope: filteredScope("view"), resource: param("resource") };
  const status = param("status");
  const byPath: Pager<QuotaSummary> = async (...request) => {
    const page = await quotas({ ...filter, status: status === "all" ? "" : status })(...request);
    return { ...page, items: page.items.map(summarize) };
  };
  const list = useList([filter, status], status ? byPath : fullest(filter), 50, { on: ["quota_changed"] });
  useFollow(list.data ? filter.scope : undefined, filter.resource);
  return (
    <>
      <PageHeader title="Quotas" />
      <div class="fields filters">
        <ScopeFilter permission="view" />
        <ResourceFilter />
        <Select label="Show" value={status} onChange={(value) => setParams({ status: value })} options={STATUSES} />
      </div>
      <Card title={STATUSES.find(([value]) => value === status)?.[1] ?? "Quotas"}>
        <List query={list} empty="No quota matches.">
          {(items) => <QuotaTable quotas={items} />}
        </List>
      </Card>
    </>
  );
}
