import type { At } from "../api/reads";
import type { QuotaSummary } from "../api/types";
import { useLiveUsage } from "../hooks/useLive";
import { unitText } from "../lib/money";
import type { SortControl } from "../lib/sort";
import { Figure, Obtainable } from "./Figure";
import { Table } from "./Layout";
import { QuotaLink } from "./Links";
import { Meter, StatusBadge, UseOfLimit } from "./Meter";

interface Props {
  quotas: At<QuotaSummary>[];
  /** Without the columns of amounts, as on a narrow screen. */
  brief?: boolean;
  sort?: SortControl;
}

export function QuotaTable({ quotas, brief, sort }: Props) {
  return (
    <Table
      sort={sort}
      class={brief ? "" : "amounts"}
      columns={[
        "Quota",
        "Utilization",
        ...(brief ? [] : [">Used", ">Held", ">Limit", ">Available here", ">Available overall"]),
      ]}
    >
      {quotas.map((quota) => (
        <Row key={quota.id} read={quota} brief={brief} />
      ))}
    </Table>
  );
}

function Row({ read, brief }: { read: At<QuotaSummary>; brief?: boolean }) {
  const quota = useLiveUsage(read);
  const cell = (value: string | undefined, unit = "") => (
    <td class="number">
      <Figure value={value} unit={quota.unit} /> <span class="muted">{value && unit}</span>
    </td>
  );
  return (
    <tr>
      <td class="wide">
        <QuotaLink quota={quota} row /> {!(brief && quota.status === "exceeded") && <StatusBadge quota={quota} />}
      </td>
      <td>
        <Meter usage={quota} label={`${quota.scope} ${quota.resource}`} />
        <UseOfLimit usage={quota} />
      </td>
      {!brief && (
        <>
          {cell(quota.used)}
          {cell(quota.held)}
          {cell(quota.limit, unitText(quota.unit))}
          {cell(quota.available)}
          <td class="number">
            <Obtainable quota={quota} />
          </td>
        </>
      )}
    </tr>
  );
}
