import { useState } from "preact/hooks";
import { param, setParams } from "../app/router";
import { localTime, rfc3339 } from "../hooks/useForm";
import { Field } from "./Fields";

/** A local time that the address keeps in UTC, so that a link means the same in every zone. */
export function TimeFilter({ name, label }: { name: string; label: string }) {
  const kept = param(name);
  const [typed, setTyped] = useState<{ local: string; kept: string }>();
  const onChange = (local: string) => {
    // A year passes through 0002, 0020 and 0202 while it is typed.
    const time = Date.parse(local) > 0 ? rfc3339(local) : "";
    setTyped({ local, kept: time });
    setParams({ [name]: time });
  };
  const value = typed?.kept === kept ? typed.local : Date.parse(kept) ? localTime(kept) : "";
  return <Field type="datetime-local" label={label} value={value} onChange={onChange} />;
}
