import { preference, Store } from "../lib/store";

const system = matchMedia("(prefers-color-scheme: dark)");
const chosen = preference("theme");
export const dark = new Store(false);

function apply(): void {
  const isDark = chosen.value ? chosen.value === "dark" : system.matches;
  document.documentElement.dataset.theme = isDark ? "dark" : "light";
  dark.set(isDark);
}

/** Choosing what the system has means following the system again. */
export function toggleTheme(): void {
  const toDark = !dark.value;
  chosen.set(toDark === system.matches ? "" : toDark ? "dark" : "light");
}

system.addEventListener("change", apply);
chosen.subscribe(apply);
apply();
