import type { QuotaAssignment, RuleCandidate } from "../../api/types";
import { assignment } from "../../api/reads";
import { mayChangeQuotas } from "../../auth/rights";
import { TemplateDialog } from "../../changes/TemplateDialog";
import { DialogButton } from "../../components/Dialog";
import { Badge, Card, Table } from "../../components/Layout";
import { ScopeLink } from "../../components/Links";
import { Excerpt, Loaded } from "../../components/States";
import { useQuery } from "../../hooks/useQuery";
import { describeExceptions, SOURCES } from "../../lib/automation";
import { words } from "../../lib/format";
import { unitOf } from "../../lib/money";
import { describePolicy } from "../../lib/policy";

/** The rule that governs a scope, and the drift from its template. */
export function Assignment({ scope }: { scope: string }) {
  const query = useQuery(scope, (signal) => assignment(scope, signal));
  return (
    <Loaded query={query}>
      {({ template, candidates, quotas, pending }) => (
        <>
          <Card title="Explanation">
            <p class="padded">
              <ScopeLink scope={scope} /> {template ? `gets the template ${template}.` : "is matched by no rule."}
              {template && !candidates.some(({ wins }) => wins) && " The rule is above your subtree."}
              {pending && " The rule has not reached it yet."}
            </p>
            {candidates.length > 0 && (
              <Excerpt items={candidates} empty="">
                {(items) => <Candidates candidates={items} />}
              </Excerpt>
            )}
          </Card>
          {template && quotas.length > 0 && (
            <Card
              title="Drift"
              aside={
                mayChangeQuotas(scope) &&
                quotas.some(({ source, wanted }) => wanted && source === "manual") && (
                  <DialogButton dialog={<TemplateDialog scope={scope} template={template} />}>
                    Apply template
                  </DialogButton>
                )
              }
            >
              <Drift quotas={quotas} />
            </Card>
          )}
        </>
      )}
    </Loaded>
  );
}

function Candidates({ candidates }: { candidates: RuleCandidate[] }) {
  return (
    <Table columns={["Rule", "Template", "Result", "Why"]}>
      {candidates.map(({ rule, wins, matches, reason }, index) => (
        <tr key={index}>
          <th scope="row">
            {rule?.name} <span class="muted">at {rule?.scope}</span>
          </th>
          <td>{rule?.template}</td>
          <td>{wins ? <Badge tone="ok">Wins</Badge> : <Badge>{matches ? "Loses" : "No match"}</Badge>}</td>
          <td class="wide">{reason}</td>
        </tr>
      ))}
    </Table>
  );
}

function Drift({ quotas }: { quotas: QuotaAssignment[] }) {
  return (
    <Table columns={["Resource", "Source", "Template → actual"]}>
      {quotas.map(({ resource, source = "rule", wanted, actual, exceptions }) => (
        <tr key={resource}>
          <th scope="row">
            <code>{resource}</code>
          </th>
          <td>
            <Badge tone={SOURCES[source].tone}>{words(SOURCES[source].label)}</Badge>
          </td>
          <td class="wide">
            {wanted && actual
              ? describePolicy(unitOf(resource), actual, wanted)
              : `${describePolicy(unitOf(resource), wanted)} → ${describePolicy(unitOf(resource), actual)}`}
            {wanted && <div class="muted">{SOURCES[source].why}</div>}
            <div class="muted">{describeExceptions(exceptions)}</div>
          </td>
        </tr>
      ))}
    </Table>
  );
}
