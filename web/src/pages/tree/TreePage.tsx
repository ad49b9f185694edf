import { useState } from "preact/hooks";
import { scope as readScope } from "../../api/reads";
import { param, route, scopeHref, setParams } from "../../app/router";
import { home, maySomewhere } from "../../auth/rights";
import { NewScopeDialog } from "../../changes/ScopeDialogs";
import { DialogButton } from "../../components/Dialog";
import { Filter, ResourceFilter } from "../../components/Fields";
import { FirstSteps } from "../../components/FirstSteps";
import { Card, PageHeader } from "../../components/Layout";
import { Empty, Loaded, Outdated } from "../../components/States";
import { Whereabouts } from "../../events/Whereabouts";
import { useFollow } from "../../hooks/useLive";
import { useQuery } from "../../hooks/useQuery";
import { Rows, useLevel, type View } from "./Branch";
import { columnsOf, commonResources } from "./columns";
import { OwnQuotas, ScopeHeader } from "./ScopeDetails";

const MAX_OPEN_ROOTS = 5;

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
      <Whereabouts error={scope.error} hrefAt={scopeHref} />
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

function Tree({ top, total }: { top: string; total?: number }) {
  const search = param("q").trim();
  const level = useLevel(top, search);
  const entries = level.data?.items ?? [];
  const [below, setBelow] = useState<Record<string, string[]>>({});
  const levels = Object.entries(below)
    .sort(([a], [b]) => a.localeCompare(b))
    .map(([, resources]) => resources);
  // A few roots, or an only child, start open.
  const startsOpen = (path: string) =>
    entries.length <= (top ? 1 : MAX_OPEN_ROOTS) && entries.some(({ scope }) => scope?.path === path);
  const listOf = (path: string) => (startsOpen(path) ? "closed" : "open");
  const { params } = route.value;
  const view: View = {
    columns: param("resource") ? [param("resource")] : columnsOf([commonResources(entries), ...levels]),
    flat: search !== "",
    top,
    isOpen: (path) => params.getAll(listOf(path)).includes(path) !== startsOpen(path),
    setOpen: (path, open) => {
      const others = params.getAll(listOf(path)).filter((other) => other !== path);
      setParams({ [listOf(path)]: open === startsOpen(path) ? others : [...others, path] });
    },
    showsResources: (path, resources) => setBelow((old) => ({ ...old, [path]: resources })),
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
