import type uPlot from "uplot";
import { isMoney } from "./money";

/** A canvas cannot use CSS variables. */
export const colorsOf = (container: HTMLElement) => (name: string) =>
  getComputedStyle(container).getPropertyValue(name).trim();

/** The size, scales and axes of a chart of amounts over time. */
export function frame(container: HTMLElement, height: number, unit: string): Omit<uPlot.Options, "series"> {
  const color = colorsOf(container);
  const axis = {
    stroke: color("--muted"),
    font: `11px ${getComputedStyle(container).fontFamily}`,
    ticks: { show: false },
  };
  const compact = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 4 });
  return {
    width: container.clientWidth,
    height,
    padding: [10, 14, 0, 0],
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    scales: { y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.08 : 1] } },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 26,
        space: 90,
        values: (_plot, splits, _axis, _space, step) => splits.map((time) => tick(time, step)),
      },
      {
        ...axis,
        grid: { stroke: color("--line"), width: 1 },
        size: isMoney(unit) ? 56 : 48,
        values: (_plot, splits) => splits.map((value) => (isMoney(unit) ? "$" : "") + compact.format(value)),
      },
    ],
  };
}

export function tick(seconds: number, step: number): string {
  const format: Intl.DateTimeFormatOptions =
    step >= 86_400
      ? { month: "short", day: "numeric" }
      : { hourCycle: "h23", timeStyle: step < 60 ? "medium" : "short" };
  return new Date(seconds * 1000).toLocaleString(undefined, format);
}
