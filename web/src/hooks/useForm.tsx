import { useState } from "preact/hooks";
import { Field, Select } from "../components/Fields";

/** Fields that hold text. The node parses it, and says what is wrong. */
export function useForm<Name extends string>(initial: Record<Name, string>) {
  const [values, setValues] = useState(initial);
  const bind = (name: Name) => ({
    value: values[name],
    onChange: (value: string) => setValues((old) => ({ ...old, [name]: value })),
  });
  const text = (name: Name) => values[name].trim();
  return {
    text,
    /** An empty field is left out, and so takes its default. */
    body: (...names: Name[]) => Object.fromEntries(names.filter(text).map((name) => [name, text(name)])),
    field: (name: Name, label: string, placeholder = "") => (
      <Field label={label} placeholder={placeholder} {...bind(name)} />
    ),
    select: (name: Name, label: string, options: [string, string][]) => (
      <Select label={label} options={options} {...bind(name)} />
    ),
  };
}
