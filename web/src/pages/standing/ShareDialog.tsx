import { standingLink } from "../../api/reads";
import { ResultDialog } from "../../changes/Notes";
import { Copyable } from "../../components/Copyable";
import type { Option } from "../../components/Fields";
import { Loaded } from "../../components/States";
import { useForm } from "../../hooks/useForm";
import { useQuery } from "../../hooks/useQuery";

const LIFETIMES: Option[] = [
  ["15m", "15 minutes"],
  ["1h", "1 hour"],
  ["24h", "24 hours"],
];

export function ShareDialog({ scope }: { scope: string }) {
  const { text, select } = useForm({ ttl: "15m" });
  const link = useQuery(text("ttl"), (signal) => standingLink(scope, text("ttl"), signal), { paused: true });
  return (
    <ResultDialog title={`Share the quota status of ${scope}`}>
      <p>Anybody with this link can read the quota status of this scope until the link expires.</p>
      <div class="fields">{select("ttl", "Valid for", LIFETIMES)}</div>
      <Loaded query={link}>{({ path }) => <Copyable label="Link" text={location.origin + path} />}</Loaded>
    </ResultDialog>
  );
}
