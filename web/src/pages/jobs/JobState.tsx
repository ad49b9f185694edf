import type { ComponentChildren } from "preact";
import type { Tail } from "../../api/event-tail";
import type { Event, Hold } from "../../api/types";
import { href } from "../../app/router";
import type { Tone } from "../../components/Layout";
import { Obstacle } from "../../components/Queue";
import { Notice } from "../../components/States";
import { Ago, In } from "../../components/Time";
import { Recheck } from "../../events/Denials";
import { briefly } from "../../events/Explanation";
import { isDenial } from "../../events/kinds";

export function Pending({ hold }: { hold: Hold }) {
  return (
    <Notice tone="info">
      <strong>It is waiting.</strong> It joined <a href={href("queue", { scope: hold.lines[0]?.scope })}>the queue</a>{" "}
      <Ago time={hold.created_at} />, and times out <In time={hold.deadline} />.
      <div>
        <Obstacle id={hold.hold_id} />
      </div>
    </Notice>
  );
}

/** Whether an event answers a request. A `consumed` with a hold only settles an earlier grant. */
const isAnswer = ({ reserved, queued, dequeued, consumed, itemization }: Event) =>
  Boolean(reserved ?? queued ?? dequeued) || (consumed?.hold_id === 0 && !itemization?.hold_id);

/** The answer to a job's latest request. Both lists are newest first, and may not reach back to the job's beginning. */
export function LatestOutcome({ denials, history }: { denials: Tail; history: { items: Event[]; more: boolean } }) {
  const [denial, answer] = [denials.events[0], history.items.find(isAnswer)];
  if (answer && answer.revision > (denial?.revision ?? 0)) {
    const isLatest = !denials.more || denials.oldest <= answer.revision;
    return <Answer subject={isLatest ? "Its latest request" : "A request"} answer={answer} history={history.items} />;
  }
  // A later grant may lie beyond the loaded history, and a recheck would then count the job's own hold against it.
  const mayBeGranted = history.more && (history.items.at(-1)?.revision ?? 0) > (denial?.revision ?? 0);
  if (!denial || mayBeGranted) return null;
  return (
    <>
      <Outcome
        tone="warning"
        event={denial}
        text={`Its latest request was ${isDenial(denial) ? "denied" : "rejected"}`}
      />
      <Recheck event={denial} />
    </>
  );
}

const DEPARTURES = {
  timed_out: "timed out in the queue",
  cancelled: "was cancelled in the queue",
  rejected: "was rejected in the queue",
};

function Answer({ subject, answer, history }: { subject: string; answer: Event; history: Event[] }) {
  const { queued, dequeued, reserved } = answer;
  if (queued) return <Outcome tone="info" event={answer} text={`${subject} joined the queue`} />;
  if (dequeued)
    return (
      <Outcome tone="warning" event={answer} text={`${subject} ${DEPARTURES[dequeued.cause ?? "cancelled"]}`}>
        {dequeued.rejection && ` ${briefly(dequeued.rejection)}.`}
      </Outcome>
    );
  return (
    <Outcome tone="ok" event={answer} text={`${subject} was granted`}>
      {reserved && <End id={reserved.hold_id} history={history} />}
    </Outcome>
  );
}

/** How a hold ended, if it has. */
function End({ id, history }: { id: number; history: Event[] }) {
  const end = history.find(({ released, expired, consumed }) => {
    const body = released ?? expired;
    return (body?.hold_id === id && !body.after) || consumed?.hold_id === id;
  });
  if (!end) return null;
  const lastNotice = history.find((event) => (event.preempted ?? event.notice_withdrawn)?.hold_id === id)?.preempted;
  const expiry = !lastNotice ? "expired" : lastNotice.cause === "run_time" ? "reached its time limit" : "was preempted";
  return (
    <>
      {" "}
      The hold {end.expired ? expiry : end.released ? "was released" : "was committed"} <Ago time={end.log_time} />.
    </>
  );
}

function Outcome(props: { tone: Tone; event: Event; text: string; children?: ComponentChildren }) {
  return (
    <Notice tone={props.tone}>
      <strong>{props.text}</strong> <Ago time={props.event.log_time} />.{props.children}
    </Notice>
  );
}
