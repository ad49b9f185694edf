import { Fragment } from "preact";
import type { QuotaName } from "../api/types";
import { href, quotaHref, scopeHref } from "../app/router";
import { lastSegment, lineage } from "../lib/paths";

/** `row` makes it the link that j and k stop at. */
export function QuotaLink({ quota: { scope, resource }, row }: { quota: QuotaName; row?: boolean }) {
  return (
    <a class="quota-link" href={quotaHref(scope, resource)} data-row={row}>
      {scope} <code>{resource}</code>
    </a>
  );
}

export const ScopeLink = ({ scope }: { scope: string }) => <a href={scopeHref(scope)}>{scope}</a>;

export const JobLink = ({ job }: { job: string }) => <a href={href("jobs", { name: job })}>{job}</a>;

export const HoldLink = ({ id }: { id: number }) => (
  <a class="nowrap" href={href("events", { hold_id: id })}>
    hold {id}
  </a>
);

export function Breadcrumbs({ scope }: { scope: string }) {
  return (
    <nav class="breadcrumbs" aria-label="Path">
      <a href={href("tree")}>Tree</a>
      {(scope ? lineage(scope) : []).map((path) => (
        <Fragment key={path}>
          <span aria-hidden="true">/</span>
          <a href={scopeHref(path)}>{lastSegment(path)}</a>
        </Fragment>
      ))}
    </nav>
  );
}
