import { may, principal } from "../auth/rights";
import { Card } from "./Layout";
import { Empty } from "./States";

export function FirstSteps() {
  if (!may("scopes", "") || !may("quotas", "")) return <Empty>The ledger is empty.</Empty>;
  const command = [
    `curl ${location.origin}/api/v1/quotas \\`,
    ...(principal() ? ['  -H "Authorization: Bearer $QUORATE_TOKEN" \\'] : []),
    "  -H 'Content-Type: application/json' \\",
    `  -d '{"scope": "acme", "resource": "vcpus", "limit": "64"}'`,
  ];
  return (
    <Card title="The ledger is empty">
      <div class="padded">
        <p>Create a first quota, and it appears here:</p>
        <pre>{command.join("\n")}</pre>
        <p class="muted">
          To look around with simulated data, start a node with <code>quorate dev --demo</code>.
        </p>
      </div>
    </Card>
  );
}
