import { fullest, type Pager, quotas } from "../api/reads";
import type { QuotaName, QuotaSummary } from "../api/types";
import { param, setParams } from "../app/router";
import { may, maySomewhere } from "../auth/rights";
import { NewQuotaDialog } from "../changes/policy/PolicyDialogs";
import { NewResourceDialog } from "../changes/ScopeDialogs";
import { DialogButton } from "../components/Dialog";
import { filteredScope, ResourceFilter, ScopeFilter, Select } from "../components/Fields";
import { Card, PageHeader } from "../components/Layout";
import { QuotaTable } from "../components/QuotaTable";
import { List } from "../components/States";
import { useList } from "../hooks/useList";
import { summarize, useFollow } from "../hooks/useLive";
import { byName, sortOf } from "../lib/sort";

const STATUSES: [string, string][] = [
  ["", "Fullest first"],
  ["exceeded", "Over limit"],
  ["locked", "Locked"],
  ["all", "All, by path"],
];

const byPath =
  (filter: Parameters<typeof quotas>[0]): Pager<QuotaSummary> =>
  async (...request) => {
    const page = await quotas(filter)(...request);
    return { ...page, items: page.items.map(summarize) };
  };

export function QuotasPage() {
  const filter = { scope: filteredScope("view"), resource: param("resource") };
  const status = param("status");
  const pager = status ? byPath({ ...filter, status: status === "all" ? "" : status }) : fullest(filter);
  const sort = sortOf<QuotaSummary>({
    Quota: byName,
    Utilization: ({ utilization }) => utilization,
    Used: ({ used }) => Number(used),
    Held: ({ held }) => Number(held),
    Limit: ({ limit }) => Number(limit),
    "Available here": ({ available }) => Number(available),
    "Available overall": ({ obtainable }) => Number(obtainable),
  });
  const list = useList([filter, status], pager, 50, { sort, on: ["quota_changed"] });
  const shown = STATUSES.find(([value]) => value === status)?.[1] ?? "Quotas";
  const title = sort.column && ["", "all"].includes(status) ? `By ${sort.column.toLowerCase()}` : shown;
  useFollow(list.data ? filter.scope : undefined, filter.resource);
  return (
    <>
      <PageHeader title="Quotas">
        {may("resources", "") && (
          <DialogButton large dialog={<NewResourceDialog />}>
            New resource
          </DialogButton>
        )}
        {maySomewhere("quotas") && (
          <DialogButton primary dialog={<NewQuotaDialog {...filter} />}>
            New quota
          </DialogButton>
        )}
      </PageHeader>
      <div class="fields filters">
        <ScopeFilter permission="view" />
        <ResourceFilter />
        <Select label="Show" value={status} onChange={(value) => setParams({ status: value })} options={STATUSES} />
      </div>
      <Card title={title}>
        <List query={list} empty={status ? "No quota matches." : "No quota here has an amount as its limit."}>
          {(items) => <QuotaTable sort={sort} quotas={items} />}
        </List>
      </Card>
      {!status && <Unranked filter={filter} />}
    </>
  );
}

/** The quotas that have no utilization, and so no place among the fullest. */
function Unranked({ filter }: { filter: QuotaName }) {
  const keep = ({ utilization }: QuotaSummary) => utilization === undefined;
  const list = useList(filter, byPath(filter), 20, { keep, requests: 2, everyMs: 60_000 });
  if (list.data?.items.length === 0 && !list.data.more) return null;
  return (
    <Card title="Rates, and other quotas without a utilization">
      <List query={list} empty="">
        {(items) => <QuotaTable quotas={items} />}
      </List>
    </Card>
  );
}
