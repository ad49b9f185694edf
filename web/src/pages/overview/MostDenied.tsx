import type { DenialCount } from "../../api/types";
import { href } from "../../app/router";
import { may } from "../../auth/rights";
import { Table } from "../../components/Layout";
import { Link, QuotaLink } from "../../components/Links";
import { Empty } from "../../components/States";
import { Ago } from "../../components/Time";
import { quotaId } from "../../lib/encoding";
import { count } from "../../lib/format";

export function MostDenied({ counts }: { counts: DenialCount[] }) {
  if (counts.length === 0) return <Empty>No quota here denied anything in the last 24 hours.</Empty>;
  return (
    <Table columns={["Quota", ">Denials", ">Latest"]}>
      {counts.map((denied) => (
        <tr key={quotaId(denied.scope, denied.resource)}>
          <td class="wide">
            <QuotaLink quota={denied} row />
          </td>
          <td class="number">
            <strong>{count(denied.count)}</strong>
          </td>
          <td class="number">
            <Link class="muted" if={may("events", denied.scope)} href={href(`event/${denied.last_revision}`)}>
              <Ago time={denied.last} />
            </Link>
          </td>
        </tr>
      ))}
    </Table>
  );
}
