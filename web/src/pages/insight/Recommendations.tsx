import { applyPlan } from "../../api/commands";
import type { Plan, Recommendation } from "../../api/types";
import { mayChangeQuotas } from "../../auth/rights";
import { ChangeDialog } from "../../changes/ChangeDialog";
import { quotaEffects } from "../../changes/Effects";
import { DialogButton } from "../../components/Dialog";
import { Badge, Card } from "../../components/Layout";
import { HoldLink, QuotaLink } from "../../components/Links";
import { Excerpt } from "../../components/States";
import { words } from "../../lib/format";
import { exactFigure, money, unitOf } from "../../lib/money";
import { describePolicy } from "../../lib/policy";

export function Recommendations({ recommendations }: { recommendations: Recommendation[] }) {
  return (
    <Card title="Recommendations">
      <Excerpt items={recommendations} empty="There is nothing to recommend.">
        {(items) =>
          items.map((advice) => <Advice key={`${advice.kind}:${advice.scope}:${advice.resource}`} advice={advice} />)
        }
      </Excerpt>
    </Card>
  );
}

function Advice({ advice }: { advice: Recommendation }) {
  const { kind, summary, evidence, plan, hold_ids } = advice;
  // A raise has no plan if a pool's capacity or a limit above must grow first.
  const label = kind === "raise_limit" && !plan ? "Needs more capacity" : words(kind ?? "");
  return (
    <article class="advice">
      <header class="actions">
        {kind && <Badge tone={kind === "raise_limit" ? "warning" : "info"}>{label}</Badge>}
        <QuotaLink quota={advice} row />
        <span class="muted">{describeSaving(advice)}</span>
        {plan && mayChangeQuotas(advice.scope) && (
          <DialogButton dialog={<PlanDialog summary={summary} plan={plan} />}>Apply plan</DialogButton>
        )}
      </header>
      <strong class="sentence">{summary}</strong>
      <ul>
        {evidence.map((fact) => (
          <li key={fact}>{fact}</li>
        ))}
      </ul>
      {hold_ids.length > 0 && (
        <p class="actions">
          {hold_ids.map((id) => (
            <HoldLink key={id} id={id} />
          ))}
        </p>
      )}
      {plan && <p class="muted">Plan: {describePlan(plan)}</p>}
    </article>
  );
}

function describeSaving({ resource, saving, monthly_saving }: Recommendation): string {
  const signed = (value: string | undefined, gain: string, loss: string, show: (value: string) => string) =>
    value && Number(value) !== 0 ? [`${value.startsWith("-") ? loss : gain} ${show(value.replace("-", ""))}`] : [];
  return [
    ...signed(saving, "frees", "needs another", (value) => exactFigure(value, unitOf(resource))),
    ...signed(monthly_saving, "saves up to", "costs up to", (value) => `${money(value)} a month`),
  ].join(", ");
}

const describePlan = ({ scopes }: Plan) =>
  scopes
    .flatMap(({ template, quotas }) => [
      template && `template ${template}`,
      ...quotas.map(({ resource, policy }) => `${resource} with ${describePolicy(unitOf(resource), policy)}`),
    ])
    .filter(Boolean)
    .join("; ");

function PlanDialog({ summary, plan }: { summary: string; plan: Plan }) {
  return (
    <ChangeDialog
      title="Apply plan"
      confirm="Apply"
      done="The plan was applied."
      change={applyPlan(plan)}
      effect={quotaEffects}
    >
      <p class="sentence">{summary}</p>
    </ChangeDialog>
  );
}
