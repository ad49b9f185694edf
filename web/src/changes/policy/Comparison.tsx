import type { Quota } from "../../api/types";
import { Obtainable } from "../../components/Figure";
import { Table } from "../../components/Layout";
import { Meter } from "../../components/Meter";
import { Notice } from "../../components/States";
import { summarize } from "../../hooks/useLive";
import { words } from "../../lib/format";
import { describeRaise } from "../../lib/increase";
import { exactFigure, figure, unitText } from "../../lib/money";
import { lastingLimit, settings } from "../../lib/policy";

export function Comparison({ before, after }: { before: Quota; after: Quota }) {
  const hasEffective = [before, after].some(
    ({ effective_limit, limit }) => effective_limit && effective_limit !== limit,
  );
  const rowsOf = (quota: Quota): [string, string][] => [
    ...settings(quota, quota.unit),
    ["limit after loans", lastingLimit(quota)],
    ["effective limit", hasEffective ? exactFigure(quota.effective_limit ?? quota.limit, quota.unit) : ""],
  ];
  const old = new Map(rowsOf(before));
  // Usage has moved on since `before` was read, so both bars take it from the dry run.
  const paidBefore = Number(before.credits?.paid_before ?? 0);
  const limit = Number(before.effective_limit) - paidBefore;
  const taken = Number(after.used) + Number(after.held) + Number(after.accruing ?? 0) - paidBefore;
  const utilization = limit > 0 ? Math.floor((taken * 10_000) / limit) / 100 : before.utilization;
  const present = { ...summarize(before), used: after.used, held: after.held, utilization };
  const enforced = (after.enforcement ?? "enforce") === "enforce";
  return (
    <>
      <Table columns={["", "Before", "After"]}>
        {rowsOf(after)
          .filter(([name, value]) => value !== old.get(name))
          .map(([name, value]) => (
            <tr key={name}>
              <th scope="row">{words(name)}</th>
              <td>{old.get(name) || "none"}</td>
              <td>
                <strong>{value || "none"}</strong>
              </td>
            </tr>
          ))}
        <tr>
          <th scope="row">Utilization</th>
          <td>
            <Meter usage={present} label="Before" />
          </td>
          <td>
            <Meter usage={summarize(after)} label="After" />
          </td>
        </tr>
      </Table>
      {after.available !== undefined && (
        <p>
          {figure(after.available, after.unit)} {unitText(after.unit)} would be available under this quota.
          {after.obtainable !== after.available && (
            <>
              {" "}
              Under all limits on its path: <Obtainable quota={after} />.
            </>
          )}
        </p>
      )}
      {before.raised && (
        <Notice tone={after.raised ? "info" : "warning"}>
          The approved raise to {describeRaise(before.raised, before.unit, {})} {after.raised ? "stays" : "would end"}.
        </Notice>
      )}
      {(after.utilization ?? 0) > 100 && (
        <Notice tone="warning">
          Usage would be over the limit. Existing holds stay.{" "}
          {enforced &&
            (after.burst
              ? "New requests need the burst, while it lasts."
              : "New requests are denied until enough is released.")}
        </Notice>
      )}
      {after.schedule.some((item) => item.limit_override?.active) && (
        <Notice tone="info">An override is active. The new limit takes effect when it ends.</Notice>
      )}
    </>
  );
}
