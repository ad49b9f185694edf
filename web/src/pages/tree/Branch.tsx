import { Fragment } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { type At, tree } from "../../api/reads";
import type { QuotaSummary, Scope, TreeEntry } from "../../api/types";
import { href, scopeHref } from "../../app/router";
import { Icon } from "../../components/Icon";
import { Bar, NoCeiling, StatusBadge } from "../../components/Meter";
import { type Growing, Loaded, More } from "../../components/States";
import { useList } from "../../hooks/useList";
import { useLiveUsage } from "../../hooks/useLive";
import { count, percent, sum } from "../../lib/format";
import { exactFigure, figure } from "../../lib/money";
import { lastSegment } from "../../lib/paths";
import { commonResources } from "./columns";

/** What all rows of a tree share. */
export interface View {
  /** The resources that have a column. */
  columns: string[];
  /** Search results show whole paths and do not open. */
  flat: boolean;
  /** The scope whose children the first level is; "" for the roots, or the person's subtrees. */
  top: string;
  isOpen: (path: string) => boolean;
  setOpen: (path: string, open: boolean) => void;
  /** Tells which resources the open level below a scope has quotas on. */
  showsResources: (path: string, resources: string[]) => void;
}

export type Level = Growing<{ items: At<TreeEntry>[]; more: boolean }>;

/** Only the open levels are read, a page at a time, so the size of the tree does not matter. */
export const useLevel = (scope: string, search = ""): Level =>
  useList([scope, search], tree(scope, search), 50, { everyMs: 10_000, on: ["quota_changed"] });

const indent = (depth: number) => ({ "--indent": `${10 + depth * 20}px` });

export function Rows({ level, depth, total, view }: { level: Level; depth: number; total?: number; view: View }) {
  const items = level.data?.items ?? [];
  return (
    <>
      {items.map(
        ({ scope, ...entry }) =>
          scope && (
            <Fragment key={scope.path}>
              <Row scope={scope} entry={entry} depth={depth} view={view} />
              {!view.flat && scope.children > 0 && view.isOpen(scope.path) && (
                <Children of={scope} depth={depth + 1} view={view} />
              )}
            </Fragment>
          ),
      )}
      {((level.data?.more ?? true) || level.error) && (
        <tr style={indent(depth)}>
          <td colSpan={view.columns.length + 2}>
            <Loaded query={level}>
              {() => <More query={level}>{total !== undefined && `${count(items.length)} of ${count(total)}`}</More>}
            </Loaded>
          </td>
        </tr>
      )}
    </>
  );
}

function Children({ of, depth, view }: { of: Scope; depth: number; view: View }) {
  const level = useLevel(of.path);
  const resources = commonResources(level.data?.items ?? []);
  useLayoutEffect(() => {
    view.showsResources(of.path, resources);
    return () => view.showsResources(of.path, []);
  }, [resources.join(" ")]);
  return <Rows level={level} depth={depth} total={of.children} view={view} />;
}

function Row({ scope, entry, depth, view }: { scope: Scope; entry: At<TreeEntry>; depth: number; view: View }) {
  const opens = !view.flat && scope.children > 0;
  const open = view.isOpen(scope.path);
  const others = entry.quotas.filter(({ resource }) => !view.columns.includes(resource)).length + entry.quotas_omitted;
  const onKeyDown = ({ key }: KeyboardEvent) => {
    if (opens && (key === "ArrowRight" || key === "ArrowLeft")) view.setOpen(scope.path, key === "ArrowRight");
  };
  return (
    <tr style={indent(depth)}>
      <th scope="row">
        <div class="node">
          {opens ? (
            <button
              type="button"
              class="plain"
              aria-expanded={open}
              aria-label={`Children of ${scope.path}`}
              onClick={() => view.setOpen(scope.path, !open)}
            >
              <Icon name="chevron" />
            </button>
          ) : (
            <span class="leaf" />
          )}
          <a href={scopeHref(scope.path)} data-row onKeyDown={onKeyDown}>
            {view.flat || (depth === 0 && !view.top) ? scope.path : lastSegment(scope.path)}
          </a>
          <small class="muted">
            {scope.kind}
            {scope.children > 0 && ` · ${count(scope.children)}`}
          </small>
        </div>
      </th>
      {view.columns.map((resource) => {
        const quota = entry.quotas.find((candidate) => candidate.resource === resource);
        return (
          <td key={resource} data-resource={resource}>
            {quota ? <Cell read={{ ...quota, revision: entry.revision }} /> : <span class="faint">–</span>}
          </td>
        );
      })}
      <td class="number">
        {others > 0 && (
          <a class="muted" href={scopeHref(scope.path)}>
            {others} more
          </a>
        )}
      </td>
    </tr>
  );
}

function Cell({ read }: { read: At<QuotaSummary> }) {
  const quota = useLiveUsage(read);
  return (
    <a
      class="cell"
      href={href(`quota/${quota.id}`)}
      title={`${exactFigure(quota.used, quota.unit)} used, ${exactFigure(quota.held, quota.unit)} held`}
    >
      <span>
        <span>
          {quota.limit === undefined
            ? `${figure(sum(quota.used, quota.held), quota.unit)} used or held`
            : percent(quota.utilization)}
        </span>
        {quota.limit === undefined ? (
          <NoCeiling usage={quota} />
        ) : (
          <span class="muted">of {figure(quota.limit, quota.unit)}</span>
        )}
      </span>
      {quota.limit !== undefined && <Bar usage={quota} label={`${quota.scope} ${quota.resource}`} />}
      <StatusBadge quota={quota} />
    </a>
  );
}
