import type { ComponentChildren } from "preact";
import { incidents, increases, type Pager, queue } from "../../api/reads";
import type { Time } from "../../api/types";
import { href } from "../../app/router";
import { Badge, Card } from "../../components/Layout";
import { HoldLink, JobLink, QuotaLink } from "../../components/Links";
import { Loaded } from "../../components/States";
import { Ago } from "../../components/Time";
import { describeLine, jobOf } from "../../events/kinds";
import { useList } from "../../hooks/useList";
import { SEVERITY_TONES } from "../../lib/automation";
import { count, words } from "../../lib/format";
import { describeAmount } from "../../lib/increase";
import { unitOf } from "../../lib/money";

const ROWS = 3;
const MAX_COUNTED = 100;
const SEVERITIES = ["critical", "warning", "info"];

/** Firing alerts, pending requests and open requests for more quota. */
export function Digests({ scope }: { scope: string }) {
  return (
    <div class="digests">
      <Digest
        title="Firing alerts"
        scope={scope}
        page="alerts"
        pager={incidents(scope)}
        empty="Nothing is firing."
        rank={({ severity = "warning" }) => SEVERITIES.indexOf(severity)}
        since={({ since }) => since}
      >
        {({ severity = "warning", ...notice }) => (
          <>
            <Badge tone={SEVERITY_TONES[severity]}>{words(severity)}</Badge> {notice.alert} at{" "}
            <QuotaLink quota={notice} />
          </>
        )}
      </Digest>
      <Digest
        title="Queue"
        scope={scope}
        page="queue"
        pager={queue({ scope, resource: "" })}
        empty="Nothing is waiting."
        since={({ hold }) => hold?.created_at}
      >
        {({ hold }) =>
          hold && (
            <>
              {jobOf(hold) ? <JobLink job={jobOf(hold)} /> : <HoldLink id={hold.hold_id} />} waits for{" "}
              {hold.lines.map(describeLine).join(", ")}
            </>
          )
        }
      </Digest>
      <Digest
        title="Open requests"
        scope={scope}
        page="requests"
        pager={increases({ scope, state: "open" })}
        empty="Nobody is asking for more."
        since={({ asked_at }) => asked_at}
      >
        {(increase) => (
          <>
            <QuotaLink quota={increase} /> to {describeAmount(increase.amount, unitOf(increase.resource), increase)}
          </>
        )}
      </Digest>
    </div>
  );
}

interface Props<T> {
  title: string;
  scope: string;
  /** The page that has the whole list. */
  page: string;
  pager: Pager<T>;
  empty: string;
  /** The lowest come first. */
  rank?: (item: T) => number;
  since: (item: T) => Time | undefined;
  children: (item: T) => ComponentChildren;
}

function Digest<T>({ title, scope, page, pager, empty, rank = () => 0, since, children }: Props<T>) {
  const list = useList(scope, pager, MAX_COUNTED);
  const { items = [], more = false } = list.data ?? {};
  const all = (items.length > 0 || more) && (
    <a href={href(page, { scope })}>
      Show all ({count(items.length)}
      {more && "+"})
    </a>
  );
  const first = items.toSorted((a, b) => rank(a) - rank(b)).slice(0, ROWS);
  return (
    <Card title={title} aside={all}>
      <Loaded query={list}>
        {() =>
          all ? (
            <ul class="entries">
              {first.map((item, index) => (
                <li key={index}>
                  <span>{children(item)}</span>
                  <span class="muted">
                    <Ago time={since(item)} />
                  </span>
                </li>
              ))}
            </ul>
          ) : (
            <p class="padded muted">{empty}</p>
          )
        }
      </Loaded>
    </Card>
  );
}
