import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { SortControl } from "../lib/sort";

interface HeaderProps {
  title: string;
  /** For the browser's tab, if the title alone says too little. */
  tabTitle?: string;
  above?: ComponentChildren;
  badges?: ComponentChildren;
  subtitle?: ComponentChildren;
  children?: ComponentChildren;
}

export function PageHeader({ title, tabTitle = title, above, badges, subtitle, children }: HeaderProps) {
  useEffect(() => {
    document.title = `${tabTitle} · Quorate`;
  }, [tabTitle]);
  return (
    <header class="page-header">
      <div>
        {above}
        <div class="title">
          <h1>{title}</h1>
          {badges}
        </div>
        {subtitle && <p class="muted">{subtitle}</p>}
      </div>
      {children && <div class="actions">{children}</div>}
    </header>
  );
}

export function Card({
  title,
  aside,
  children,
}: {
  title: string;
  aside?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <section class="card" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {aside && <div class="actions">{aside}</div>}
      </header>
      {children}
    </section>
  );
}

export type Tone = "ok" | "info" | "warning" | "danger" | "neutral";

export function Badge({ tone = "neutral", children }: { tone?: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Stat({
  label,
  value,
  unit,
  href,
  tone,
}: {
  label: string;
  value: ComponentChildren;
  unit?: string;
  href?: string;
  tone?: Tone;
}) {
  const content = (
    <>
      <span class="muted">{label}</span>
      <span>
        <strong class={tone}>{value}</strong> {unit && <span class="muted">{unit}</span>}
      </span>
    </>
  );
  return href ? (
    <a class="stat" href={href}>
      {content}
    </a>
  ) : (
    <div class="stat" role="group" aria-label={label}>
      {content}
    </div>
  );
}

/** A stacked table has no header row, so its style repeats the headings beside the figures. */
const headings = (columns: string[]) =>
  Object.fromEntries(
    columns.map((column, index) => [`--heading-${index + 1}`, JSON.stringify(column.replace(/^>/, ""))]),
  );

/** A heading that begins with ">" belongs to a column of numbers. */
export function Table({
  columns,
  children,
  sort,
  ...table
}: {
  columns: string[];
  class?: string;
  sort?: SortControl;
  children: ComponentChildren;
}) {
  return (
    <Scroll>
      <table {...table} style={headings(columns)}>
        <thead>
          <tr>
            {columns.map((column) => (
              <Heading key={column} column={column} sort={sort} />
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </Scroll>
  );
}

function Heading({ column, sort }: { column: string; sort?: SortControl }) {
  const [isNumber, text] = [column.startsWith(">"), column.replace(/^>/, "")];
  if (!text) return <td />;
  const direction = sort?.column !== text ? undefined : sort.descending ? "descending" : "ascending";
  return (
    <th scope="col" class={isNumber ? "number" : undefined} aria-sort={direction}>
      {sort?.columns.includes(text) ? (
        <button type="button" class="sort" onClick={() => sort.toggle(text, isNumber)}>
          {text}
        </button>
      ) : (
        text
      )}
    </th>
  );
}

/** A tab stop only while its content overflows, so that the keyboard can scroll it. */
function Scroll({ children }: { children: ComponentChildren }) {
  const element = useRef<HTMLDivElement>(null);
  const [overflows, setOverflows] = useState(false);
  useLayoutEffect(() => {
    const box = element.current;
    if (!box) return;
    const observer = new ResizeObserver(() => setOverflows(box.scrollWidth > box.clientWidth));
    for (const part of [box, ...box.children]) observer.observe(part);
    return () => observer.disconnect();
  }, []);
  return (
    <div ref={element} class="scroll" tabIndex={overflows ? 0 : undefined}>
      {children}
    </div>
  );
}

export function Facts({ facts }: { facts: [name: string, value: ComponentChildren][] }) {
  return (
    <dl class="facts">
      {facts
        .filter(([, value]) => value)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}
