import type { ApiError } from "../api/http";
import { withLocalTimes } from "../lib/format";

/** The message of an error in the terms of a form: with its labels in place of the API's names, and in its time zone. */
export const labelled = (error: ApiError, form: Element | null) => withLocalTimes(withLabels(error, form));

function withLabels({ message, problem: details }: ApiError, form: Element | null): string {
  const { field: path, problem } = details?.rejection?.malformed ?? {};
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
  return [part?.ariaLabel, `${labelOf(path) ?? path} ${text}`].filter(Boolean).join(": ");
}

/** "policy.grace_ms" gives "grace", and "caps[0]" gives "caps". */
const leaf = (path: string) => path.replace(/^.*\.|_ms$|\[\d+\]$/g, "");
