import type { DenialCount, GetOverviewResponse, QuotaSummary } from "../../api/types";
import { href } from "../../app/router";
import { may } from "../../auth/rights";
import { Badge, Card, Table } from "../../components/Layout";
import { Link, QuotaLink } from "../../components/Links";
import { Meter, NEARLY_FULL_PERCENT, StatusBadge, UseOfLimit } from "../../components/Meter";
import { Excerpt, Loaded } from "../../components/States";
import { Ago } from "../../components/Time";
import { useLiveUsage } from "../../hooks/useLive";
import { type Query, useQuery } from "../../hooks/useQuery";
import { plural } from "../../lib/format";
import { type Concern, concernsOf, isOverSoft, readTroubled } from "./concerns";

const ROWS = 5;

interface Props {
  scope: string;
  overview: GetOverviewResponse;
  denied: Query<DenialCount[]>;
}

/** The quotas that are locked, nearly full or worse, or that have denied requests. */
export function NeedsAttention({ scope, overview, denied }: Props) {
  return (
    <Card title="Needs attention" aside={<a href={href("quotas", { scope })}>All quotas</a>}>
      <Loaded query={denied}>{(counts) => <Concerns scope={scope} overview={overview} counts={counts} />}</Loaded>
    </Card>
  );
}

function Concerns({ scope, overview, counts }: Omit<Props, "denied"> & { counts: DenialCount[] }) {
  const troubled = useQuery(scope, (signal) => readTroubled(scope, overview.locked > 0, counts, signal), {
    on: ["quota_changed"],
  });
  return (
    <Loaded query={troubled}>
      {(found) => (
        <Excerpt
          items={concernsOf(overview, found, counts)}
          rows={ROWS}
          empty="No quota is locked or nearly full, and none has denied a request in 24 hours."
        >
          {(items) => (
            <Table class="stacked" columns={["Quota", "State", "Denials in 24 hours", "Utilization"]}>
              {items.map((concern) => (
                <Row key={concern.quota.id} {...concern} />
              ))}
            </Table>
          )}
        </Excerpt>
      )}
    </Loaded>
  );
}

function Row({ quota: read, denials }: Concern) {
  const quota = useLiveUsage(read);
  const { scope, resource } = quota;
  return (
    <tr>
      <td class="name">
        <QuotaLink quota={quota} row />
      </td>
      <td>
        <StatusBadge quota={quota} otherwise={<Fullness quota={quota} />} />
      </td>
      <td>
        {denials && (
          <>
            <Link if={may("events", scope)} href={href("events", { scope, resource, kind: "denied" })}>
              {plural(denials.count, "denial")}
            </Link>
            <span class="muted">
              , the latest <Ago time={denials.last} />
            </span>
          </>
        )}
      </td>
      <td>
        <Meter usage={quota} label={`${scope} ${resource}`} />
        <UseOfLimit usage={quota} />
      </td>
    </tr>
  );
}

function Fullness({ quota }: { quota: QuotaSummary }) {
  const { utilization = 0 } = quota;
  if (utilization >= 100) return <Badge tone="danger">Full</Badge>;
  if (isOverSoft(quota)) return <Badge tone="warning">Over soft limit</Badge>;
  return utilization >= NEARLY_FULL_PERCENT ? (
    <Badge tone="warning">Nearly full</Badge>
  ) : (
    <Badge>Denied requests</Badge>
  );
}
