import { type Params, queryString, quotaId } from "../lib/encoding";
import { Store } from "../lib/store";

/** "#/page/argument?params". Everything that decides what a page shows is in it. */
export interface Route {
  page: string;
  argument: string;
  params: URLSearchParams;
}

function parse(): Route {
  const [, page = "", argument = "", query = ""] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { page, argument, params: new URLSearchParams(query) };
}

export const route = new Store(parse());
addEventListener("hashchange", () => route.set(parse()));

export const param = (name: string) => route.value.params.get(name) ?? "";

export const href = (path: string, params: Params = {}) => `#/${path}${queryString(params)}`;
export const quotaHref = (scope: string, resource: string) => href(`quota/${quotaId(scope, resource)}`);
export const scopeHref = (scope: string) => href("tree", { scope });

/** Changes filters of the present page, without an entry in the browser's history. */
export function setParams(changes: Params): void {
  const { page, argument, params } = route.value;
  const kept = Object.fromEntries([...params.keys()].map((name) => [name, params.getAll(name)]));
  replaceUrl(href(argument ? `${page}/${argument}` : page, { ...kept, ...changes }));
}

export function replaceUrl(url: string): void {
  history.replaceState(null, "", url);
  route.set(parse());
}
