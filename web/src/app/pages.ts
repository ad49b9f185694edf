import type { ComponentType } from "preact";
import { may, maySomewhere, type Permission, subtrees } from "../auth/rights";
import type { IconName } from "../components/Icon";
import { AccessPage } from "../pages/AccessPage";
import { AlertsPage } from "../pages/alerts/AlertsPage";
import { BalancesPage } from "../pages/BalancesPage";
import { BookingsPage } from "../pages/BookingsPage";
import { ClusterPage } from "../pages/ClusterPage";
import { CostPage } from "../pages/cost/CostPage";
import { EventPage } from "../pages/EventPage";
import { EventsPage } from "../pages/EventsPage";
import { InsightPage } from "../pages/insight/InsightPage";
import { JobsPage } from "../pages/JobsPage";
import { OverviewPage } from "../pages/overview/OverviewPage";
import { QueuePage } from "../pages/QueuePage";
import { QuotaPage } from "../pages/quota/QuotaPage";
import { QuotasPage } from "../pages/QuotasPage";
import { RequestsPage } from "../pages/requests/RequestsPage";
import { RulesPage } from "../pages/rules/RulesPage";
import { StandingPage } from "../pages/standing/StandingPage";
import { StatementPage } from "../pages/statements/StatementPage";
import { StatementsPage } from "../pages/statements/StatementsPage";
import { TemplatesPage } from "../pages/TemplatesPage";
import { TreePage } from "../pages/tree/TreePage";
import type { Route } from "./router";

export interface Page {
  path: string;
  component: ComponentType<{ route: Route }>;
  /** The permission without which it shows nothing: somewhere, or `atTop`. */
  needs: Permission;
  atTop?: boolean;
  /** Its entry in the navigation; `key` follows "g". */
  menu?: { title: string; icon: IconName; key: string };
  /** The entry that is marked while a page without one is open. */
  under?: string;
}

const PAGES: Page[] = [
  { path: "", component: OverviewPage, needs: "view", menu: { title: "Overview", icon: "overview", key: "o" } },
  { path: "tree", component: TreePage, needs: "view", menu: { title: "Tree", icon: "tree", key: "t" } },
  { path: "quotas", component: QuotasPage, needs: "view", menu: { title: "Quotas", icon: "bars", key: "q" } },
  { path: "quota", component: QuotaPage, needs: "view", under: "quotas" },
  { path: "allowance", component: StandingPage, needs: "check", menu: { title: "Standing", icon: "bars", key: "a" } },
  { path: "jobs", component: JobsPage, needs: "view", menu: { title: "Jobs", icon: "job", key: "j" } },
  { path: "queue", component: QueuePage, needs: "view", menu: { title: "Queue", icon: "queue", key: "w" } },
  { path: "requests", component: RequestsPage, needs: "view", menu: { title: "Requests", icon: "inbox", key: "u" } },
  { path: "cost", component: CostPage, needs: "view", menu: { title: "Cost", icon: "cost", key: "m" } },
  {
    path: "statements",
    component: StatementsPage,
    needs: "view",
    menu: { title: "Statements", icon: "sheet", key: "n" },
  },
  { path: "statement", component: StatementPage, needs: "view", under: "statements" },
  { path: "balances", component: BalancesPage, needs: "view", menu: { title: "Balances", icon: "wallet", key: "d" } },
  { path: "bookings", component: BookingsPage, needs: "view", menu: { title: "Bookings", icon: "calendar", key: "b" } },
  { path: "insight", component: InsightPage, needs: "view", menu: { title: "Insight", icon: "trend", key: "i" } },
  { path: "alerts", component: AlertsPage, needs: "view", menu: { title: "Alerts", icon: "bell", key: "l" } },
  { path: "events", component: EventsPage, needs: "events", menu: { title: "Events", icon: "events", key: "e" } },
  { path: "event", component: EventPage, needs: "events", under: "events" },
  { path: "rules", component: RulesPage, needs: "view", menu: { title: "Rules", icon: "filter", key: "r" } },
  {
    path: "templates",
    component: TemplatesPage,
    needs: "view",
    menu: { title: "Templates", icon: "template", key: "p" },
  },
  { path: "access", component: AccessPage, needs: "grants", menu: { title: "Access", icon: "lock", key: "s" } },
  {
    path: "cluster",
    component: ClusterPage,
    needs: "view",
    atTop: true,
    menu: { title: "Cluster", icon: "cluster", key: "c" },
  },
];

export const isAllowed = ({ needs, atTop }: Page) => (atTop ? may(needs, "") : maySomewhere(needs));

/** The standing is for scopes of which the other pages show nothing. */
const isOfUse = ({ needs }: Page) => needs !== "check" || subtrees("check").some((scope) => !may("view", scope));

export const offeredPages = () => PAGES.filter((page) => isAllowed(page) && isOfUse(page));

/** Whoever has no overview starts at the first page that they have. */
export const pageAt = (path: string) =>
  (path === "" ? offeredPages()[0] : undefined) ?? PAGES.find((page) => page.path === path);
