import { connection } from "../api/live";
import { Account } from "../auth/Account";
import { Icon } from "../components/Icon";
import { useStore } from "../lib/store";
import { helpOpen } from "./keys";
import { offeredPages, SECTIONS } from "./pages";
import { href } from "./router";
import { dark, toggleTheme } from "./theme";

const CONNECTION = {
  connecting: ["Connecting", "Waiting for the node"],
  live: ["Live", "Updates arrive as they happen"],
  polling: ["Polling", "No live updates at present: the page refreshes every few seconds"],
  disconnected: ["Offline", "The node does not answer"],
};

export function Sidebar({ current }: { current?: string }) {
  const state = useStore(connection);
  const themeAction = useStore(dark) ? "Switch to light" : "Switch to dark";
  return (
    <aside class="sidebar">
      <a class="brand" href={href("")}>
        <img src="/assets/icon.svg" alt="" width="26" height="26" />
        Quorate
      </a>
      <nav aria-label="Pages">
        {SECTIONS.map((name) => (
          <Section key={name} name={name} current={current} />
        ))}
      </nav>
      <Account />
      <div class="about">
        <a href="/swagger-ui/">API reference</a>
        <a href="/assets/licenses.txt">Licences</a>
      </div>
      <div class="tools">
        <span class={`connection ${state}`} title={CONNECTION[state][1]}>
          {CONNECTION[state][0]}
        </span>
        <button
          type="button"
          class="plain"
          aria-label="Keyboard shortcuts"
          title="Keyboard shortcuts"
          onClick={() => helpOpen.set(true)}
        >
          <Icon name="keyboard" />
        </button>
        <button type="button" class="plain" aria-label={themeAction} title={themeAction} onClick={toggleTheme}>
          <Icon name="theme" />
        </button>
      </div>
    </aside>
  );
}

function Section({ name, current }: { name: string; current?: string }) {
  const entries = offeredPages().flatMap(({ path, menu }) => (menu?.section === name ? { path, ...menu } : []));
  if (entries.length === 0) return null;
  return (
    <div role={name ? "group" : undefined} aria-label={name || undefined}>
      {name && <small aria-hidden="true">{name}</small>}
      {entries.map(({ path, icon, title }) => (
        <a key={path} href={href(path)} aria-current={path === current ? "page" : undefined}>
          <Icon name={icon} />
          {title}
        </a>
      ))}
    </div>
  );
}
