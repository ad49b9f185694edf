import type { ComponentType } from "preact";
import type { IconName } from "../components/Icon";
import { BookingsPage } from "../pages/BookingsPage";
import { ClusterPage } from "../pages/ClusterPage";
import { CostPage } from "../pages/CostPage";
import { EventPage } from "../pages/EventPage";
import { EventsPage } from "../pages/EventsPage";
import { JobsPage } from "../pages/JobsPage";
import { OverviewPage } from "../pages/overview/OverviewPage";
import { QuotaPage } from "../pages/quota/QuotaPage";
import { QuotasPage } from "../pages/QuotasPage";
import { TemplatesPage } from "../pages/TemplatesPage";
import { TreePage } from "../pages/tree/TreePage";
import type { Route } from "./router";

interface Page {
  path: string;
  component: ComponentType<{ route: Route }>;
  /** Its entry in the navigation; `key` follows "g". */
  menu?: { title: string; icon: IconName; key: string };
  /** The entry that is marked while a page without one is open. */
  under?: string;
}

export const PAGES: Page[] = [
  { path: "", component: OverviewPage, menu: { title: "Overview", icon: "overview", key: "o" } },
  { path: "tree", component: TreePage, menu: { title: "Tree", icon: "tree", key: "t" } },
  { path: "quotas", component: QuotasPage, menu: { title: "Quotas", icon: "bars", key: "q" } },
  { path: "quota", component: QuotaPage, under: "quotas" },
  { path: "jobs", component: JobsPage, menu: { title: "Jobs", icon: "job", key: "j" } },
  { path: "cost", component: CostPage, menu: { title: "Cost", icon: "cost", key: "m" } },
  { path: "bookings", component: BookingsPage, menu: { title: "Bookings", icon: "calendar", key: "b" } },
  { path: "events", component: EventsPage, menu: { title: "Events", icon: "events", key: "e" } },
  { path: "event", component: EventPage, under: "events" },
  { path: "templates", component: TemplatesPage, menu: { title: "Templates", icon: "template", key: "p" } },
  { path: "cluster", component: ClusterPage, menu: { title: "Cluster", icon: "cluster", key: "c" } },
];
