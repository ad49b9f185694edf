import type { AssignmentRule } from "../../api/types";
import { rules } from "../../api/reads";
import { param } from "../../app/router";
import { home, may, maySomewhere } from "../../auth/rights";
import { DeleteRuleDialog, RuleDialog } from "../../changes/RuleDialogs";
import { DialogButton } from "../../components/Dialog";
import { Filter, filteredScope, ScopeFilter } from "../../components/Fields";
import { Badge, Card, PageHeader, Table } from "../../components/Layout";
import { ScopeLink } from "../../components/Links";
import { List } from "../../components/States";
import { useList } from "../../hooks/useList";
import { describeMatch } from "../../lib/automation";
import { Assignment } from "./Assignment";

export function RulesPage() {
  const scope = filteredScope("view");
  const explained = param("explain").trim();
  const list = useList(scope, rules(scope), 50);
  return (
    <>
      <PageHeader
        title="Rules"
        subtitle="A rule assigns a template to the scopes that match it. Within a tier, a limit that was set by hand wins."
      >
        {maySomewhere("quotas") && (
          <DialogButton primary dialog={<RuleDialog scope={may("quotas", scope) ? scope : home("quotas", scope)} />}>
            New rule
          </DialogButton>
        )}
      </PageHeader>
      <div class="fields filters">
        <ScopeFilter permission="view" />
        <Filter
          isScope
          name="explain"
          label="Explain scope"
          placeholder="A path, to see which rule wins there"
          type="search"
        />
      </div>
      {explained && <Assignment scope={explained} />}
      <Card title="Definitions">
        <List query={list} empty="No rule is defined here.">
          {(items) => (
            <Table class="stacked" columns={["Name", "Below scope", "Matches", "Template", ">Priority", ""]}>
              {items.map(
                ({ rule, scanning }) =>
                  rule && (
                    <tr key={`${rule.scope}:${rule.name}`}>
                      <th scope="row">
                        {rule.name} {scanning && <Badge tone="info">Applying</Badge>}
                      </th>
                      <td>
                        <ScopeLink scope={rule.scope} />
                      </td>
                      <td class="wide">{describeMatch(rule)}</td>
                      <td>{rule.template}</td>
                      <td class="number">{rule.priority}</td>
                      <td>{may("quotas", rule.scope) && <Actions rule={rule} />}</td>
                    </tr>
                  ),
              )}
            </Table>
          )}
        </List>
      </Card>
    </>
  );
}

function Actions({ rule }: { rule: AssignmentRule }) {
  return (
    <div class="actions">
      {(rule.auto_create === 0 || may("scopes", rule.scope)) && (
        <DialogButton dialog={<RuleDialog scope={rule.scope} rule={rule} />}>Edit</DialogButton>
      )}
      <DialogButton dialog={<DeleteRuleDialog rule={rule} />}>Delete</DialogButton>
    </div>
  );
}
