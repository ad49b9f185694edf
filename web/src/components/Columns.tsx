import type { Tone } from "./Layout";

export interface Column {
  label: string;
  value: number;
  /** The exact figure. */
  text: string;
}

const MOST_TICKS = 5;
const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });

/** The next round number. */
function ceiling(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 1.2, 1.6, 2, 3, 4, 5, 6, 8].find((step) => step * power >= value) ?? 10);
}

/** A bar chart with one column for each hour, day or month. `least` is the smallest top of its axis. */
export function Columns(props: { name: string; columns: Column[]; tone?: Tone; prefix?: string; least?: number }) {
  const { name, columns, tone = "info", prefix = "", least = 2 } = props;
  const top = ceiling(Math.max(least, ...columns.map(({ value }) => value)));
  const every = Math.ceil(columns.length / MOST_TICKS);
  return (
    <figure class={`column-chart ${tone}`}>
      <div class="axis" aria-hidden="true">
        {[top, top / 2, 0].map((value) => (
          <span key={value}>{prefix + compact.format(value)}</span>
        ))}
      </div>
      <ol aria-label={name}>
        {columns.map(({ label, value, text }, index) => (
          <li key={index} title={`${label}: ${text}`}>
            {value > 0 && <span class="fill" style={{ height: `${(value / top) * 100}%` }} />}
            {index % every === Math.floor(every / 2) && <small aria-hidden="true">{label}</small>}
          </li>
        ))}
      </ol>
    </figure>
  );
}
