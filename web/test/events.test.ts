import assert from "node:assert/strict";
import type { StatusResponse } from "../src/api/types.ts";
import { button, card, counts, field, gone, link, sees } from "./support/browser.ts";
import { acme, allocate, deny, noise } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("the feed is newest first and without gaps, and keeps its filters in the link", {}, async (page, node) => {
  await acme(node);
  await allocate(node, "acme/ml", "16", "granted-ml");
  await deny(node, "acme/ml", "16", "denied-ml");
  await deny(node, "acme/web", "50", "denied-web");
  await noise(node, 300);
  await page.goto("/#/events");
  const feed = card(page, "Feed");
  await button(feed, "Show older").click();
  await feed.getByRole("row").nth(100).waitFor();
  await allocate(node, "acme/web", "1", "just-now");
  await sees(feed.getByRole("row").nth(1), "just-now");
  const revisions = (await feed.locator("[data-row]").allInnerTexts()).map(Number);
  assert.deepEqual(
    revisions,
    Array.from({ length: 100 }, (_, index) => (revisions[0] ?? 0) - index),
  );

  await field(page, "Kind").selectOption("Denials");
  await sees(feed, "denied-web", "denied-ml");
  await field(page, "At and below scope").fill("acme/ml");
  await page.waitForURL(/scope=acme\/ml/);
  await page.reload();
  await sees(feed, "denied-ml: acme/ml vcpus short by 12");
  await counts(feed.locator("[data-row]"), 1);
  await field(page, "Actor").fill("somebody else");
  await sees(feed, "No event matches");
  await page.goto("/#/events?kind=denied&scope=acme/ml");
  await feed.locator("[data-row]").click();
  await sees(card(page, "Why"), "short by 12");
  await gone(link(page, "denied-web"));
});

scenario("the cluster page shows roles, lag and a lost quorum", {}, async (page, node) => {
  await page.goto("/#/cluster");
  await sees(card(page, "Nodes").getByRole("row").nth(1), "Leader", "0 events");
  await sees(card(page, "Projections"), "history");

  // `quorate dev` is one node, so the others are made from its answer.
  const status = await node.call<StatusResponse>("GET", "/cluster");
  const other = (node_id: number, role: string, revision: number) => ({
    ...status.nodes[0],
    member: { node_id, client_address: `node${node_id}:1` },
    role,
    revision,
  });
  let nodes = [other(1, "leader", 500), other(2, "follower", 458), other(3, "unreachable", 0)];
  await page.route("**/api/v1/cluster", (route) => route.fulfill({ json: { ...status, nodes } }));
  await page.reload();
  await sees(card(page, "Nodes").getByRole("row").nth(2), "Follower", "42 events");
  await sees(page.locator(".stats"), "2 of 3");
  nodes = [other(1, "candidate", 500), other(2, "unreachable", 0), other(3, "unreachable", 0)];
  await page.reload();
  await sees(page.getByRole("alert"), "No quorum");
});
