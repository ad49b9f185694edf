import type { Quota } from "../../api/types";
import { Figure } from "../../components/Figure";
import { Card, Facts } from "../../components/Layout";
import { In } from "../../components/Time";

/** The present state of a quota's period and rate. */
export function OverTime({ quota: { current_period: period, bucket, accruing, unit } }: { quota: Quota }) {
  if (!period && !bucket && !accruing) return null;
  return (
    <Card title="Over time">
      <Facts
        facts={[
          ["Period ends", period?.end && <In time={period.end} />],
          ["Rolled over", Number(period?.rolled_over) > 0 && <Figure value={period?.rolled_over} unit={unit} />],
          ["Lifetime total", period && <Figure value={period.lifetime_used} unit={unit} />],
          ["Accruing", accruing && <Figure value={accruing} unit={unit} />],
          ["Tokens", bucket && <Figure value={bucket.tokens} unit={unit} />],
          ["Bucket full", bucket?.full_at && <In time={bucket.full_at} />],
        ]}
      />
    </Card>
  );
}
