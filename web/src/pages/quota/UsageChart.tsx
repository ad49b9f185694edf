import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import type { Amount } from "../../api/types";
import { dark } from "../../app/theme";
import { colorsOf, frame, tick } from "../../lib/chart";
import { exactFigure } from "../../lib/money";
import { useStore } from "../../lib/store";

/** A number to draw, and the exact amount to show. */
interface Value {
  value: number;
  text: string;
}

export interface Sample {
  time: number;
  usage: Value;
  peak: Value;
}

interface Props {
  samples: Sample[];
  unit: string;
  limits: { limit?: Amount; soft?: Amount; burst?: Amount };
}

const HEIGHT = 230;
const LINES = [
  { name: "soft", label: "Soft limit", color: "--warning-fill", dash: [6, 5] },
  { name: "limit", label: "Limit", color: "--danger-fill", dash: [] },
  { name: "burst", label: "Burst", color: "--burst", dash: [2, 4] },
] as const;

export function UsageChart({ samples, unit, limits }: Props) {
  const element = useRef<HTMLDivElement>(null);
  const chart = useRef<uPlot | null>(null);
  const shown = useRef(samples);
  shown.current = samples;
  const isDark = useStore(dark);
  const lines = LINES.flatMap((line) => {
    const at = limits[line.name];
    return at === undefined ? [] : [{ ...line, at }];
  });

  useLayoutEffect(() => {
    const container = element.current;
    if (!container) return;
    const plot = new uPlot(
      options(container, unit, lines, () => shown.current),
      [[]],
      container,
    );
    const observer = new ResizeObserver(() => plot.setSize({ width: container.clientWidth, height: HEIGHT }));
    observer.observe(container);
    chart.current = plot;
    return () => {
      observer.disconnect();
      plot.destroy();
    };
  }, [isDark, unit, JSON.stringify(lines)]);

  useLayoutEffect(() => {
    chart.current?.setData([
      samples.map(({ time }) => time / 1000),
      samples.map(({ peak }) => peak.value),
      samples.map(({ usage }) => usage.value),
      ...lines.map(({ at }) => samples.map(() => Number(at))),
    ]);
  });

  return (
    <div class="chart">
      <div ref={element} role="figure" aria-label="Usage over time against the present limits" />
    </div>
  );
}

function options(
  container: HTMLElement,
  unit: string,
  lines: ((typeof LINES)[number] & { at: Amount })[],
  samples: () => Sample[],
): uPlot.Options {
  const color = colorsOf(container);
  const stepped = { paths: uPlot.paths.stepped?.({ align: 1 }), points: { show: false } };
  const at = (index: number | null) => samples().at(index ?? -1);
  return {
    ...frame(container, HEIGHT, unit),
    series: [
      {
        label: "Time",
        value: (_plot, time, _series, index) => (index === null ? "now" : `${tick(time, 86_400)}, ${tick(time, 1)}`),
      },
      {
        ...stepped,
        label: "Peak",
        width: 0,
        fill: `${color("--info-fill")}22`,
        value: (_plot, _value, _series, index) => at(index)?.peak.text ?? "–",
      },
      {
        ...stepped,
        label: "Usage",
        width: 2,
        stroke: color("--info-fill"),
        fill: `${color("--info-fill")}33`,
        value: (_plot, _value, _series, index) => at(index)?.usage.text ?? "–",
      },
      ...lines.map((line) => ({
        label: line.label,
        width: 1.5,
        stroke: color(line.color),
        dash: [...line.dash],
        points: { show: false },
        value: () => exactFigure(line.at, unit),
      })),
    ],
  };
}
