import { useState } from "preact/hooks";
import { Check, Field, Lines, type Option, Select } from "../components/Fields";
import { AmountField, DurationField } from "../components/TypedFields";
import { unitOf } from "../lib/money";

/** Fields that hold text. The node parses it, and says what is wrong. */
export function useForm<Name extends string>(initial: Record<Name, string>) {
  const [values, setValues] = useState(initial);
  return formOf(values, (name, value) => setValues((old) => ({ ...old, [name]: value })));
}

export type Form<Name extends string> = ReturnType<typeof formOf<Name>>;

/** The same for values that are kept elsewhere. */
export function formOf<Name extends string>(values: Record<Name, string>, set: (name: Name, value: string) => void) {
  const bind = (name: Name) => ({ name, value: values[name], onChange: (value: string) => set(name, value) });
  const text = (name: Name) => values[name].trim();
  const given = (names: Name[], convert: (text: string) => string): Record<string, string> =>
    Object.fromEntries(names.filter(text).map((name) => [name, convert(text(name))]));
  return {
    values,
    text,
    has: (...names: Name[]) => names.every(text),
    /** An empty field is left out, and so takes its default. */
    body: (...names: Name[]) => given(names, String),
    /** The same for fields of `time`, in RFC 3339. */
    times: (...names: Name[]) => given(names, rfc3339),
    field: (name: Name, label: string, placeholder = "") => (
      <Field label={label} placeholder={placeholder} {...bind(name)} />
    ),
    span: (name: Name, label: string, placeholder: string) => (
      <DurationField label={label} placeholder={placeholder} {...bind(name)} />
    ),
    /** The makers of fields for amounts of a resource. */
    amountsOf: (resource: string) => ({
      amount: (name: Name, label: string, placeholder = "") => (
        <AmountField unit={unitOf(resource)} label={label} placeholder={placeholder} {...bind(name)} />
      ),
      amountLines: (name: Name, label: string, placeholder: string) => (
        <AmountField isList unit={unitOf(resource)} label={label} placeholder={placeholder} {...bind(name)} />
      ),
    }),
    scopeField: (name: Name, label: string, placeholder = "") => (
      <Field isScope label={label} placeholder={placeholder} {...bind(name)} />
    ),
    lines: (name: Name, label: string, placeholder: string) => (
      <Lines label={label} placeholder={placeholder} {...bind(name)} />
    ),
    time: (name: Name, label: string) => <Field label={label} type="datetime-local" {...bind(name)} />,
    select: (name: Name, label: string, options: Option[]) => (
      <Select label={label} options={options} {...bind(name)} />
    ),
    check: (name: Name, label: string) => (
      <Check
        name={name}
        label={label}
        checked={text(name) !== ""}
        onChange={(checked) => set(name, checked ? "true" : "")}
      />
    ),
  };
}

/** A year of five digits is no date to the browser, and goes to the node as it is. */
export const rfc3339 = (local: string) => (new Date(local).toJSON() as string | null)?.replace(".000Z", "Z") ?? local;

/** A time as the value of a `time` field. */
export function localTime(time: string | number): string {
  const date = new Date(time);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
}

/** Names to choose from, after an empty entry. */
export const choices = (names: string[], empty = "Choose…"): Option[] => [
  ["", empty],
  ...names.map((name): Option => [name, name]),
];
