import { denialsOfADay, overview } from "../../api/reads";
import type { GetOverviewResponse, ResourceTotal } from "../../api/types";
import { href } from "../../app/router";
import { may } from "../../auth/rights";
import { filteredScope, SubtreePicker } from "../../components/Fields";
import { FirstSteps } from "../../components/FirstSteps";
import { JobSearch } from "../../components/JobSearch";
import { Card, PageHeader, Stat, Table } from "../../components/Layout";
import { Breadcrumbs } from "../../components/Links";
import { Meter, UseOfLimit } from "../../components/Meter";
import { QuotaTable } from "../../components/QuotaTable";
import { Empty, Loaded } from "../../components/States";
import { Denials } from "../../events/Denials";
import { byQuota, DENIAL_KINDS, isDenial } from "../../events/kinds";
import { useEvents } from "../../hooks/useList";
import { useFollow } from "../../hooks/useLive";
import { useQuery } from "../../hooks/useQuery";
import { count } from "../../lib/format";
import { Digests } from "./Digests";
import { NeedsAttention } from "./NeedsAttention";
import { Trends } from "./Trends";

const ROWS = 8;

export function OverviewPage() {
  const scope = filteredScope("view");
  const totals = useQuery(scope, (signal) => overview(scope, signal), { on: ["quota_changed", "usage_updated"] });
  useFollow(totals.data && scope);
  return (
    <>
      <PageHeader title="Overview" above={scope && <Breadcrumbs scope={scope} />}>
        <SubtreePicker permission="view" />
        <JobSearch />
      </PageHeader>
      <Loaded query={totals}>
        {(found) => (found.scopes === 0 ? <FirstSteps /> : <Subtree scope={scope} overview={found} />)}
      </Loaded>
    </>
  );
}

function Subtree({ scope, overview }: { scope: string; overview: GetOverviewResponse }) {
  const { scopes, quotas, locked, exceeded, fullest, resources, revision } = overview;
  // The node scans a day of counts for each answer.
  const denied = useQuery(scope, (signal) => denialsOfADay(scope, signal), { everyMs: 15_000 });
  const counts = denied.data && byQuota(denied.data.denials);
  const denialsHref = may("events", scope) ? href("events", { scope, kind: "denied" }) : undefined;
  return (
    <>
      <NeedsAttention scope={scope} overview={overview} denied={{ ...denied, data: counts }} />
      <Digests scope={scope} />
      <div class="columns">
        <Trends scope={scope} totals={resources} />
        <Card title="Fullest quotas">
          {fullest.length > 0 ? (
            <QuotaTable brief quotas={fullest.slice(0, ROWS).map((quota) => ({ ...quota, revision }))} />
          ) : (
            <Empty>No quota has an amount as its limit.</Empty>
          )}
        </Card>
        {denialsHref && <LatestDenials scope={scope} all={denialsHref} />}
        <Card title="Resources">
          <Totals scope={scope} totals={resources} />
        </Card>
        <div class="stats">
          <Stat label="Scopes" value={count(scopes)} href={href("tree", { scope })} />
          <Stat label="Quotas" value={count(quotas)} href={href("quotas", { scope })} />
          <Stat
            label="Over limit"
            value={count(exceeded)}
            tone={exceeded > 0 ? "danger" : undefined}
            href={href("quotas", { scope, status: "exceeded" })}
          />
          <Stat
            label="Locked"
            value={count(locked)}
            tone={locked > 0 ? "warning" : undefined}
            href={href("quotas", { scope, status: "locked" })}
          />
          <Stat
            label="Quotas with denials"
            value={counts ? count(counts.length) + (denied.data?.omitted ? "+" : "") : "–"}
            unit="in 24 h"
            href={denialsHref}
          />
        </div>
      </div>
    </>
  );
}

function LatestDenials({ scope, all }: { scope: string; all: string }) {
  const latest = useEvents(scope, { scope, kinds: DENIAL_KINDS }, 3, { keep: isDenial });
  return (
    <Card title="Latest denials" aside={<a href={all}>All denials</a>}>
      <Denials query={latest} />
    </Card>
  );
}

function Totals({ scope, totals }: { scope: string; totals: ResourceTotal[] }) {
  if (totals.length === 0) return <Empty>No resource is counted here.</Empty>;
  return (
    <Table columns={["Resource", "Utilization"]}>
      {totals.map((total) => (
        <tr key={total.resource}>
          <td class="wide">
            <a href={href("quotas", { scope, resource: total.resource })}>
              <code>{total.resource}</code>
            </a>
          </td>
          <td>
            <Meter usage={total} label={total.resource} />
            <UseOfLimit usage={total} />
          </td>
        </tr>
      ))}
    </Table>
  );
}
