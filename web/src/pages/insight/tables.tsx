import type { GetAnalyticsResponse, QuotaName, UsageAnomaly, UsageTrend } from "../../api/types";
import { Badge, Card, Table } from "../../components/Layout";
import { Excerpt } from "../../components/States";
import { count, dayAndTime, percent, plural, words } from "../../lib/format";
import { estimatedFigure, figure } from "../../lib/money";
import { byName, sortOf } from "../../lib/sort";
import { ChartLink } from "./view";

const keyOf = ({ scope, resource }: QuotaName) => `${scope}:${resource}`;

export function Anomalies({ anomalies }: { anomalies: UsageAnomaly[] }) {
  return (
    <Card title="Anomalies">
      <Excerpt items={anomalies} empty="None were found. A quota is judged once it has a day of history.">
        {(items) => (
          <Table class="stacked" columns={["Hour", "Quota", "Reason", ">Score"]}>
            {items.map((anomaly, index) => (
              <tr key={index}>
                <td class="muted">{anomaly.time && dayAndTime(anomaly.time)}</td>
                <td>
                  <ChartLink quota={anomaly} />
                </td>
                <td class="wide">{anomaly.reason}</td>
                <td class="number">{anomaly.score.toFixed(2)}</td>
              </tr>
            ))}
          </Table>
        )}
      </Excerpt>
    </Card>
  );
}

export function Trends({ report }: { report: GetAnalyticsResponse }) {
  const sort = sortOf<GetAnalyticsResponse["usage"][number]>({
    Quota: byName,
    Average: ({ average }) => average,
    Peak: ({ peak }) => peak,
    Limit: ({ limit }) => Number(limit),
    Efficiency: ({ efficiency }) => efficiency,
    Denials: ({ denials }) => denials,
  });
  const trends = new Map(report.trends.map((trend) => [keyOf(trend), trend]));
  return (
    <Card title="Trends and efficiency">
      <Excerpt items={sort.apply(report.usage)} empty="There is no quota here.">
        {(items) => (
          <Table
            class="stacked"
            sort={sort}
            columns={["Quota", "Trend", ">Average", ">Peak", ">Limit", ">Efficiency", ">Denials"]}
          >
            {items.map((quota) => (
              <tr key={keyOf(quota)}>
                <td>
                  <ChartLink quota={quota} />
                </td>
                <td>
                  <Trend trend={trends.get(keyOf(quota))} />
                </td>
                {[quota.average, quota.peak].map((value, index) => (
                  <td key={index} class="number">
                    {estimatedFigure(value, quota.unit)}
                    {quota.measure === "spend" && "/h"}
                  </td>
                ))}
                <td class="number">{figure(quota.limit, quota.unit)}</td>
                <td class="number">{percent(quota.efficiency)}</td>
                <td class="number">{count(quota.denials)}</td>
              </tr>
            ))}
          </Table>
        )}
      </Excerpt>
    </Card>
  );
}

function Trend({ trend }: { trend?: UsageTrend }) {
  if (!trend?.direction) return <span class="muted">Too little history</span>;
  if (trend.direction === "steady") return <Badge>Steady</Badge>;
  return (
    <>
      <Badge tone={trend.direction === "rising" ? "warning" : "info"}>{words(trend.direction)}</Badge>{" "}
      {percent(Math.abs(trend.change_percent))} in {plural(trend.days, "day")}
    </>
  );
}
