import { analytics, forecast } from "../../api/insight";
import type { GetAnalyticsResponse } from "../../api/types";
import { href, param, setParams } from "../../app/router";
import { may } from "../../auth/rights";
import { ScopeFilter, Select } from "../../components/Fields";
import { Money } from "../../components/Figure";
import { Card, PageHeader, Stat } from "../../components/Layout";
import { useRoots } from "../../components/Roots";
import { Empty, Loaded, Warnings } from "../../components/States";
import { useQuery } from "../../hooks/useQuery";
import { count, percent } from "../../lib/format";
import { isWithin } from "../../lib/paths";
import { Forecast, RunningOut } from "./Forecast";
import { Recommendations } from "./Recommendations";
import { Anomalies, Trends } from "./tables";
import { days, horizon, SLOWLY } from "./view";
import { WhatIf } from "./WhatIf";

const SPANS = [7, 30, 90].map((span): [string, string] => [String(span), `Last ${span} days`]);
const HORIZONS = [2, 7, 30].map((span): [string, string] => [String(span * 24), `Next ${span} days`]);

export function InsightPage() {
  const { scope, ...roots } = useRoots();
  return (
    <>
      <PageHeader title="Insight" subtitle={scope && `Of ${scope} and everything below it`}>
        {roots.links}
      </PageHeader>
      <div class="fields filters">
        <ScopeFilter permission="view" everywhere={roots.first} />
        <Select label="Time" value={String(days())} onChange={(value) => setParams({ days: value })} options={SPANS} />
        <Select
          label="Horizon"
          value={String(horizon())}
          onChange={(value) => setParams({ horizon: value })}
          options={HORIZONS}
        />
      </div>
      {scope ? (
        <Subtree key={scope} scope={scope} />
      ) : (
        <Loaded query={roots.query}>{() => <Empty>There is no scope yet.</Empty>}</Loaded>
      )}
    </>
  );
}

function Subtree({ scope }: { scope: string }) {
  const report = useQuery([scope, days()], (signal) => analytics(scope, days(), signal), SLOWLY);
  const outlook = useQuery(
    [scope, horizon()],
    (signal) => forecast({ scope, resource: "" }, horizon(), signal),
    SLOWLY,
  );
  const picked = { scope: param("quota") || scope, resource: param("resource") };
  const charted = picked.resource && isWithin(picked.scope, scope) ? picked : outlook.data?.forecasts[0];
  return (
    <>
      <Loaded query={report}>{(data) => <Totals scope={scope} report={data} />}</Loaded>
      {charted && <Forecast name={charted} />}
      <Card title="Running out">
        <Loaded query={outlook}>{(data) => <RunningOut outlook={data} />}</Loaded>
      </Card>
      {report.data && (
        <>
          <Recommendations recommendations={report.data.recommendations} />
          <Anomalies anomalies={report.data.anomalies} />
          <Trends report={report.data} />
        </>
      )}
      {may("events", "") && (
        <WhatIf key={JSON.stringify(picked)} initial={charted === picked ? picked : { scope, resource: "" }} />
      )}
    </>
  );
}

function Totals({ scope, report }: { scope: string; report: GetAnalyticsResponse }) {
  const { cost, projected_monthly_cost: projected } = report;
  return (
    <>
      <div class="stats">
        <Stat label="Efficiency" value={percent(report.efficiency)} unit="of the busiest resource" />
        <Stat
          label="Cost"
          value={<Money value={cost} />}
          href={cost && href("cost", { scope, by: "resource", days: days() })}
        />
        <Stat label="Projected monthly cost" value={<Money value={projected} />} />
        <Stat label="Anomalies" value={count(report.anomalies.length)} />
        <Stat label="Recommendations" value={count(report.recommendations.length)} />
      </div>
      <Warnings warnings={report.warnings} />
    </>
  );
}
