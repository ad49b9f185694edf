import { useLayoutEffect, useState } from "preact/hooks";
import { href } from "../app/router";

export function JobSearch({ name = "" }: { name?: string }) {
  const [typed, setTyped] = useState(name);
  useLayoutEffect(() => setTyped(name), [name]);
  const submit = (event: Event) => {
    event.preventDefault();
    location.hash = href("jobs", { name: typed });
  };
  return (
    <form class="job-search" role="search" onSubmit={submit}>
      <input
        type="search"
        aria-label="Job name"
        placeholder="Job name: what became of it?"
        autocomplete="off"
        spellcheck={false}
        value={typed}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />
      <button type="submit" class="primary">
        Look up
      </button>
    </form>
  );
}
