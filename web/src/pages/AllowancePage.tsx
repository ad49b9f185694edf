import type { ComponentChildren } from "preact";
import { consumerView } from "../api/reads";
import { filteredScope, ScopeFilter } from "../components/Fields";
import { Figure } from "../components/Figure";
import { Card, PageHeader, Table } from "../components/Layout";
import { Empty, Loaded } from "../components/States";
import { useQuery } from "../hooks/useQuery";
import { unitText } from "../lib/money";

/** The consumer view: all that is shown of a scope without the permission view. */
export function AllowancePage() {
  const scope = filteredScope("check");
  return (
    <>
      <PageHeader title="Allowance" subtitle="What a scope may take, what it takes, and what is left." />
      <div class="fields filters">
        <ScopeFilter permission="check" label="Scope" everywhere="acme/ml" />
      </div>
      {scope ? <Allowance scope={scope} /> : <Empty>Enter the path of a scope.</Empty>}
    </>
  );
}

function Allowance({ scope }: { scope: string }) {
  const query = useQuery(scope, (signal) => consumerView(scope, signal));
  return (
    <Card title={scope}>
      <Loaded query={query}>
        {({ quotas }) =>
          quotas.length === 0 ? (
            <Empty>No quota applies here.</Empty>
          ) : (
            <Table columns={["Resource", ">Taken", ">Available", ">Limit"]}>
              {quotas.map(({ resource, unit, used, available, limit, hidden_limit }) => (
                <tr key={resource}>
                  <th scope="row">
                    <code>{resource}</code>
                  </th>
                  <td class="number">
                    <Figure value={used} unit={unit} />
                  </td>
                  <td class="number">{bound(available, unit, hidden_limit)}</td>
                  <td class="number">
                    {bound(limit, unit, hidden_limit)} <span class="muted">{limit && unitText(unit)}</span>
                  </td>
                </tr>
              ))}
            </Table>
          )
        }
      </Loaded>
    </Card>
  );
}

/** A limit above the caller's subtree may leave less than what is shown. */
function bound(shown: string | undefined, unit: string, hasHiddenLimit: boolean): ComponentChildren {
  if (shown === undefined) return hasHiddenLimit ? "hidden" : "unlimited";
  return (
    <>
      {hasHiddenLimit && "at most "}
      <Figure value={shown} unit={unit} />
    </>
  );
}
