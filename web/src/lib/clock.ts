import { Store } from "./store";

/** The Date header has whole seconds, so a smaller difference says nothing. */
const TOLERATED_SKEW_MS = 3000;
let skewMs = 0;

/** The time as the node has it: countdowns must not depend on the browser's clock. */
export const now = () => Date.now() + skewMs;

export function noteServerDate(header: string | null): void {
  const skew = Date.parse(header ?? "") - Date.now();
  if (!Number.isNaN(skew)) skewMs = Math.abs(skew) > TOLERATED_SKEW_MS ? skew : 0;
}

export const seconds = new Store(0);
setInterval(() => {
  if (!document.hidden) seconds.set(seconds.value + 1);
}, 1000);

export const localZone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;
