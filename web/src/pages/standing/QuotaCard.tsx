import type { ComponentChildren } from "preact";
import type { Amount, Constraint, QuotaStanding } from "../../api/types";
import { Figure } from "../../components/Figure";
import { Badge, Card, Facts } from "../../components/Layout";
import { Bar } from "../../components/Meter";
import { In } from "../../components/Time";
import { dayAndTime, withLocalTimes } from "../../lib/format";
import { money, unitText } from "../../lib/money";

interface Props {
  quota: QuotaStanding;
  /** A priced resource is also bound by the budget that pays, which has another unit. */
  unitOf: (resource: string) => string;
  children: ComponentChildren;
}

/** The node's sentences, with money as money and times in the reader's zone. */
const localized = (text: string) =>
  withLocalTimes(text, dayAndTime).replace(/(?<= )(\d+(?:\.\d+)?) cost_usd(?=[ ,]|\.?$|\. )/g, (_, value: string) =>
    money(value),
  );

/** The standing for one resource. The node computes every figure and the advice. */
export function QuotaCard({ quota, unitOf, children }: Props) {
  const { unit, blocked } = quota;
  const show = (value: Amount | undefined) => value && <Figure value={value} unit={unit} />;
  const binds = ({ description }: Constraint) => quota.binding.some((bound) => bound.description === description);
  return (
    <Card title={quota.resource} aside={blocked && <Badge tone="danger">Blocked</Badge>}>
      <div class="standing padded">
        <p class="headline">
          <Obtainable quota={quota} />
        </p>
        {quota.advice && <p class="sentence">{localized(quota.advice)}</p>}
        {children}
      </div>
      <ul class="clocks">
        {quota.constraints.map((bound, index) => (
          <Bound key={index} bound={bound} unit={unitOf(bound.resource)} binds={binds(bound)} />
        ))}
      </ul>
      <Facts
        facts={[
          ["Used or held", show(quota.used)],
          ["Guaranteed", show(quota.guaranteed)],
          [
            quota.hidden_limit || quota.unknown_cost ? "With borrowing, at most" : "With borrowing",
            show(quota.borrowable),
          ],
          ["Credit balance", show(quota.credit_balance)],
          ["Debt", Number(quota.debt) > 0 && show(quota.debt)],
        ]}
      />
    </Card>
  );
}

function Obtainable({ quota: { available, unit, blocked, hidden_limit, unknown_cost } }: { quota: QuotaStanding }) {
  if (blocked)
    return (
      <>
        <strong>Nothing</strong> available now
      </>
    );
  if (available === undefined)
    return hidden_limit ? (
      <>
        <strong>Some</strong> available now, under a limit above your scope
      </>
    ) : (
      <>
        <strong>No limit</strong> of its own
      </>
    );
  return (
    <>
      {(hidden_limit || unknown_cost) && "At most "}
      <strong>
        <Figure value={available} unit={unit} />
      </strong>{" "}
      {unitText(unit)} available now
    </>
  );
}

function Bound({ bound, unit, binds }: { bound: Constraint; unit: string; binds: boolean }) {
  const { description, limit, used = "0", remaining, resets_at, kind } = bound;
  const utilization = Number(limit) > 0 ? (Number(used) / Number(limit)) * 100 : 100;
  return (
    <li>
      <p>
        <span class="sentence">{localized(description)}</span>
        {binds && (
          <span>
            <Badge tone="warning">Binding</Badge>
          </span>
        )}
      </p>
      {limit !== undefined && (
        <>
          <Bar usage={{ used, held: "0", limit, unit, utilization }} label={description} />
          <p class="muted">
            <span>
              <Figure value={remaining} unit={unit} /> of <Figure value={limit} unit={unit} /> left
            </span>
            {resets_at && (
              <span>
                {kind === "rate" ? "full" : "resets"} <In time={resets_at} />
              </span>
            )}
          </p>
        </>
      )}
    </li>
  );
}
