import { cluster, projections } from "../api/reads";
import type { NodeStatus } from "../api/types";
import { Badge, Card, PageHeader, Stat, Table, type Tone } from "../components/Layout";
import { Loaded, Notice } from "../components/States";
import { Ago, In } from "../components/Time";
import { useQuery } from "../hooks/useQuery";
import { bytes, count, plural, words } from "../lib/format";

const TONES: Record<NonNullable<NodeStatus["role"]>, Tone> = {
  leader: "ok",
  follower: "info",
  learner: "neutral",
  candidate: "warning",
  unreachable: "danger",
};

export function ClusterPage() {
  const status = useQuery("cluster", cluster, { everyMs: 2000 });
  const models = useQuery("projections", projections, { everyMs: 2000 });
  return (
    <>
      <PageHeader title="Cluster" badges={status.data && <Badge>{status.data.cluster}</Badge>} />
      <Loaded query={status}>{({ nodes }) => <Nodes nodes={nodes} />}</Loaded>
      <Card title="Projections" aside={<span class="muted">On this node</span>}>
        <Loaded query={models}>
          {(all) => (
            <Table columns={["Name", "Purpose", ">Revision", ">Lag"]}>
              {all.map(({ name, purpose, revision, lag, rebuilding }) => (
                <tr key={name}>
                  <td>
                    <strong>{name}</strong> {rebuilding && <Badge tone="warning">Rebuilding</Badge>}
                  </td>
                  <td class="wide muted">{purpose}</td>
                  <td class="number">{count(revision)}</td>
                  <td class="number">{plural(lag, "event")}</td>
                </tr>
              ))}
            </Table>
          )}
        </Loaded>
      </Card>
    </>
  );
}

function problemsOf(node: NodeStatus): string[] {
  const links = node.link_problems.map(({ node_id, problem }) => `link to node ${node_id}: ${problem}`);
  const warnings = new Set([...(node.idempotency?.warnings ?? []), ...node.bounds.map(({ warning }) => warning)]);
  return [node.problem, ...links, node.disk_warning, ...warnings]
    .filter(Boolean)
    .map((problem) => `Node ${node.member?.node_id ?? "?"}: ${problem}`);
}

function Nodes({ nodes }: { nodes: NodeStatus[] }) {
  // A deposed leader may not know it yet.
  const leader = nodes.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term)[0];
  const voters = nodes.filter(({ voter }) => voter);
  const reachable = voters.filter(({ role }) => role !== "unreachable").length;
  // This node may reach voters that cannot reach each other.
  const isLost = leader ? leader.quorum_lost : nodes.some(({ quorum_lost }) => quorum_lost);
  const quorum = reachable * 2 > voters.length && !isLost;
  const newest = Math.max(0, ...nodes.map(({ revision }) => revision));
  const hasTls = nodes.some((node) => node.certificate_expires_at);
  const columns = ["Node", "Role", "Address", ">Term", ">Revision", ">Lag", ">Disk free", ">Last backup", ">Release"];
  if (hasTls) columns.push(">Certificate expires");
  return (
    <>
      {!quorum && (
        <Notice tone="danger">
          <strong>No quorum.</strong> Nothing is decided until a majority of the voters can reach each other.
        </Notice>
      )}
      {nodes.flatMap(problemsOf).map((problem) => (
        <Notice key={problem} tone="warning">
          {problem}
        </Notice>
      ))}
      <div class="stats">
        <Stat
          label="Leader"
          value={leader ? `Node ${leader.member?.node_id ?? "?"}` : "None"}
          tone={leader ? undefined : "danger"}
        />
        <Stat
          label="Voters reachable"
          value={`${reachable} of ${voters.length}`}
          tone={!quorum ? "danger" : reachable < voters.length ? "warning" : undefined}
        />
        <Stat label="Revision" value={count(newest)} />
        <Stat label="Cluster version" value={leader ? String(leader.cluster_version) : "–"} />
      </div>
      <Card title="Nodes">
        <Table columns={columns}>
          {nodes.map((node) => (
            <tr key={node.member?.node_id}>
              <td>
                <strong>{node.member?.node_id}</strong>
              </td>
              <td>
                <Badge tone={TONES[node.role ?? "unreachable"]}>{words(node.role ?? "unreachable")}</Badge>
              </td>
              <td>
                <code>{node.member?.client_address}</code>
              </td>
              {node.role === "unreachable" ? (
                <td colSpan={columns.length - 3} class="number muted">
                  No answer
                </td>
              ) : (
                <>
                  <td class="number">{count(node.term)}</td>
                  <td class="number">{count(node.revision)}</td>
                  <td class="number">{plural(newest - node.revision, "event")}</td>
                  <td class="number">{bytes(node.disk_free_bytes)}</td>
                  <td class="number">
                    <Ago time={node.last_backup} />
                  </td>
                  <td class="number">{node.commit ? `${node.version} (${node.commit})` : node.version}</td>
                  {hasTls && (
                    <td class="number">
                      <In time={node.certificate_expires_at} />
                    </td>
                  )}
                </>
              )}
            </tr>
          ))}
        </Table>
      </Card>
    </>
  );
}
