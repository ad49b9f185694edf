import type { ComponentChildren } from "preact";
import type { GetStandingResponse, HoldAmount, QuotaStanding, StandingHold } from "../../api/types";
import { Money } from "../../components/Figure";
import { Badge, Card } from "../../components/Layout";
import { Empty, Notice } from "../../components/States";
import { Ago, In } from "../../components/Time";
import { dayAndTime } from "../../lib/format";
import { quantity, unitOf } from "../../lib/money";
import { QuotaCard } from "./QuotaCard";

interface Props {
  standing: GetStandingResponse;
  /** Whether the reader may see holds, denials and spend: otherwise an empty list does not mean that there are none. */
  hasActivity: boolean;
  offer?: (quota: QuotaStanding) => ComponentChildren;
  children?: ComponentChildren;
}

const describe = (lines: HoldAmount[]) => lines.map(({ amount, resource }) => quantity(amount, resource)).join(", ");

export function Standing({ standing, hasActivity, offer, children }: Props) {
  const quotas = standing.quotas.toSorted((a, b) => Number(b.blocked) - Number(a.blocked));
  // A link cannot list the resources.
  const unit = (name: string) => quotas.find(({ resource }) => resource === name)?.unit ?? unitOf(name);
  return (
    <>
      {quotas.length === 0 && <Empty>No quota applies here.</Empty>}
      <div class="tiles filled">
        {quotas.map((quota) => (
          <QuotaCard key={quota.resource} quota={quota} unitOf={unit}>
            {offer?.(quota)}
          </QuotaCard>
        ))}
      </div>
      {children}
      {hasActivity && <Activity {...standing} />}
    </>
  );
}

function Activity({ spend, running, more_running, waiting, more_waiting, denials, incomplete }: GetStandingResponse) {
  return (
    <div class="tiles filled">
      {spend && (
        <Card title="Spend">
          <p class="headline padded">
            <strong>
              <Money value={spend.spent} />
            </strong>{" "}
            {spend.start && `since ${dayAndTime(spend.start)}`}
          </p>
        </Card>
      )}
      <Work title="Running" holds={running} more={more_running} ends="ends" />
      {waiting.length > 0 && <Work title="Waiting" holds={waiting} more={more_waiting} ends="times out" />}
      <Card title="Latest denials">
        {incomplete && <Notice tone="warning">Denials or spend are missing for the moment.</Notice>}
        {denials.length === 0 && !incomplete && <p class="padded muted">None were recorded lately.</p>}
        <ul class="entries">
          {denials.map(({ time, lines, description }, index) => (
            <li key={index}>
              <div>
                {describe(lines) || "A change of a hold"}
                <p class="muted sentence">{description}</p>
              </div>
              <span class="muted">
                <Ago time={time} />
              </span>
            </li>
          ))}
        </ul>
      </Card>
    </div>
  );
}

function Work({ title, holds, more, ends }: { title: string; holds: StandingHold[]; more: boolean; ends: string }) {
  return (
    <Card title={title} aside={more && <span class="muted">The first {holds.length}</span>}>
      {holds.length === 0 && <p class="padded muted">Nothing at present.</p>}
      <ul class="entries">
        {holds.map(({ hold_id, name, job, lines, created_at, ends_at, preemptible, has_notice }) => (
          <li key={hold_id}>
            <div>
              {[...new Set([job, name])].filter(Boolean).join(", ") || `Hold ${hold_id}`}{" "}
              {(has_notice || preemptible) && <Badge>{has_notice ? "Ending" : "Preemptible"}</Badge>}
              <p class="muted">
                {describe(lines)}
                {ends_at && (
                  <>
                    , {ends} <In time={ends_at} />
                  </>
                )}
              </p>
            </div>
            <span class="muted">
              <Ago time={created_at} />
            </span>
          </li>
        ))}
      </ul>
    </Card>
  );
}
