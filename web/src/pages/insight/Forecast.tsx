import { anomalies, forecast } from "../../api/insight";
import type { GetForecastResponse, QuotaForecast, QuotaName } from "../../api/types";
import { Figure } from "../../components/Figure";
import { Badge, Card, Table } from "../../components/Layout";
import { QuotaLink } from "../../components/Links";
import { Empty, Excerpt, Loaded, Warnings } from "../../components/States";
import { useQuery } from "../../hooks/useQuery";
import { dayAndTime } from "../../lib/format";
import { estimatedFigure, figure, unitText } from "../../lib/money";
import { ForecastChart } from "./ForecastChart";
import { ChartLink, days, horizon, SLOWLY } from "./view";

export function Forecast({ name }: { name: QuotaName }) {
  const load = (signal: AbortSignal) =>
    Promise.all([forecast(name, horizon(), signal), anomalies(name, days(), signal)]);
  const query = useQuery([name.scope, name.resource, horizon(), days()], load, SLOWLY);
  return (
    <Card title="Forecast" aside={<QuotaLink quota={name} />}>
      <Loaded query={query}>
        {([answer, marks]) => {
          const quota = answer.forecasts[0];
          if (!quota) return <Empty>There is no forecast of this quota.</Empty>;
          return (
            <>
              <p class="padded">
                <Verdict quota={quota} /> {figure(quota.taken, quota.unit)}
                {quota.limit && ` of ${figure(quota.limit, quota.unit)}`} {unitText(quota.unit)} used or held.
                {quota.period_ends_at && ` The period ends ${dayAndTime(quota.period_ends_at)}.`}
              </p>
              <Warnings warnings={quota.warnings} />
              {quota.history.length > 1 && (
                <ForecastChart quota={quota} anomalies={marks.anomalies} pastHours={days() * 24} />
              )}
              {quota.back_test && (
                <p class="padded muted">
                  Method: {quota.method}. Its mean error in the back-test is{" "}
                  {estimatedFigure(quota.back_test.mean_absolute_error, quota.unit)}, and that of repeating the last day{" "}
                  {estimatedFigure(quota.back_test.seasonal_naive_error, quota.unit)}.
                </p>
              )}
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}

function Verdict({ quota: { exhausted, runs_out_at, may_run_out_at, limit, method } }: { quota: QuotaForecast }) {
  if (exhausted) return <Badge tone="danger">Exhausted</Badge>;
  if (runs_out_at) return <Badge tone="danger">Runs out {dayAndTime(runs_out_at)}</Badge>;
  if (may_run_out_at) return <Badge tone="warning">May run out {dayAndTime(may_run_out_at)}</Badge>;
  if (limit === undefined) return <Badge>No limit</Badge>;
  return method ? <Badge tone="ok">Lasts beyond the horizon</Badge> : <Badge>Too little history</Badge>;
}

export function RunningOut({ outlook }: { outlook: GetForecastResponse }) {
  return (
    <>
      <Warnings warnings={outlook.warnings} />
      <Excerpt items={outlook.forecasts} empty="There is no quota to forecast.">
        {(items) => (
          <Table class="stacked" columns={["Quota", "Outlook", "At the earliest", ">Used or held", ">Limit"]}>
            {items.map((quota) => (
              <tr key={`${quota.scope}:${quota.resource}`}>
                <td>
                  <ChartLink quota={quota} />
                </td>
                <td>
                  <Verdict quota={quota} />
                </td>
                <td class="muted">
                  {quota.may_run_out_at && !quota.exhausted ? dayAndTime(quota.may_run_out_at) : "–"}
                </td>
                <td class="number">
                  <Figure value={quota.taken} unit={quota.unit} />
                </td>
                <td class="number">
                  <Figure value={quota.limit} unit={quota.unit} />
                </td>
              </tr>
            ))}
          </Table>
        )}
      </Excerpt>
    </>
  );
}
