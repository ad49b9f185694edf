import { may } from "../auth/rights";
import { NewResourceDialog, NewScopeDialog } from "../changes/ScopeDialogs";
import { DialogButton } from "./Dialog";
import { Card } from "./Layout";
import { Empty } from "./States";

export function FirstSteps() {
  if (!may("scopes", "") || !may("quotas", "")) return <Empty>The ledger is empty.</Empty>;
  return (
    <Card title="The ledger is empty">
      <div class="padded stack">
        <p>
          A <strong>scope</strong> is a node of a tree, such as a company, a team or a user. A <strong>quota</strong>{" "}
          limits a <strong>resource</strong> at a scope and below it. Start with the root of a tree, and give it quotas.
        </p>
        <div class="actions">
          <DialogButton primary dialog={<NewScopeDialog parent="" />}>
            Create the first scope
          </DialogButton>
          {may("resources", "") && (
            <DialogButton large dialog={<NewResourceDialog />}>
              New resource
            </DialogButton>
          )}
        </div>
        <p class="muted">
          To look around with simulated data, start a node with <code>quorate dev --demo</code>.
        </p>
      </div>
    </Card>
  );
}
