import { quotas } from "../../api/reads";
import type { Scope } from "../../api/types";
import { href } from "../../app/router";
import { may, mayChangeQuotas } from "../../auth/rights";
import { TemplateDialog } from "../../changes/TemplateDialog";
import { openDialog } from "../../components/Dialog";
import { Badge, Card, PageHeader } from "../../components/Layout";
import { Breadcrumbs } from "../../components/Links";
import { QuotaTable } from "../../components/QuotaTable";
import { Empty, Loaded } from "../../components/States";
import { summarize } from "../../hooks/useLive";
import { useQuery } from "../../hooks/useQuery";
import { lastSegment, parentOf } from "../../lib/paths";

export function ScopeHeader({ path, scope }: { path: string; scope?: Scope }) {
  const badges = scope && (
    <>
      <Badge tone="info">{scope.kind}</Badge>
      {scope.template && <Badge>template {scope.template.name}</Badge>}
      {Object.entries(scope.labels).map(([key, value]) => (
        <Badge key={key}>
          {key}={value}
        </Badge>
      ))}
    </>
  );
  return (
    <PageHeader
      title={lastSegment(path)}
      tabTitle={path}
      above={<Breadcrumbs scope={parentOf(path)} />}
      badges={badges}
    >
      {scope && (
        <>
          <a class="button" href={href("", { scope: path })}>
            Overview
          </a>
          <a class="button" href={href("rules", { explain: path })}>
            Explain rules
          </a>
          {may("events", path) && (
            <a class="button" href={href("events", { scope: path })}>
              Events
            </a>
          )}
          {mayChangeQuotas(path) && (
            <button
              type="button"
              class="primary"
              onClick={() => openDialog(<TemplateDialog scope={path} template={scope.template?.name} />)}
            >
              Apply template
            </button>
          )}
        </>
      )}
    </PageHeader>
  );
}

export function OwnQuotas({ path }: { path: string }) {
  // In path order a scope's own quotas come before those below it.
  const load = async (signal: AbortSignal) => {
    const own = [];
    let token = "";
    do {
      const { items, next } = await quotas({ scope: path })(token, 50, signal);
      own.push(...items.filter(({ scope }) => scope === path));
      token = items.at(-1)?.scope === path ? next : "";
    } while (token);
    return own.map(summarize);
  };
  const query = useQuery(path, load, { on: ["quota_changed"] });
  return (
    <Card title="Quotas">
      <Loaded query={query}>
        {(own) =>
          own.length > 0 ? <QuotaTable quotas={own} /> : <Empty>No quotas of its own: those above it decide.</Empty>
        }
      </Loaded>
    </Card>
  );
}
