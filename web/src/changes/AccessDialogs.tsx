import { useState } from "preact/hooks";
import { createKey, deleteRole, grantRole, putRole, revokeKey, revokeRole, rotateKey } from "../api/commands";
import { apiKeys, roles } from "../api/reads";
import type { ApiKey, ApiKeyResponse, RoleDefinition, RoleGrant } from "../api/types";
import { home, principal } from "../auth/rights";
import { Copyable } from "../components/Copyable";
import { Choices } from "../components/Fields";
import { Notice } from "../components/States";
import { choices, useForm } from "../hooks/useForm";
import { useList } from "../hooks/useList";
import { useQuery } from "../hooks/useQuery";
import { ChangeDialog } from "./ChangeDialog";
import { Effects } from "./Effects";
import { Notes, ResultDialog } from "./Notes";

const useRoles = () => useQuery("roles", roles, { everyMs: 60_000 }).data ?? [];

function showToken({ name, token, notes }: ApiKeyResponse) {
  return (
    <ResultDialog title={`The key ${name}`}>
      {token ? (
        <>
          <Notice tone="warning">Copy the token now. It is stored nowhere, and is not shown again.</Notice>
          <Copyable label="Token" text={token} />
        </>
      ) : (
        <Notice tone="warning">The answer with its token was lost. Rotate the key to get a new one.</Notice>
      )}
      <Notes notes={notes} />
    </ResultDialog>
  );
}

export function NewKeyDialog() {
  const { text, has, body, times, field, scopeField, select, time } = useForm({
    name: "",
    role: "",
    scope: home("grants"),
    expires_at: "",
  });
  const names = useRoles().map(({ name }) => name);
  const change = createKey(text("name"), { ...body("role", "scope"), ...times("expires_at") });
  return (
    <ChangeDialog<ApiKeyResponse>
      title="New API key"
      confirm="Create"
      done="The key was created."
      change={has("name", "role", "scope") ? change : undefined}
      hint="Give a name, a role and a scope."
      result={showToken}
    >
      <div class="fields">
        {field("name", "Name", "such as scheduler")}
        {select("role", "Role", choices(names))}
      </div>
      <div class="fields">
        {scopeField("scope", "Scope", "acme/ml, or / for everything")}
        {time("expires_at", "Expires (default: never)")}
      </div>
    </ChangeDialog>
  );
}

export function RotateKeyDialog({ name }: { name: string }) {
  const { has, body, times, span, time } = useForm({ expires_at: "", overlap: "" });
  const isOwn = name === principal();
  return (
    <ChangeDialog<ApiKeyResponse>
      title={`Rotate key ${name}`}
      confirm="Rotate"
      done="The key was rotated."
      destructive
      change={{ ...rotateKey(name, { ...times("expires_at"), ...body("overlap") }), replacesToken: isOwn }}
      result={showToken}
    >
      <p>
        Its present token stops working {has("overlap") ? "after the overlap" : "at once"}. Its holds and grants stay.
      </p>
      {isOwn && (
        <Notice tone="info">
          You are signed in with this key, and this tab will go on with the new token. If the connection is unreliable,
          give an overlap: a token whose answer is lost cannot be shown again.
        </Notice>
      )}
      <div class="fields">
        {span("overlap", "Overlap", "such as 1h")}
        {time("expires_at", "Expires (default: as before)")}
      </div>
    </ChangeDialog>
  );
}

/** The keys that a key made, and those that they made. */
const descendantsOf = (name: string, keys: ApiKey[]): string[] =>
  keys
    .filter((key) => key.created_by === name && key.name !== name)
    .flatMap((key) => [
      key.name,
      ...descendantsOf(
        key.name,
        keys.filter((other) => other !== key),
      ),
    ]);

export function RevokeKeyDialog({ name }: { name: string }) {
  const { has, check } = useForm({ cascade: "" });
  const keys = useList("keys", apiKeys, 1000, { everyMs: 60_000 }).data?.items ?? [];
  const others = has("cascade") ? descendantsOf(name, keys) : [];
  return (
    <ChangeDialog
      title={`Revoke key ${name}`}
      confirm="Revoke"
      done="The key was revoked."
      destructive
      change={revokeKey(name, has("cascade"))}
      preview={(answer) => (
        <>
          <Effects answer={answer} />
          {others.length > 0 && <p>These keys are revoked with it: {others.join(", ")}.</p>}
        </>
      )}
    >
      <p>Its token stops working at once, and its grants are removed. Its holds stay.</p>
      {check("cascade", "Also the keys that it made")}
    </ChangeDialog>
  );
}

export function GrantDialog() {
  const { text, has, field, scopeField, select } = useForm({ principal: "", role: "", scope: home("grants") });
  const names = useRoles().map(({ name }) => name);
  const change = grantRole({ principal: text("principal"), role: text("role"), scope: text("scope") });
  return (
    <ChangeDialog
      title="New grant"
      confirm="Grant"
      done="The role was granted."
      change={has("principal", "role", "scope") ? change : undefined}
      hint="Give a principal, a role and a scope."
    >
      <div class="fields">{field("principal", "Principal", "A key's name, oidc:SUBJECT, group:NAME or cert:NAME")}</div>
      <div class="fields">
        {select("role", "Role", choices(names))}
        {scopeField("scope", "Scope", "acme/ml, or / for everything")}
      </div>
    </ChangeDialog>
  );
}

export function RevokeGrantDialog({ grant }: { grant: RoleGrant }) {
  return (
    <ChangeDialog
      title={`Revoke ${grant.role} from ${grant.principal}`}
      confirm="Revoke"
      done="The grant was revoked."
      destructive
      change={revokeRole(grant)}
    />
  );
}

export function RoleDialog({ role }: { role?: RoleDefinition }) {
  const { text, field } = useForm({ name: role?.name ?? "" });
  const [chosen, setChosen] = useState(role?.permissions ?? []);
  const all = useRoles().find(({ name }) => name === "admin")?.permissions ?? [];
  return (
    <ChangeDialog
      title={role ? `Edit role ${role.name}` : "New role"}
      confirm="Save"
      done="The role was saved."
      change={text("name") && chosen.length > 0 ? putRole(text("name"), chosen) : undefined}
      hint="Give a name and at least one permission."
    >
      {!role && (
        <>
          <p class="muted">It replaces a custom role of the same name.</p>
          <div class="fields">{field("name", "Name", "such as planner")}</div>
        </>
      )}
      <Choices label="Permissions" names={all} chosen={chosen} onChange={setChosen} />
    </ChangeDialog>
  );
}

export function DeleteRoleDialog({ name }: { name: string }) {
  return (
    <ChangeDialog
      title={`Delete role ${name}`}
      confirm="Delete"
      done="The role was deleted."
      destructive
      change={deleteRole(name)}
    />
  );
}
