import { useEffect, useState } from "preact/hooks";
import { linkedStanding } from "../../api/reads";
import { route } from "../../app/router";
import { PageHeader } from "../../components/Layout";
import { Loaded, Notice } from "../../components/States";
import { In } from "../../components/Time";
import { useQuery } from "../../hooks/useQuery";
import { useStore } from "../../lib/store";
import { Standing } from "./Standing";

/** "/standing#TOKEN": the whole window for the holder of a read-only link. It starts no session and stores nothing. */
export function LinkPage() {
  const token = useStore(route).page;
  const [refused, setRefused] = useState<string>();
  return (
    <main class="linked">
      {/^qrl_[\w.-]+$/.test(token) && token !== refused ? (
        <Linked token={token} onRefused={() => setRefused(token)} />
      ) : (
        <>
          <PageHeader title="Your quota status" />
          <Notice tone="danger">This link has expired or is incomplete. Get a new one where you got this one.</Notice>
        </>
      )}
    </main>
  );
}

function Linked({ token, onRefused }: { token: string; onRefused: () => void }) {
  const query = useQuery(token, (signal) => linkedStanding(token, signal), { everyMs: 10_000 });
  const isRefused = query.error?.problem?.status === 401;
  useEffect(() => {
    if (isRefused) onRefused();
  }, [isRefused]);
  if (isRefused) return null;
  return (
    <>
      <PageHeader title="Your quota status" subtitle={query.data?.scope} />
      <Loaded query={query}>
        {(standing) => (
          <>
            <Standing standing={standing} hasActivity />
            <p class="muted">
              This link is read-only, and expires <In time={standing.link_expires_at} />.
            </p>
          </>
        )}
      </Loaded>
    </>
  );
}
