import type { Quota } from "../../api/types";
import { Card, Facts } from "../../components/Layout";
import { In } from "../../components/Time";
import { amount } from "../../lib/format";

/** The present state of a quota's period and rate. */
export function OverTime({ quota: { current_period: period, bucket, accruing } }: { quota: Quota }) {
  if (!period && !bucket && !accruing) return null;
  return (
    <Card title="Over time">
      <Facts
        facts={[
          ["Period ends", period?.end && <In time={period.end} />],
          ["Rolled over", Number(period?.rolled_over) > 0 && amount(period?.rolled_over)],
          ["Lifetime total", period && amount(period.lifetime_used)],
          ["Accruing", accruing && amount(accruing)],
          ["Tokens", bucket && amount(bucket.tokens)],
          ["Bucket full", bucket?.full_at && <In time={bucket.full_at} />],
        ]}
      />
    </Card>
  );
}
