import { increases } from "../../api/reads";
import type { QuotaName } from "../../api/types";
import { param } from "../../app/router";
import { maySomewhere } from "../../auth/rights";
import { filteredScope, ResourceFilter, ScopeFilter } from "../../components/Fields";
import { Card, PageHeader } from "../../components/Layout";
import { List } from "../../components/States";
import { useList } from "../../hooks/useList";
import { AskerUsage } from "./AskerUsage";
import { IncreaseEntry, mayDecide } from "./IncreaseEntry";

export function RequestsPage() {
  const filter = { scope: filteredScope("view"), resource: param("resource") };
  const hasInbox = maySomewhere("quotas");
  const others = useList(filter, increases(filter), 25, { keep: (increase) => !mayDecide(increase) });
  return (
    <>
      <PageHeader title="Requests" subtitle="Requests for more quota, oldest first." />
      <div class="fields filters">
        <ScopeFilter permission="view" />
        <ResourceFilter />
      </div>
      {hasInbox && <Inbox filter={filter} />}
      <Card title={hasInbox ? "Other requests" : "Requests"}>
        <List query={others} empty="There are none.">
          {(items) => items.map((increase) => <IncreaseEntry key={increase.increase_id} increase={increase} />)}
        </List>
      </Card>
    </>
  );
}

function Inbox({ filter }: { filter: QuotaName }) {
  const list = useList(filter, increases({ ...filter, inbox: true }), 10);
  return (
    <Card title="Inbox">
      <List query={list} empty="No request awaits your decision.">
        {(items) =>
          items.map((increase) => (
            <IncreaseEntry key={increase.increase_id} increase={increase}>
              <AskerUsage quota={increase} />
            </IncreaseEntry>
          ))
        }
      </List>
    </Card>
  );
}
