import { tree } from "../api/reads";
import { href, route } from "../app/router";
import { useList } from "../hooks/useList";
import { filteredScope } from "./Fields";

const MAX_ROOTS = 8;

/** For a page that shows one subtree at a time: by default the first root. */
export function useRoots() {
  const query = useList("roots", tree(""), MAX_ROOTS, { everyMs: 30_000 });
  const paths = query.data?.items.flatMap(({ scope }) => scope?.path ?? []) ?? [];
  const first = paths[0] ?? "";
  const scope = filteredScope("view") || first;
  const links =
    paths.length > 1 &&
    paths.map((path) => (
      <a key={path} class="button" href={sameViewOf(path)} aria-current={path === scope || undefined}>
        {path}
      </a>
    ));
  return { query, first, scope, links };
}

export const sameViewOf = (scope: string) =>
  href(route.value.page, { ...Object.fromEntries(route.value.params), scope });
