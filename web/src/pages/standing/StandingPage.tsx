import { increases, standing } from "../../api/reads";
import type { QuotaStanding } from "../../api/types";
import { may } from "../../auth/rights";
import { AskButton } from "../../changes/IncreaseDialogs";
import { DialogButton } from "../../components/Dialog";
import { filteredScope, ScopeFilter } from "../../components/Fields";
import { Card, PageHeader } from "../../components/Layout";
import { Empty, List, Loaded } from "../../components/States";
import { useList } from "../../hooks/useList";
import { useQuery } from "../../hooks/useQuery";
import { IncreaseEntry } from "../requests/IncreaseEntry";
import { ShareDialog } from "./ShareDialog";
import { Standing } from "./Standing";

/** The standing of a scope for a person who is signed in, and so may ask for more. */
export function StandingPage() {
  const scope = filteredScope("check");
  return (
    <>
      <PageHeader title="Quota status" subtitle="What you can take now, what limits it, and how to get more.">
        {scope && may("view", scope) && (
          <DialogButton large dialog={<ShareDialog scope={scope} />}>
            Share a link
          </DialogButton>
        )}
      </PageHeader>
      <div class="fields filters">
        <ScopeFilter permission="check" label="Scope" everywhere="acme/ml" />
      </div>
      {scope ? <ScopeStanding scope={scope} /> : <Empty>Enter the path of a scope.</Empty>}
    </>
  );
}

const none = () => Promise.resolve({ items: [], next: "" });

function ScopeStanding({ scope }: { scope: string }) {
  const query = useQuery(scope, (signal) => standing({ scope }, signal));
  const path = query.data?.scope ?? scope;
  const mayAsk = may("ask", path);
  const requests = useList([path, mayAsk], mayAsk ? increases({ scope: path }) : none, 50, {
    keep: (increase) => increase.scope === path,
  });
  const asked = requests.data?.items ?? [];
  const offer = ({ asks, blocked }: QuotaStanding) => <AskButton primary={blocked} asks={asks} />;
  return (
    <Loaded query={query}>
      {(answer) => (
        <Standing standing={answer} offer={offer} hasActivity={may("view", path) || may("settle", path)}>
          {(asked.length > 0 || requests.error) && (
            <Card title="Requests for more">
              <List query={requests} empty="">
                {(items) =>
                  items.toReversed().map((increase) => <IncreaseEntry key={increase.increase_id} increase={increase} />)
                }
              </List>
            </Card>
          )}
        </Standing>
      )}
    </Loaded>
  );
}
