import assert from "node:assert/strict";
import type { StatusResponse } from "../src/api/types.ts";
import { card, sees } from "./support/browser.ts";
import { Node } from "./support/node.ts";
import { scenario } from "./support/scenario.ts";

const WITHOUT_QUORUM = { expected: /status of 503|WebSocket/ };

scenario(
  "the cluster page counts stopped voters, and says when the quorum is lost",
  WITHOUT_QUORUM,
  async (page, node) => {
    await using second = new Node();
    await using third = new Node();
    await Promise.all([second.start(), third.start()]);
    await Node.formCluster(node, second, third);
    const voters = page.getByRole("group", { name: "Voters reachable" });
    const rows = card(page, "Nodes").getByRole("row");
    const noQuorum = page.getByRole("alert").filter({ hasText: "No quorum" });

    await page.goto("/#/cluster");
    await sees(voters, "3 of 3");
    await sees(rows, "Leader", "Follower");
    await third.kill();
    await sees(voters, "2 of 3");
    await sees(rows.nth(3), "Unreachable", "No answer");
    await sees(rows, "Leader");
    await noQuorum.waitFor({ state: "detached" });

    await second.kill();
    await sees(voters, "1 of 3");
    assert.equal(await noQuorum.count(), 1);
    await page.reload();
    await noQuorum.waitFor();
  },
);

scenario("the cluster page shows projections, and the lag of a follower", {}, async (page, node) => {
  await page.goto("/#/cluster");
  await sees(card(page, "Nodes").getByRole("row").nth(1), "Leader", "0 events");
  await sees(card(page, "Projections"), "history");

  // A real follower cannot be kept a known number of events behind.
  const status = await node.call<StatusResponse>("GET", "/cluster");
  const nodes = [
    { ...status.nodes[0], revision: 500 },
    { ...status.nodes[0], member: { node_id: 2, client_address: "node2:1" }, role: "follower", revision: 458 },
  ];
  await page.route("**/api/v1/cluster", (route) => route.fulfill({ json: { ...status, nodes } }));
  await page.reload();
  await sees(card(page, "Nodes").getByRole("row").nth(2), "Follower", "42 events");
});
