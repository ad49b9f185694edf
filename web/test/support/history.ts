import type { Page } from "playwright-core";
import type { GetAnomaliesResponse, GetForecastResponse, QuotaForecast } from "../../src/api/types.ts";

const PAST_HOURS = 336;
const RUN_OUT_HOUR = 388;
const ANOMALIES = [
  { hour: 300, value: 1, reason: "lower than ever" },
  { hour: 100, value: 19, reason: "higher than ever" },
];

const timeOf = (hour: number) => new Date(Date.UTC(2040, 0, 1, hour)).toISOString();

/** A daily wave that rises to 20. */
function pointAt(hour: number) {
  const left = RUN_OUT_HOUR - hour;
  const usual = 17 - left / 40 + 3 * Math.cos((left * Math.PI) / 12);
  const value = ANOMALIES.find((anomaly) => anomaly.hour === hour)?.value ?? usual;
  return { time: timeOf(hour), value, low: value - 2, high: value + 2 };
}

/** Gives the vcpus of acme/ml two weeks of history, which a fresh node cannot have. */
export async function withLongHistory(page: Page): Promise<void> {
  const hours = Array.from({ length: PAST_HOURS + 72 }, (_, hour) => pointAt(hour));
  const learned: Partial<QuotaForecast> = {
    history: hours.slice(0, PAST_HOURS),
    points: hours.slice(PAST_HOURS),
    method: "daily profile with a trend",
    back_test: { mean_absolute_error: 0.4, seasonal_naive_error: 0.7 },
    runs_out_at: timeOf(RUN_OUT_HOUR),
    warnings: [],
  };
  await page.route(/ml\/forecast\?resource=vcpus/, async (route) => {
    const real = (await (await route.fetch()).json()) as GetForecastResponse;
    await route.fulfill({ json: { ...real, forecasts: real.forecasts.map((quota) => ({ ...quota, ...learned })) } });
  });
  const json: GetAnomaliesResponse = {
    revision: 1,
    warnings: [],
    anomalies: ANOMALIES.map(({ hour, ...anomaly }) => ({
      scope: "acme/ml",
      resource: "vcpus",
      time: timeOf(hour),
      score: 0.9,
      ...anomaly,
    })),
  };
  await page.route(/ml\/anomalies\?resource=vcpus/, (route) => route.fulfill({ json }));
}
