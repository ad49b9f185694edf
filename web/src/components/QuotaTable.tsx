import type { At } from "../api/reads";
import type { QuotaSummary } from "../api/types";
import { useLiveUsage } from "../hooks/useLive";
import { amount, obtainable } from "../lib/format";
import { Table } from "./Layout";
import { QuotaLink } from "./Links";
import { Meter, StatusBadge } from "./Meter";

interface Props {
  quotas: At<QuotaSummary>[];
  /** Without the columns of amounts. */
  brief?: boolean;
}

export function QuotaTable({ quotas, brief }: Props) {
  return (
    <Table
      columns={["Quota", "Utilisation", ...(brief ? [] : [">Used", ">Held", ">Obtainable", ">Available", ">Limit"])]}
    >
      {quotas.map((quota) => (
        <Row key={quota.id} read={quota} brief={brief} />
      ))}
    </Table>
  );
}

function Row({ read, brief }: { read: At<QuotaSummary>; brief?: boolean }) {
  const quota = useLiveUsage(read);
  return (
    <tr>
      <td class="wide">
        <QuotaLink quota={quota} row />{" "}
        <StatusBadge status={brief && quota.status === "exceeded" ? undefined : quota.status} />
      </td>
      <td>
        <Meter usage={quota} label={`${quota.scope} ${quota.resource}`} />
      </td>
      {!brief && (
        <>
          <td class="number">{amount(quota.used)}</td>
          <td class="number">{amount(quota.held)}</td>
          <td class="number">{obtainable(quota)}</td>
          <td class="number">{amount(quota.available)}</td>
          <td class="number">
            {amount(quota.limit)} <span class="muted">{quota.limit && quota.unit}</span>
          </td>
        </>
      )}
    </tr>
  );
}
