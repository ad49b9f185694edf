import { token } from "../api/token";
import { hasAuth, identity, principal } from "./rights";
import { signOut } from "./session";

/** Who the person is, and their grants. Nothing on an open cluster. */
export function Account() {
  if (!hasAuth()) return null;
  const grants = [...new Set(identity.value?.grants.map(({ role, scope }) => `${role} at ${scope}`))];
  const name = principal() || "anonymous";
  return (
    <section class="account" aria-label="Account">
      <div>
        <strong title={name}>{name}</strong>
        <small class="muted" title={grants.join("\n")}>
          {grants.join(", ") || "no grants"}
        </small>
      </div>
      <button type="button" class="small" onClick={signOut}>
        {token.value ? "Sign out" : "Sign in"}
      </button>
    </section>
  );
}

/** Why the person may lack grants that they expect. */
export function AccountWarnings() {
  const warnings = identity.value?.warnings ?? [];
  if (warnings.length === 0) return null;
  return (
    <section aria-label="Sign-in warnings">
      <p class="banner warning">
        <strong>Sign-in warning:</strong> {warnings.join("; ")}
      </p>
    </section>
  );
}
