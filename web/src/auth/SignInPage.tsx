import { useEffect, useState } from "preact/hooks";
import { signInOptions } from "../api/auth";
import type { GetIdentityResponse, SignIn } from "../api/types";
import { Loading, Notice } from "../components/States";
import { useQuery } from "../hooks/useQuery";
import { useStore } from "../lib/store";
import { authorize } from "./oidc";
import { enter, entrance, signIn } from "./session";

/** The whole window, until somebody is let in. */
export function SignInPage() {
  const shown = useStore(entrance);
  if (shown.state === "waiting")
    return (
      <main class="entrance">{shown.error ? <Notice tone="danger">{shown.error.message}</Notice> : <Loading />}</main>
    );
  return (
    <main class="entrance">
      <p class="brand">
        <img src="/assets/icon.svg" alt="" width="26" height="26" />
        Quorate
      </p>
      <Choices reason={shown.reason} guest={shown.guest} />
    </main>
  );
}

function Choices({ reason, guest }: { reason?: string; guest?: GetIdentityResponse }) {
  const options = useQuery("sign-in", signInOptions).data;
  useEffect(() => {
    document.title = "Sign in · Quorate";
  }, []);
  return (
    <section class="card" aria-label="Sign in">
      <h1>Sign in</h1>
      {reason && <Notice tone="danger">{reason}</Notice>}
      {options?.authorization_endpoint && <SingleSignOn options={options} />}
      <KeyForm primary={!options?.authorization_endpoint} />
      {guest && (
        <button type="button" onClick={() => enter(guest)}>
          Continue without signing in
        </button>
      )}
    </section>
  );
}

function SingleSignOn({ options }: { options: SignIn }) {
  if (!isSecureContext) return <Notice tone="warning">Single sign-on needs HTTPS, and this page has none.</Notice>;
  return (
    <>
      <button type="button" class="primary" onClick={() => void authorize(options)}>
        Sign in with single sign-on
      </button>
      <p class="divider muted">or</p>
    </>
  );
}

function KeyForm({ primary }: { primary: boolean }) {
  const [typed, setTyped] = useState("");
  const [busy, setBusy] = useState(false);
  const submit = (event: Event) => {
    event.preventDefault();
    setBusy(true);
    void signIn(typed.trim()).then(() => setBusy(false));
  };
  return (
    <form onSubmit={submit}>
      <label class="field">
        <span>API key token</span>
        <input
          type="password"
          autocomplete="off"
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </label>
      {!isSecureContext && <Notice tone="warning">This page has no HTTPS: the token is sent unencrypted.</Notice>}
      <button type="submit" class={primary ? "primary" : undefined} disabled={busy || !typed.trim()}>
        {busy ? "Signing in…" : "Sign in"}
      </button>
      <p class="muted">
        An administrator makes a token with <code class="nowrap">quorate auth key create</code>. It is kept in this tab
        only.
      </p>
    </form>
  );
}
