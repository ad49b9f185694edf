import { drift, templates } from "../api/reads";
import type { Drift, Template } from "../api/types";
import { may, mayChangeQuotas, maySomewhere } from "../auth/rights";
import { EditTemplateDialog } from "../changes/policy/EditTemplateDialog";
import { TemplateDialog } from "../changes/TemplateDialog";
import { DialogButton } from "../components/Dialog";
import { filteredScope, SubtreePicker } from "../components/Fields";
import { Card, PageHeader, Table } from "../components/Layout";
import { ScopeLink } from "../components/Links";
import { List } from "../components/States";
import { useList } from "../hooks/useList";
import { describeExceptions } from "../lib/automation";
import { unitOf } from "../lib/money";
import { describePolicy } from "../lib/policy";

export function TemplatesPage() {
  const all = useList("templates", templates, 30, { everyMs: 15_000 });
  const scope = filteredScope("view");
  const drifts = useList(scope, drift(scope), 20, { everyMs: 15_000 });
  return (
    <>
      <PageHeader title="Templates" subtitle="Named sets of quotas. Applying one sets them all at a scope, or none.">
        <SubtreePicker permission="view" />
        {may("resources", "") && (
          <DialogButton primary dialog={<EditTemplateDialog />}>
            New template
          </DialogButton>
        )}
      </PageHeader>
      <List query={all} empty="There are no templates.">
        {(items) => (
          <div class="tiles">
            {items.map((template) => (
              <Tile key={template.name} template={template} />
            ))}
          </div>
        )}
      </List>
      <Card title="Drift">
        <List query={drifts} empty="No scope has drifted from its template.">
          {(items) => <Drifts drifts={items} />}
        </List>
      </Card>
    </>
  );
}

function Tile({ template }: { template: Template }) {
  const apply = <DialogButton dialog={<TemplateDialog template={template.name} />}>Apply…</DialogButton>;
  return (
    <Card
      title={template.name}
      aside={
        <>
          <span class="muted">Version {template.version}</span>
          {may("resources", "") && (
            <DialogButton dialog={<EditTemplateDialog template={template} />}>Edit</DialogButton>
          )}
          {maySomewhere("quotas") && apply}
        </>
      }
    >
      {template.description && <p class="description muted">{template.description}</p>}
      <Table columns={["Resource", "Policy"]}>
        {template.quotas.map(({ resource, policy }) => (
          <tr key={resource}>
            <th scope="row">
              <code>{resource}</code>
            </th>
            <td class="wide">{describePolicy(unitOf(resource), policy)}</td>
          </tr>
        ))}
      </Table>
    </Card>
  );
}

function Drifts({ drifts }: { drifts: Drift[] }) {
  return (
    <Table columns={["Scope", "Template", "How it differs from the template", ""]}>
      {drifts.map(({ scope, template, applied_version, current_version, quotas }) => (
        <tr key={scope}>
          <td class="name">
            <ScopeLink scope={scope} />
          </td>
          <td class="name">{template}</td>
          <td class="wide">
            {applied_version !== current_version && (
              <div>
                Has version {applied_version} of {current_version}
              </div>
            )}
            {quotas.map((quota) => (
              <div key={quota.resource}>
                <code>{quota.resource}</code> {describePolicy(unitOf(quota.resource), quota.actual, quota.template)}
                <div class="muted">{describeExceptions(quota.exceptions)}</div>
              </div>
            ))}
          </td>
          <td class="number">
            {mayChangeQuotas(scope) && (
              <DialogButton dialog={<TemplateDialog scope={scope} template={template} />}>Apply again…</DialogButton>
            )}
          </td>
        </tr>
      ))}
    </Table>
  );
}
