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
import { JobsPage } from "../pages/jobs/JobsPage";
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

/** The sections of the menu, by task. The first has no heading. */
export const SECTIONS = ["", "Set limits", "Run jobs", "Bill", "Monitor", "Administer"] as const;

/** An entry of the menu. `key` follows "g". */
const entry = (section: (typeof SECTIONS)[number], title: string, icon: IconName, key: string) => ({
  section,
  title,
  icon,
  key,
});

export interface Page {
  path: string;
  component: ComponentType<{ route: Route }>;
  /** The permission without which it shows nothing: somewhere, or `clusterWide`. */
  needs: Permission;
  clusterWide?: boolean;
  menu?: ReturnType<typeof entry>;
  /** The entry that is marked while a page without one is open. */
  under?: string;
}

const PAGES: Page[] = [
  { path: "", component: OverviewPage, needs: "view", menu: entry("", "Overview", "overview", "o") },
  { path: "allowance", component: StandingPage, needs: "check", menu: entry("", "Quota status", "bars", "a") },

  { path: "tree", component: TreePage, needs: "view", menu: entry("Set limits", "Tree", "tree", "t") },
  { path: "quotas", component: QuotasPage, needs: "view", menu: entry("Set limits", "Quotas", "bars", "q") },
  { path: "quota", component: QuotaPage, needs: "view", under: "quotas" },
  { path: "requests", component: RequestsPage, needs: "view", menu: entry("Set limits", "Requests", "inbox", "u") },
  {
    path: "templates",
    component: TemplatesPage,
    needs: "view",
    menu: entry("Set limits", "Templates", "template", "p"),
  },
  { path: "rules", component: RulesPage, needs: "view", menu: entry("Set limits", "Rules", "filter", "r") },

  { path: "jobs", component: JobsPage, needs: "view", menu: entry("Run jobs", "Jobs", "job", "j") },
  { path: "queue", component: QueuePage, needs: "view", menu: entry("Run jobs", "Queue", "queue", "w") },
  { path: "bookings", component: BookingsPage, needs: "view", menu: entry("Run jobs", "Bookings", "calendar", "b") },

  { path: "cost", component: CostPage, needs: "view", menu: entry("Bill", "Cost", "cost", "m") },
  { path: "statements", component: StatementsPage, needs: "view", menu: entry("Bill", "Statements", "sheet", "n") },
  { path: "statement", component: StatementPage, needs: "view", under: "statements" },
  { path: "balances", component: BalancesPage, needs: "view", menu: entry("Bill", "Balances", "wallet", "d") },

  { path: "alerts", component: AlertsPage, needs: "view", menu: entry("Monitor", "Alerts", "bell", "l") },
  { path: "insight", component: InsightPage, needs: "view", menu: entry("Monitor", "Insight", "trend", "i") },
  { path: "events", component: EventsPage, needs: "events", menu: entry("Monitor", "Events", "events", "e") },
  { path: "event", component: EventPage, needs: "events", under: "events" },

  { path: "access", component: AccessPage, needs: "grants", menu: entry("Administer", "Access", "lock", "s") },
  {
    path: "cluster",
    component: ClusterPage,
    needs: "view",
    clusterWide: true,
    menu: entry("Administer", "Cluster", "cluster", "c"),
  },
];

export const isAllowed = ({ needs, clusterWide }: Page) => (clusterWide ? may(needs, "") : maySomewhere(needs));

/** The quota status is for scopes of which the other pages show nothing. */
const isOfUse = ({ needs }: Page) => needs !== "check" || subtrees("check").some((scope) => !may("view", scope));

export const offeredPages = () => PAGES.filter((page) => isAllowed(page) && isOfUse(page));

/** Whoever has no overview starts at the first page that they have. */
export const pageAt = (path: string) =>
  (path === "" ? offeredPages()[0] : undefined) ?? PAGES.find((page) => page.path === path);
