// The authorization code flow with PKCE (RFC 7636). The node redeems the code.
import type { CodeGrant } from "../api/auth";
import type { SignIn } from "../api/types";
import { replaceUrl } from "../app/router";
import { base64Url } from "../lib/encoding";
import { tabValue } from "../lib/store";

interface Attempt {
  state: string;
  verifier: string;
  /** The page to come back to. */
  hash: string;
}

const pending = tabValue("oidc");
const redirectUri = () => `${location.origin}/`;
const random = () => base64Url(crypto.getRandomValues(new Uint8Array(32)));

/** Leaves for the provider. It needs a secure context, for SHA-256. */
export async function authorize({ authorization_endpoint, client_id, oauth_scope }: SignIn): Promise<void> {
  const attempt: Attempt = { state: random(), verifier: random(), hash: location.hash };
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(attempt.verifier));
  const url = new URL(authorization_endpoint);
  const params = {
    response_type: "code",
    client_id,
    scope: oauth_scope,
    redirect_uri: redirectUri(),
    state: attempt.state,
    code_challenge: base64Url(new Uint8Array(digest)),
    code_challenge_method: "S256",
  };
  for (const [name, value] of Object.entries(params)) url.searchParams.set(name, value);
  pending.set(JSON.stringify(attempt));
  location.assign(url);
}

/** Takes the provider's answer out of the URL, if this page load is one. */
export function takeAnswer(): { grant?: CodeGrant; problem?: string } {
  const params = new URLSearchParams(location.search);
  const [code, error] = [params.get("code"), params.get("error")];
  if (code === null && error === null) return {};
  const attempt = pending.value ? (JSON.parse(pending.value) as Attempt) : undefined;
  pending.set("");
  replaceUrl(`/${attempt?.hash ?? ""}`);
  // Anybody can make such a link, so nothing of it is used or shown before the state matches.
  if (params.get("state") !== attempt?.state) return { problem: "this sign-in was not started in this tab" };
  if (code === null) return { problem: `the provider says: ${params.get("error_description") ?? error}` };
  return { grant: { code, code_verifier: attempt.verifier, redirect_uri: redirectUri() } };
}
