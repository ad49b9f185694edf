import { type ComponentChildren, Fragment } from "preact";
import type { QuotaName } from "../api/types";
import { href, quotaHref, scopeHref } from "../app/router";
import { may, maySomewhere } from "../auth/rights";
import { lastSegment, lineage } from "../lib/paths";

interface LinkProps {
  /** Whether the person may see what it leads to. */
  if: boolean;
  href: string;
  class?: string;
  row?: boolean;
  children: ComponentChildren;
}

/** A link, or only its text. */
export function Link({ if: allowed, row, children, ...link }: LinkProps) {
  return allowed ? (
    <a {...link} data-row={row}>
      {children}
    </a>
  ) : (
    <span class={link.class}>{children}</span>
  );
}

const LONGEST_UNBROKEN = 24;

/** Wraps after its slashes, and not at the hyphens of a short name. */
export const Path = ({ path }: { path: string }) => (
  <>
    {path.split(/(?<=\/)/).map((part, index) => (
      <Fragment key={index}>
        {index > 0 && <wbr />}
        <span class={part.length <= LONGEST_UNBROKEN ? "nowrap" : undefined}>{part}</span>
      </Fragment>
    ))}
  </>
);

/** `row` makes it the link that j and k stop at. Without a resource it leads to the scope. */
export function QuotaLink({ quota: { scope, resource }, row }: { quota: QuotaName; row?: boolean }) {
  if (!resource) return <ScopeLink scope={scope} />;
  return (
    <Link class="quota-link" if={may("view", scope)} href={quotaHref(scope, resource)} row={row}>
      <Path path={scope} /> <code>{resource}</code>
    </Link>
  );
}

export const ScopeLink = ({ scope }: { scope: string }) => (
  <Link if={may("view", scope)} href={scopeHref(scope)}>
    <Path path={scope} />
  </Link>
);

export const JobLink = ({ job }: { job: string }) => (
  <Link if={maySomewhere("view")} href={href("jobs", { name: job })}>
    {job}
  </Link>
);

export const HoldLink = ({ id }: { id: number }) => (
  <Link class="nowrap" if={maySomewhere("events")} href={href("events", { hold_id: id })}>
    hold {id}
  </Link>
);

export function Breadcrumbs({ scope }: { scope: string }) {
  return (
    <nav class="breadcrumbs" aria-label="Path">
      <a href={href("tree")}>Tree</a>
      {(scope ? lineage(scope) : []).map((path) => (
        <Fragment key={path}>
          <span aria-hidden="true">/</span>
          <Link if={may("view", path)} href={scopeHref(path)}>
            {lastSegment(path)}
          </Link>
        </Fragment>
      ))}
    </nav>
  );
}
