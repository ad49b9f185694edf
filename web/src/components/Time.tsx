import { now, seconds } from "../lib/clock";
import { dateTime, roughDuration } from "../lib/format";
import { useStore } from "../lib/store";

function Ticking({ time, text }: { time?: string; text: (aheadMs: number) => string }) {
  useStore(seconds);
  return time ? (
    <time dateTime={time} title={dateTime(time)}>
      {text(Date.parse(time) - now())}
    </time>
  ) : (
    <>–</>
  );
}

export function Ago({ time }: { time?: string }) {
  return <Ticking time={time} text={(ahead) => (ahead > -1000 ? "just now" : `${roughDuration(-ahead, 1)} ago`)} />;
}

/** A countdown: "in 4m 10s". */
export function In({ time }: { time?: string }) {
  return (
    <Ticking
      time={time}
      text={(ahead) => (ahead > 0 ? `in ${roughDuration(ahead, 2)}` : `${roughDuration(-ahead, 1)} ago`)}
    />
  );
}
