// The signed-in identity. Its key is in localStorage, so a sign-in holds across tabs.
import { ApiError, denials, get, getAs, post, send } from "./api.js";
import { poll, refresh } from "./poll.js";
import { createStore, saved, useStore } from "./store.js";

// session is the response of v1/whoami, or null before the first one.
/** @type {Store<api.Identity>} */
export const session = createStore(null);

// sessionNotice explains why a sign-in failed or ended.
export const sessionNotice = createStore("");

const roles = ["none", "read", "deploy", "admin"];

// useRole reports whether the caller has at least a role.
export const useRole = (role) => roles.indexOf(useStore(session)?.role) >= roles.indexOf(role);

// identify updates the session, and forgets a key that no longer works.
export async function identify() {
  const key = saved.get("key");
  const who = await get("v1/whoami");
  if (key !== saved.get("key")) return;
  if (key && who.role === "none") {
    saved.set("key", null);
    sessionNotice.set("Your session has ended. Sign in again to make changes and read logs.");
  } else if (key) {
    sessionNotice.set("");
  }
  if (JSON.stringify(who) === JSON.stringify(session.get())) return;
  session.set(who);
  refresh();
}

// signInWithCode redeems the code of a link that supervisord ui printed.
export async function signInWithCode(code) {
  saved.set("key", (await post("v1/sign-in", { code })).key);
  await identify();
}

export async function signInWithToken(token) {
  if (!/^[\x21-\x7e]+$/.test(token)) throw new ApiError(400, { error: "a token has no spaces or special characters" });
  const who = await getAs(token, "v1/whoami");
  if (who.role === "none") throw new ApiError(403, { error: who.rejected });
  saved.set("key", token);
  await identify();
}

export async function signOut() {
  try {
    await send("DELETE", "v1/sign-in");
  } finally {
    saved.set("key", null);
  }
  await identify();
}

// The status poll reports a daemon that is unreachable.
const identifyQuietly = () => identify().catch(() => {});

// watchSession notices a sign-in in another tab, and a key that expires or is revoked.
export function watchSession() {
  const recheck = () => saved.get("key") && identifyQuietly();
  saved.watch("key", identifyQuietly);
  denials.subscribe(recheck);
  poll(recheck, 30_000);
}
