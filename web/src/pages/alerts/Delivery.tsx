import type { ChannelStatus } from "../../api/types";
import { channels, undelivered } from "../../api/reads";
import { may } from "../../auth/rights";
import { AlertMessage } from "../../components/Figure";
import { Badge, Card, Table, type Tone } from "../../components/Layout";
import { Excerpt, List, Loaded } from "../../components/States";
import { Ago } from "../../components/Time";
import { useList } from "../../hooks/useList";
import { useQuery } from "../../hooks/useQuery";
import { count, words } from "../../lib/format";

const BREAKER_TONES: Record<string, Tone> = { closed: "ok", half_open: "warning", open: "danger" };

export function Undelivered({ scope }: { scope: string }) {
  const list = useList(scope, undelivered(scope), 10);
  return (
    <Card title="Undelivered">
      <List query={list} empty="Nothing waits for a channel.">
        {(items) => (
          <Table columns={["Queued", "Alert", "Message", "Waits for"]}>
            {items.map(({ revision, log_time, resolved, notice }) => (
              <tr key={revision}>
                <td class="muted">
                  <Ago time={log_time} />
                </td>
                <td>
                  {notice?.alert} <Badge>{notice?.test ? "Test" : resolved ? "Resolved" : "Fired"}</Badge>
                </td>
                <td class="wide">{notice && <AlertMessage notice={notice} />}</td>
                <td>{notice?.channels.join(", ")}</td>
              </tr>
            ))}
          </Table>
        )}
      </List>
    </Card>
  );
}

export function Channels() {
  const query = useQuery("channels", channels);
  // A tenant is told the name and the kind alone, and the zeros beside them mean nothing.
  const seesHealth = may("view", "");
  return (
    <Card title="Channels">
      <Loaded query={query}>
        {(all) => (
          <Excerpt
            items={all}
            empty="There is no channel to send to. Channels are defined in the nodes' configuration."
          >
            {(items) => (
              <Table
                columns={[
                  "Name",
                  "Kind",
                  ...(seesHealth ? [">Undelivered", "Oldest", ">Dropped", "Circuit breaker"] : []),
                ]}
              >
                {items.map((channel) => (
                  <tr key={channel.name}>
                    <th scope="row">{channel.name}</th>
                    <td>{channel.kind || <Badge tone="danger">Not configured</Badge>}</td>
                    {seesHealth && <Health channel={channel} />}
                  </tr>
                ))}
              </Table>
            )}
          </Excerpt>
        )}
      </Loaded>
    </Card>
  );
}

function Health({ channel }: { channel: ChannelStatus }) {
  return (
    <>
      <td class="number">{count(channel.undelivered)}</td>
      <td class="muted">
        <Ago time={channel.oldest} />
      </td>
      <td class="number">{count(channel.dropped)}</td>
      <td class="wide">
        {channel.breaker ? (
          <Badge tone={BREAKER_TONES[channel.breaker]}>{words(channel.breaker)}</Badge>
        ) : (
          <span class="muted">Not known on this node</span>
        )}{" "}
        {channel.last_error}
      </td>
    </>
  );
}
