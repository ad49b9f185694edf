import type { ApiError } from "../api/http";

/** The message of an error, with the form's labels in place of the API's field names. */
export function labelled({ message }: ApiError, form: Element | null): string {
  const [, path, problem] = /^malformed: (\S+): (.*)/s.exec(message) ?? [];
  if (!path || !problem || !form) return message;
  // A template has the same fields once for each resource.
  const part = form.querySelectorAll(".part")[Number(/quotas\[(\d+)/.exec(path)?.[1])];
  const labels = [...(part ?? form).querySelectorAll("label")];
  const labelOf = (name: string) =>
    labels
      .find(({ dataset }) => leaf(dataset.name ?? "") === leaf(name))
      ?.querySelector("span")
      ?.textContent?.replace(/ \(default.*/, "");
  // Quoted text is the user's, and a word without an underscore may be prose.
  const text = problem.replace(/"[^"]*"|\w+_\w+/g, (word) => labelOf(word) ?? word);
  return [part?.ariaLabel, labelOf(path) ?? path, text].filter(Boolean).join(": ");
}

/** "policy.grace_ms" gives "grace", and "caps[0]" gives "caps". */
const leaf = (path: string) => path.replace(/^.*\.|_ms$|\[\d+\]$/g, "");
