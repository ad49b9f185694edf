import { createScope, deleteScope, moveScope, patchLabels, registerResource } from "../api/commands";
import { scope as readScope, tree } from "../api/reads";
import type { ChangeResponse, Scope } from "../api/types";
import { scopeHref } from "../app/router";
import { Notice } from "../components/States";
import { useForm } from "../hooks/useForm";
import { useList } from "../hooks/useList";
import { useQuery } from "../hooks/useQuery";
import { labelPairs, labelText, parseLabels } from "../lib/labels";
import { parentOf } from "../lib/paths";
import { ChangeDialog } from "./ChangeDialog";
import { Effects } from "./Effects";

const LABELS = "One KEY=VALUE per line";

export function NewScopeDialog({ parent }: { parent: string }) {
  const prefix = parent && `${parent}/`;
  const { text, body, field, scopeField, lines } = useForm({ path: prefix, kind: "", labels: "" });
  const labels = parseLabels(text("labels"));
  return (
    <ChangeDialog
      title="New scope"
      confirm="Create"
      done="The scope was created."
      change={
        labels && ![prefix, ""].includes(text("path")) ? createScope(text("path"), body("kind"), labels) : undefined
      }
      hint="Give a path, and each label once, as KEY=VALUE on a line of its own."
    >
      <div class="fields">
        {scopeField("path", "Path", "acme, or acme/ml below it")}
        {field("kind", "Kind", "such as team")}
      </div>
      {lines("labels", "Labels", LABELS)}
    </ChangeDialog>
  );
}

export function LabelsDialog({ scope }: { scope: Scope }) {
  const { text, lines } = useForm({ labels: labelPairs(scope.labels).join("\n") });
  const labels = parseLabels(text("labels"));
  const present = useQuery(scope.path, (signal) => readScope(scope.path, signal), { everyMs: 2000 }).data ?? scope;
  return (
    <ChangeDialog
      title={`Labels of ${scope.path}`}
      confirm="Save"
      done="The labels were saved."
      change={labels && patchLabels(scope.path, scope.labels, labels)}
      hint="Add, change or remove a label. Give each once, as KEY=VALUE on a line of its own."
    >
      {labelText(present.labels) !== labelText(scope.labels) && (
        <Notice tone="warning">
          They were changed meanwhile, to {labelText(present.labels) || "none"}. Only your edits are saved.
        </Notice>
      )}
      {lines("labels", "Labels", LABELS)}
    </ChangeDialog>
  );
}

export function MoveScopeDialog({ path }: { path: string }) {
  const { text, scopeField } = useForm({ to: path });
  return (
    <ChangeDialog
      title={`Move ${path}`}
      confirm="Move"
      done="The scope was moved."
      change={[path, ""].includes(text("to")) ? undefined : moveScope(path, text("to"))}
      hint="Give its new path in the same tree, or a new name for a root."
      next={scopeHref(text("to"))}
    >
      <p>Its quotas, holds and grants, and the scopes below it, move with it.</p>
      <div class="fields">{scopeField("to", "New path")}</div>
    </ChangeDialog>
  );
}

const MAX_NAMED = 20;

const scopesBelow = ({ would_write }: ChangeResponse) =>
  would_write.flatMap((event) => event.scope_deleted?.below ?? []);

/** The event has only the numbers of the scopes that go with a deleted one. */
function Descendants({ path }: { path: string }) {
  const { data } = useList(path, tree(path, `${path}/`), MAX_NAMED);
  if (!data) return null;
  return (
    <p>
      Deleted with it: {data.items.map(({ scope }) => scope?.path).join(", ")}
      {data.more && ", and more"}.
    </p>
  );
}

export function DeleteScopeDialog({ scope: { path, children } }: { scope: Scope }) {
  const { has, check } = useForm({ recursive: "" });
  return (
    <ChangeDialog
      title={`Delete ${path}`}
      confirm="Delete"
      done="The scope was deleted."
      destructive
      change={deleteScope(path, has("recursive"))}
      next={scopeHref(parentOf(path))}
      effect={scopesBelow}
      preview={(answer) => (
        <>
          <Effects answer={answer} />
          {scopesBelow(answer).length > 0 && <Descendants path={path} />}
        </>
      )}
    >
      <p>The quotas and grants of each deleted scope are deleted too.</p>
      {children > 0 && check("recursive", "Also the scopes below")}
    </ChangeDialog>
  );
}

export function NewResourceDialog() {
  const { text, has, body, field, select } = useForm({ name: "", unit: "", kind: "capacity", decimals: "" });
  return (
    <ChangeDialog
      title="New resource"
      confirm="Create"
      done="The resource was created."
      change={has("name", "unit") ? registerResource(text("name"), body("unit", "kind", "decimals")) : undefined}
      hint="Give a name and a unit."
    >
      <div class="fields">
        {field("name", "Name", "such as h100_gpus")}
        {field("unit", "Unit", "such as GPU")}
        {field("decimals", "Decimals", "0")}
      </div>
      <div class="fields">
        {select("kind", "Kind", [
          ["capacity", "Capacity: held, and given back"],
          ["budget", "Budget: spent, and not given back"],
        ])}
      </div>
    </ChangeDialog>
  );
}
