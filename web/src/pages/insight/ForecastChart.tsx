import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import type { QuotaForecast, Time, UsageAnomaly } from "../../api/types";
import { dark } from "../../app/theme";
import { colorsOf, frame } from "../../lib/chart";
import { dayAndTime } from "../../lib/format";
import { estimatedFigure, exactFigure } from "../../lib/money";
import { useStore } from "../../lib/store";

const HEIGHT = 280;
const secondsOf = (time: Time | undefined) => Date.parse(time ?? "") / 1000;

interface Props {
  quota: QuotaForecast;
  anomalies: UsageAnomaly[];
  pastHours: number;
}

/** The marks are elements over the canvas, so that the keyboard and screen readers reach them. */
export function ForecastChart({ quota, anomalies, pastHours }: Props) {
  const element = useRef<HTMLDivElement>(null);
  // A new object after each drawing, since the marks move with the size.
  const [drawn, setDrawn] = useState<{ plot: uPlot }>();
  const [pointed, setPointed] = useState<Time>();
  const isDark = useStore(dark);
  const history = quota.history.slice(-pastHours);
  const first = secondsOf(history[0]?.time);
  const marks = anomalies.filter(({ time }) => secondsOf(time) >= first);
  const runsOut = quota.exhausted ? undefined : (quota.runs_out_at ?? quota.may_run_out_at);

  useLayoutEffect(() => {
    const container = element.current;
    if (!container) return;
    const { data, ...look } = curves({ ...quota, history }, colorsOf(container));
    const highest = Math.max(0, ...marks.map(({ value }) => value));
    const options: uPlot.Options = {
      ...frame(container, HEIGHT, quota.unit),
      ...look,
      scales: {
        x: { range: (_plot, min, max) => [min, max + 3600] },
        y: { range: (_plot, _min, max) => [0, Math.max(max, highest) * 1.15 || 1] },
      },
      hooks: { draw: [(plot) => setDrawn({ plot })] },
    };
    const plot = new uPlot(options, data, container);
    const observer = new ResizeObserver(() => plot.setSize({ width: container.clientWidth, height: HEIGHT }));
    observer.observe(container);
    return () => {
      observer.disconnect();
      plot.destroy();
    };
  }, [isDark, quota, anomalies, pastHours]);

  const pixels = (value: number, scale: "x" | "y") =>
    `${(drawn?.plot.valToPos(value, scale, true) ?? 0) / uPlot.pxRatio}px`;
  const describe = ({ time = "", reason }: UsageAnomaly) => `Anomaly on ${dayAndTime(time)}: ${reason}`;
  const explained = marks.find(({ time }) => time === pointed) ?? marks[0];
  return (
    <div class="chart">
      <div class="marked" role="figure" aria-label="Past usage, and its forecast with a 90% interval">
        <div ref={element} />
        {drawn && runsOut && (
          <span
            class={`run-out ${quota.runs_out_at ? "danger" : "warning"}`}
            style={{ left: pixels(secondsOf(runsOut), "x"), height: pixels(0, "y") }}
          >
            {quota.runs_out_at ? "Runs out" : "May run out"}
          </span>
        )}
        {drawn &&
          marks.map((mark) => (
            <button
              key={mark.time}
              type="button"
              class="anomaly"
              aria-label={describe(mark)}
              aria-current={mark === explained}
              style={{ left: pixels(secondsOf(mark.time), "x"), top: pixels(mark.value, "y") }}
              onPointerEnter={() => setPointed(mark.time)}
              onFocus={() => setPointed(mark.time)}
            />
          ))}
      </div>
      {explained && <p class="notice warning">{describe(explained)}</p>}
    </div>
  );
}

function curves({ history, points, measure, limit, unit }: QuotaForecast, color: (name: string) => string) {
  const times = [...history, ...points].map(({ time }) => secondsOf(time));
  const ahead = (name: "value" | "low" | "high") => [...history.map(() => null), ...points.map((point) => point[name])];
  const line: uPlot.Series = {
    width: 1.5,
    points: { show: false },
    value: (_plot, value: number | null) => (value === null ? "–" : estimatedFigure(value, unit)),
  };
  const edge = { ...line, width: 0.5, stroke: `${color("--burst")}66` };
  const values = [
    [...history.map(({ value }) => value), ...points.map(() => null)],
    ahead("value"),
    ahead("low"),
    ahead("high"),
  ];
  const series: uPlot.Series[] = [
    { label: "Time", value: (_plot, time, _series, index) => (index === null ? "–" : dayAndTime(time * 1000)) },
    { ...line, label: measure === "spend" ? "Hourly spend" : "Hourly peak", stroke: color("--info-fill") },
    { ...line, label: "Forecast", stroke: color("--burst") },
    { ...edge, label: "90% from" },
    { ...edge, label: "to" },
  ];
  // The limit of a budget compares with the sum of a period, and not with an hour.
  if (measure === "peak" && limit !== undefined) {
    values.push(times.map(() => Number(limit)));
    series.push({ ...line, label: "Limit", stroke: color("--danger-fill"), value: () => exactFigure(limit, unit) });
  }
  const bands: uPlot.Band[] = [{ series: [4, 3], fill: `${color("--burst")}33` }];
  const data: uPlot.AlignedData = [times, ...values];
  return { data, series, bands };
}
