import { assignment, quotas } from "../../api/reads";
import type { Scope } from "../../api/types";
import { href } from "../../app/router";
import { may, mayChangeQuotas } from "../../auth/rights";
import { NewQuotaDialog } from "../../changes/policy/PolicyDialogs";
import { DeleteScopeDialog, LabelsDialog, MoveScopeDialog, NewScopeDialog } from "../../changes/ScopeDialogs";
import { TemplateDialog } from "../../changes/TemplateDialog";
import { DialogButton } from "../../components/Dialog";
import { Badge, Card, PageHeader } from "../../components/Layout";
import { Breadcrumbs } from "../../components/Links";
import { QuotaTable } from "../../components/QuotaTable";
import { Empty, Loaded } from "../../components/States";
import { summarize } from "../../hooks/useLive";
import { useQuery } from "../../hooks/useQuery";
import { lastSegment, parentOf } from "../../lib/paths";

/** The template that a rule keeps the scope on, and any other that was copied to it. */
function Tier({ scope: { path, template: copied } }: { scope: Scope }) {
  const { data, error } = useQuery(path, (signal) => assignment(path, signal));
  if (!data && !error) return null;
  const tier = data?.template;
  const byHand = data?.quotas.filter(({ wanted, source }) => wanted && source === "manual") ?? [];
  return (
    <>
      {tier && (
        <Badge tone={byHand.length > 0 ? "warning" : "ok"}>
          follows tier {tier}
          {byHand.length > 0 && `, except ${byHand.map(({ resource }) => resource).join(", ")}`}
        </Badge>
      )}
      {copied && copied.name !== tier && <Badge>copy of template {copied.name}</Badge>}
    </>
  );
}

export function ScopeHeader({ path, scope }: { path: string; scope?: Scope }) {
  const mayMove = may("scopes", parentOf(path));
  const badges = scope && (
    <>
      <Badge tone="info">{scope.kind}</Badge>
      <Tier scope={scope} />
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
          {may("check", path) && (
            <a class="button" href={href("allowance", { scope: path })}>
              Quota status
            </a>
          )}
          <a class="button" href={href("rules", { explain: path })}>
            Explain rules
          </a>
          {may("events", path) && (
            <a class="button" href={href("events", { scope: path })}>
              Events
            </a>
          )}
          {(mayMove || (may("scopes", path) && may("own_limit", path))) && (
            <DialogButton large dialog={<LabelsDialog scope={scope} />}>
              Labels
            </DialogButton>
          )}
          {mayMove && (
            <>
              <DialogButton large dialog={<MoveScopeDialog path={path} />}>
                Move
              </DialogButton>
              <DialogButton large dialog={<DeleteScopeDialog scope={scope} />}>
                Delete
              </DialogButton>
            </>
          )}
          {may("scopes", path) && (
            <DialogButton primary dialog={<NewScopeDialog parent={path} />}>
              New scope
            </DialogButton>
          )}
        </>
      )}
    </PageHeader>
  );
}

export function OwnQuotas({ path, template }: { path: string; template?: string }) {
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
    <Card
      title="Quotas"
      aside={
        mayChangeQuotas(path) && (
          <>
            <DialogButton dialog={<TemplateDialog scope={path} template={template} />}>Apply template</DialogButton>
            <DialogButton dialog={<NewQuotaDialog scope={path} />}>New quota</DialogButton>
          </>
        )
      }
    >
      <Loaded query={query}>
        {(own) =>
          own.length > 0 ? <QuotaTable quotas={own} /> : <Empty>No quotas of its own: those above it decide.</Empty>
        }
      </Loaded>
    </Card>
  );
}
