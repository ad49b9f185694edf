import { cluster } from "../api/reads";
import { useQuery } from "../hooks/useQuery";

/** What the nodes say is not protected; each warning once, with the nodes that have it. */
export function SecurityWarnings() {
  const nodes = useQuery("security", cluster, { everyMs: 60_000 }).data?.nodes ?? [];
  const warnings = [...new Set(nodes.flatMap((node) => node.security_warnings))];
  if (warnings.length === 0) return null;
  return (
    <section aria-label="Security warnings">
      {warnings.map((warning) => {
        const ids = nodes.filter((node) => node.security_warnings.includes(warning)).map((it) => it.member?.node_id);
        return (
          <p key={warning} class="banner warning">
            <strong>Security warning.</strong> {ids.length > 1 ? "Nodes" : "Node"} {ids.join(", ")}: {warning}
          </p>
        );
      })}
    </section>
  );
}
