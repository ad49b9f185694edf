import { useLayoutEffect, useRef } from "preact/hooks";
import { OpenDialog, closeDialog } from "../components/Dialog";
import { PageHeader } from "../components/Layout";
import { Empty } from "../components/States";
import { Toast } from "../components/Toast";
import { useStore } from "../lib/store";
import { Banners } from "./Banners";
import { KeyHelp } from "./keys";
import { PAGES } from "./pages";
import { href, route } from "./router";
import { Sidebar } from "./Sidebar";

export function App() {
  const current = useStore(route);
  const page = PAGES.find(({ path }) => path === current.page);
  const main = useRef<HTMLElement>(null);

  // Following a link behaves like loading a page; changing a filter fires no hashchange.
  useLayoutEffect(() => {
    addEventListener("hashchange", () => {
      closeDialog();
      scrollTo(0, 0);
      main.current?.focus({ preventScroll: true });
    });
  }, []);

  return (
    <>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <Sidebar current={page?.under ?? page?.path} />
      <div class="content">
        <Banners />
        <main ref={main} tabIndex={-1}>
          {page ? (
            <page.component key={`${current.page}/${current.argument}`} route={current} />
          ) : (
            <>
              <PageHeader title="No such page" />
              <Empty>
                This link leads nowhere. <a href={href("")}>Go to the overview.</a>
              </Empty>
            </>
          )}
        </main>
      </div>
      <OpenDialog />
      <KeyHelp />
      <Toast />
    </>
  );
}
