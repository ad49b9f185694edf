import { scope as readScope, tree } from "../../api/reads";
import type { TreeEntry } from "../../api/types";
import { param, route, setParams } from "../../app/router";
import { home, maySomewhere } from "../../auth/rights";
import { NewScopeDialog } from "../../changes/ScopeDialogs";
import { DialogButton } from "../../components/Dialog";
import { Filter, ResourceFilter } from "../../components/Fields";
import { FirstSteps } from "../../components/FirstSteps";
import { Card, PageHeader } from "../../components/Layout";
import { Empty, Loaded, Outdated } from "../../components/States";
import { useFollow } from "../../hooks/useLive";
import { useQuery } from "../../hooks/useQuery";
import { Rows, useLevel, type View } from "./Branch";
import { OwnQuotas, ScopeHeader } from "./ScopeDetails";

const MAX_COLUMNS = 4;

export function TreePage() {
  const path = param("scope");
  const scope = useQuery(path, async (signal) => (path ? readScope(path, signal) : null));
  useFollow(scope.data === undefined ? undefined : path);
  if (!path) {
    return (
      <>
        <PageHeader title="Tree">
          {maySomewhere("scopes") && (
            <DialogButton primary dialog={<NewScopeDialog parent={home("scopes")} />}>
              New scope
            </DialogButton>
          )}
        </PageHeader>
        <Tree top="" />
      </>
    );
  }
  return (
    <>
      <Outdated.Provider value={scope.outdated ?? false}>
        <ScopeHeader path={path} scope={scope.data ?? undefined} />
      </Outdated.Provider>
      <Loaded query={scope}>
        {(found) => (
          <>
            <OwnQuotas path={path} template={found?.template?.name} />
            {found && found.children > 0 && <Tree top={path} total={found.children} />}
          </>
        )}
      </Loaded>
    </>
  );
}

/** The resources on which most of these scopes have a quota. */
function commonResources(entries: TreeEntry[]): string[] {
  const counts = new Map<string, number>();
  for (const { resource } of entries.flatMap(({ quotas }) => quotas))
    counts.set(resource, (counts.get(resource) ?? 0) + 1);
  return [...counts]
    .sort((a, b) => b[1] - a[1])
    .slice(0, MAX_COLUMNS)
    .map(([resource]) => resource);
}

function Tree({ top, total }: { top: string; total?: number }) {
  const search = param("q").trim();
  const level = useLevel(top, search);
  const entries = level.data?.items ?? [];
  // An only child starts open. It may have no quotas itself, so its children have a say in the columns.
  const only = !search && entries.length === 1 ? entries[0]?.scope?.path : undefined;
  const below = useQuery(only ?? "", async (signal) => (only ? (await tree(only)("", 50, signal)).items : []), {
    everyMs: 60_000,
  });
  const { params } = route.value;
  const view: View = {
    columns: param("resource") ? [param("resource")] : commonResources([...entries, ...(below.data ?? [])]),
    flat: search !== "",
    top,
    isOpen: (path) => (path === only ? param("closed") !== path : params.getAll("open").includes(path)),
    setOpen: (path, open) => {
      const others = params.getAll("open").filter((other) => other !== path);
      setParams(path === only ? { closed: open ? "" : path } : { open: open ? [...others, path] : others });
    },
  };
  const none = entries.length === 0 && level.data?.more === false;
  if (none && !top && !search) return <FirstSteps />;
  return (
    <>
      <div class="fields filters">
        <Filter name="q" label="Search scopes" placeholder="Any part of a path" type="search" />
        <ResourceFilter />
      </div>
      <Card title={search ? "Matching scopes" : "Scopes"}>
        {none ? (
          <Empty>No scope matches “{search}”.</Empty>
        ) : (
          <div class="scroll">
            <table class="tree">
              <thead>
                <tr>
                  <th scope="col">Scope</th>
                  {view.columns.map((resource) => (
                    <th key={resource} scope="col">
                      <code>{resource}</code>
                    </th>
                  ))}
                  <td />
                </tr>
              </thead>
              <tbody>
                <Rows level={level} depth={0} total={search ? undefined : total} view={view} />
              </tbody>
            </table>
          </div>
        )}
      </Card>
    </>
  );
}
