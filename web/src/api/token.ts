import { Emitter, tabValue } from "../lib/store";

/** The bearer token; empty without one. */
export const token = tabValue("token");

/** The node does not accept the present token, or wants one. Carries its reason. */
export const unauthenticated = new Emitter<string>();

/** Fires when an answer suggests that the caller's permissions are no longer those that the page knows. */
export const rightsInDoubt = new Emitter();
