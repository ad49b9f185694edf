import { tree } from "../api/reads";
import { maySomewhere, subtrees } from "../auth/rights";
import { useList } from "../hooks/useList";
import { afterTyping } from "../hooks/useQuery";
import { lineage } from "../lib/paths";

const MAX_OPTIONS = 50;

/** The paths that contain the typed text, the shallowest first. Without `view`, they are the person's own subtrees. */
export function ScopeOptions({ typed }: { typed: string }) {
  const search: ReturnType<typeof tree> = async (token, size, signal) => {
    if (!token) await afterTyping(signal);
    return maySomewhere("view") ? tree("", typed)(token, size, signal) : { items: [], next: "" };
  };
  const found = useList(typed, search, MAX_OPTIONS, { paused: true }).data?.items ?? [];
  const own = subtrees("check").filter((path) => path !== "" && path.includes(typed));
  const paths = [...new Set([...own, ...found.flatMap(({ scope }) => scope?.path ?? [])])];
  paths.sort((a, b) => lineage(a).length - lineage(b).length);
  return (
    <>
      {paths.map((path) => (
        <option key={path} value={path} />
      ))}
    </>
  );
}
