import { request } from "./http";
import type { ExchangedCode, GetIdentityResponse, SignIn } from "./types";

export interface CodeGrant {
  code: string;
  code_verifier: string;
  redirect_uri: string;
}

export const signInOptions = (signal?: AbortSignal) => request<SignIn>("/auth/sign-in", { signal }, "");

export async function redeem(grant: CodeGrant): Promise<string> {
  const init = { method: "POST", body: JSON.stringify(grant), headers: { "Content-Type": "application/json" } };
  return (await request<ExchangedCode>("/auth/sign-in", init, "")).token;
}

/** Without a token it asks for anonymous, or for the browser's client certificate. */
export const whoami = (token: string) => request<GetIdentityResponse>("/auth/whoami", {}, token);
