import { useLayoutEffect, useRef } from "preact/hooks";
import { AccountWarnings } from "../auth/Account";
import { identity, may } from "../auth/rights";
import { SignInPage } from "../auth/SignInPage";
import { OpenDialog, closeDialog } from "../components/Dialog";
import { PageHeader } from "../components/Layout";
import { Empty, Notice } from "../components/States";
import { Toast } from "../components/Toast";
import { useResources } from "../hooks/useResources";
import { useStore } from "../lib/store";
import { Banners } from "./Banners";
import { KeyHelp, onKey } from "./keys";
import { isAllowed, type Page, pageAt } from "./pages";
import { href, route } from "./router";
import { SecurityWarnings } from "./SecurityWarnings";
import { Sidebar } from "./Sidebar";

export function App() {
  // Each page is drawn again when the permissions change.
  const isIn = useStore(identity) !== undefined;
  return (
    <>
      {isIn ? <Shell /> : <SignInPage />}
      <Toast />
    </>
  );
}

function Shell() {
  const current = useStore(route);
  const page = pageAt(current.page);
  const main = useRef<HTMLElement>(null);
  // Each page is drawn again when the units arrive.
  useResources();

  useLayoutEffect(() => {
    // Following a link behaves like loading a page; changing a filter fires no hashchange.
    const onLink = () => {
      closeDialog();
      scrollTo(0, 0);
      main.current?.focus({ preventScroll: true });
    };
    addEventListener("hashchange", onLink);
    addEventListener("keydown", onKey);
    return () => {
      removeEventListener("hashchange", onLink);
      removeEventListener("keydown", onKey);
      closeDialog();
    };
  }, []);

  return (
    <>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <Sidebar current={page?.under ?? page?.path} />
      <div class="content">
        {may("view", "") && <SecurityWarnings />}
        <AccountWarnings />
        <Banners />
        <main ref={main} tabIndex={-1}>
          {page && isAllowed(page) ? (
            <page.component key={`${current.page}/${current.argument}`} route={current} />
          ) : page ? (
            <Denied page={page} />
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
    </>
  );
}

function Denied({ page }: { page: Page }) {
  return (
    <>
      <PageHeader title="Permission denied" />
      <Notice tone="danger">
        This page needs the permission <code>{page.needs}</code>
        {page.clusterWide && " cluster-wide (at /)"}. An administrator gives it with <code>quorate auth grant</code>.
      </Notice>
    </>
  );
}
