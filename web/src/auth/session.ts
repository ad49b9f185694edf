// Signing in and out, and keeping the identity current.
import { redeem, signInOptions, whoami } from "../api/auth";
import { ApiError } from "../api/http";
import { rightsInDoubt, token, unauthenticated } from "../api/token";
import type { GetIdentityResponse } from "../api/types";
import { href, replaceUrl } from "../app/router";
import { Store, tabValue } from "../lib/store";
import { takeAnswer } from "./oidc";
import { hasAuth, identity, lastScope } from "./rights";

const REFRESH_MS = 15_000;
const RETRY_MS = 2000;
const OPEN: GetIdentityResponse = {
  auth_enabled: false,
  principal: "",
  groups: [],
  token_groups: [],
  grants: [],
  permissions: [],
  warnings: [],
};

/** What is shown while nobody is let in. */
export type Entrance =
  | { state: "waiting"; error?: ApiError }
  | {
      state: "sign-in";
      reason?: string;
      /** Who the person is without a token, if the node lets them in so. */
      guest?: GetIdentityResponse;
    };

export const entrance = new Store<Entrance>({ state: "waiting" });

/** Rises with each sign-in and sign-out, so that an answer for an earlier one is dropped. */
let generation = 0;
let refreshing = false;

/** The last person with a token in this tab, and the page that they left. Both outlast the trip to a provider. */
const lastPrincipal = tabValue("principal");
const leftPage = tabValue("page");

/** A person comes back to their own page, and a link that was opened meanwhile stays. Anyone else starts at home. */
function leavePageOfOthers({ principal }: GetIdentityResponse): void {
  if (lastPrincipal.value && lastPrincipal.value !== principal) {
    lastScope.set("");
    if (leftPage.value === location.hash) replaceUrl(href(""));
  }
  leftPage.set("");
}

export function enter(as: GetIdentityResponse, bearer = ""): void {
  generation++;
  leavePageOfOthers(as);
  lastPrincipal.set(bearer && as.principal);
  token.set(bearer);
  entrance.set({ state: "waiting" });
  identity.set(as);
}

/** Forgets the token and shows the sign-in page. */
function leave(reason?: string): void {
  const current = ++generation;
  if (token.value) leftPage.set(location.hash);
  token.set("");
  entrance.set({ state: "sign-in", reason });
  identity.set(undefined);
  whoami("").then(
    (guest) => current === generation && entrance.set({ state: "sign-in", reason, guest }),
    () => undefined,
  );
}

export const signOut = () => leave();

export async function signIn(bearer: string): Promise<void> {
  const current = ++generation;
  try {
    // Keys and JWTs have no others, and a subprotocol cannot have all that a header can.
    if (!/^[\w.-]+$/.test(bearer)) throw new ApiError("a token has only ASCII letters, digits and . _ -");
    const found = await whoami(bearer);
    if (current === generation) enter(found, bearer);
  } catch (error) {
    if (current === generation) leave(`Sign-in failed: ${ApiError.from(error).message}`);
  }
}

async function refresh(): Promise<void> {
  if (refreshing || entrance.value.state === "sign-in") return;
  const current = generation;
  refreshing = true;
  try {
    const isOpen = !hasAuth() && !(await signInOptions()).auth_enabled;
    const found = isOpen ? OPEN : await whoami(token.value);
    if (current !== generation || JSON.stringify(found) === JSON.stringify(identity.value)) return;
    enter(found, isOpen ? "" : token.value);
  } catch (error) {
    if (current !== generation || identity.value) return;
    entrance.set({ state: "waiting", error: ApiError.from(error) });
    setTimeout(() => void refresh(), RETRY_MS);
  } finally {
    refreshing = false;
  }
}

export async function startSession(): Promise<void> {
  unauthenticated.subscribe((reason) => {
    if (entrance.value.state === "sign-in") return;
    if (token.value) leave(`You were signed out: ${reason}`);
    // On a first visit nothing has gone wrong.
    else leave(identity.value && `Sign in to go on: ${reason}`);
  });
  rightsInDoubt.subscribe(() => void refresh());
  setInterval(() => !document.hidden && identity.value && void refresh(), REFRESH_MS);

  const { grant, problem } = takeAnswer();
  const fail = (reason: string) => leave(`Sign-in failed: ${reason}`);
  if (grant) await redeem(grant).then(signIn, (error: unknown) => fail(ApiError.from(error).message));
  else if (problem && !token.value) fail(problem);
  else await refresh();
}
