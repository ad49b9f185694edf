import { maySomewhere } from "../auth/rights";
import { Dialog } from "../components/Dialog";
import { Store, useStore } from "../lib/store";
import { offeredPages } from "./pages";
import { href } from "./router";
import { toggleTheme } from "./theme";

export const helpOpen = new Store(false);
let afterG = false;

/** Moves the focus to the link of the next or the previous row. */
function moveFocus(by: number): void {
  const rows = [...document.querySelectorAll<HTMLElement>("main [data-row]")];
  const current = rows.findIndex((row) => row === document.activeElement);
  rows[current < 0 ? 0 : current + by]?.focus();
}

/** Moves from a search field to its first result once that has loaded, unless the user has gone on meanwhile. */
function focusResults(field: HTMLInputElement, search = field.value): void {
  if (document.activeElement !== field || field.value !== search) return;
  if (document.querySelector("main [data-row]")) moveFocus(1);
  else if (document.querySelector("main .loading")) requestAnimationFrame(() => focusResults(field, search));
}

/** Focuses the search field of the page, or else that of the tree. */
function focusSearch(): void {
  const field = () => document.querySelector<HTMLInputElement>("main input[type=search]");
  if (field()) {
    field()?.focus();
    field()?.select();
    return;
  }
  if (!maySomewhere("view")) return;
  // A timer runs after the rendering that the new hash sets off.
  addEventListener("hashchange", () => setTimeout(() => field()?.focus()), { once: true });
  location.hash = href("tree");
}

function actionOf(key: string, onRow: boolean): (() => void) | undefined {
  if (afterG) {
    const page = offeredPages().find(({ menu }) => menu?.key === key);
    return page && (() => (location.hash = href(page.path)));
  }
  if (key === "j" || (onRow && key === "ArrowDown")) return () => moveFocus(1);
  if (key === "k" || (onRow && key === "ArrowUp")) return () => moveFocus(-1);
  if (key === "/") return focusSearch;
  if (key === "d") return toggleTheme;
  if (key === "?") return () => helpOpen.set(true);
  return undefined;
}

export function onKey(event: KeyboardEvent): void {
  const target = event.target as HTMLElement;
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
  if (target.matches("input, select, textarea")) {
    if (event.key === "ArrowDown" && target.matches("[type=search]")) {
      event.preventDefault();
      focusResults(target as HTMLInputElement);
    }
    return;
  }
  const action = actionOf(event.key, target.matches("[data-row]"));
  afterG = !afterG && event.key === "g";
  if (!action) return;
  event.preventDefault();
  action();
}

export function KeyHelp() {
  if (!useStore(helpOpen)) return null;
  const keys: [string[], string][] = [
    [["/"], "Search"],
    [["j", "k"], "Next and previous row"],
    [["→", "←"], "Open and close a branch of the tree"],
    ...offeredPages().flatMap(({ menu }): [string[], string][] =>
      menu ? [[["g", menu.key], `Go to ${menu.title}`]] : [],
    ),
    [["d"], "Light or dark"],
    [["Esc"], "Close a dialog"],
  ];
  return (
    <Dialog title="Keyboard shortcuts" onClose={() => helpOpen.set(false)}>
      <dl class="facts">
        {keys.map(([pressed, action]) => (
          <div key={action}>
            <dt>{action}</dt>
            <dd>
              {pressed.map((key) => (
                <kbd key={key}>{key}</kbd>
              ))}
            </dd>
          </div>
        ))}
      </dl>
      <footer>
        <button type="button" onClick={() => helpOpen.set(false)}>
          Close
        </button>
      </footer>
    </Dialog>
  );
}
