import { useId, useLayoutEffect, useState } from "preact/hooks";
import { param, setParams } from "../app/router";
import { home, lastScope, type Permission, subtrees } from "../auth/rights";
import { useResources } from "../hooks/useResources";
import { ScopeOptions } from "./ScopeOptions";

export type Option = [value: string, text: string];

export interface FieldProps {
  /** Of the field in the API, so that an error can be given its label. */
  name?: string;
  label: string;
  value: string;
  onChange: (value: string) => void;
  placeholder?: string;
  type?: "text" | "search" | "date" | "datetime-local";
  /** It holds the path of a scope, and offers completions. */
  isScope?: boolean;
  onKeyDown?: (event: KeyboardEvent) => void;
}

export function Field({ name, label, value, onChange, onKeyDown, placeholder, isScope, type = "text" }: FieldProps) {
  const id = useId();
  const [focused, setFocused] = useState(false);
  return (
    <label data-name={name} class={`field ${type}`}>
      <span>{label}</span>
      <input
        {...(isScope ? { type: type === "search" ? type : "text", list: id } : { type, list: undefined })}
        onFocus={() => setFocused(true)}
        onBlur={() => setFocused(false)}
        value={value}
        placeholder={placeholder}
        autocomplete="off"
        spellcheck={false}
        onKeyDown={onKeyDown}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
      {isScope && <datalist id={id}>{focused && <ScopeOptions typed={value.trim()} />}</datalist>}
    </label>
  );
}

export function Lines({ name, label, value, onChange, placeholder }: FieldProps) {
  return (
    <label data-name={name} class="field lines">
      <span>{label}</span>
      <textarea
        aria-label={label}
        rows={2}
        value={value}
        placeholder={placeholder}
        spellcheck={false}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}

export function Check({
  name,
  label,
  checked,
  onChange,
}: {
  name?: string;
  label: string;
  checked: boolean;
  onChange: (checked: boolean) => void;
}) {
  return (
    <label data-name={name} class="check">
      <input type="checkbox" checked={checked} onChange={(event) => onChange(event.currentTarget.checked)} />
      <span>{label}</span>
    </label>
  );
}

export function Choices(props: {
  label: string;
  names: string[];
  chosen: string[];
  onChange: (names: string[]) => void;
}) {
  const { label, names, chosen, onChange } = props;
  return (
    <div class="choices" role="group" aria-label={label}>
      {names.map((name) => (
        <Check
          key={name}
          label={name}
          checked={chosen.includes(name)}
          onChange={(checked) => onChange(checked ? [...chosen, name] : chosen.filter((other) => other !== name))}
        />
      ))}
    </div>
  );
}

export function Segments({ label, names, value, onChange }: FieldProps & { names: string[] }) {
  return (
    <div class="segments" role="group" aria-label={label}>
      {names.map((name) => (
        <button key={name} type="button" aria-pressed={name === value} onClick={() => onChange(name)}>
          {name}
        </button>
      ))}
    </div>
  );
}

export function Select({ name, label, value, onChange, options }: FieldProps & { options: Option[] }) {
  // A link may name a value that is not on offer.
  const all = options.some(([option]) => option === value) ? options : [...options, [value, value]];
  return (
    <label data-name={name} class="field">
      <span>{label}</span>
      <select aria-label={label} value={value} onChange={(event) => onChange(event.currentTarget.value)}>
        {all.map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

const TYPING_PAUSE_MS = 250;

/** A text field that is kept in the URL. */
export function Filter({ name, ...field }: { name: string } & Omit<FieldProps, "value" | "onChange">) {
  const [typed, setTyped] = useState<string>();
  const apply = () => {
    if (typed !== undefined) setParams({ [name]: typed });
    setTyped(undefined);
  };
  useLayoutEffect(() => {
    if (typed === undefined) return;
    const timer = setTimeout(apply, TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [name, typed]);
  // Applied after the pause, the filter would replace the rows that the focus has moved to.
  const onKeyDown = ({ key }: KeyboardEvent) => {
    if (["ArrowDown", "Tab", "Enter"].includes(key)) apply();
  };
  return <Field {...field} onKeyDown={onKeyDown} value={typed ?? param(name)} onChange={setTyped} />;
}

/** The node reads one subtree at a time, so a person with several picks one. */
export function SubtreePicker({ permission }: { permission: Permission }) {
  const all = subtrees(permission);
  if (all.length < 2) return null;
  const pick = (scope: string) => {
    lastScope.set(scope);
    setParams({ scope });
  };
  const value = home(permission, param("scope") || undefined);
  return <Select label="Subtree" value={value} onChange={pick} options={all.map((scope) => [scope, scope])} />;
}

/** The scope that a `ScopeFilter` stands for. */
export const filteredScope = (permission: Permission) => param("scope").trim() || home(permission);

export function ScopeFilter({
  permission,
  label = "At and below scope",
  everywhere = "Everywhere",
}: {
  permission: Permission;
  label?: string;
  everywhere?: string;
}) {
  return (
    <>
      <SubtreePicker permission={permission} />
      <Filter isScope name="scope" label={label} placeholder={home(permission) || everywhere} type="search" />
    </>
  );
}

export function ResourceFilter() {
  const names = useResources().names();
  return (
    <Select
      label="Resource"
      value={param("resource")}
      onChange={(resource) => setParams({ resource })}
      options={[["", "All resources"], ...names.map((name): Option => [name, name])]}
    />
  );
}
