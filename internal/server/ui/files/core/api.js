// The client of the daemon's API. Paths are relative to the page, so that it works
// behind a proxy under any prefix.
import { inProject } from "./project.js";
import { createStore, saved } from "./store.js";

// ApiError is an error response, or a failure to get a response if status is 0.
export class ApiError extends Error {
  /** @param {Partial<api.ExchangeError>} body */
  constructor(status, body) {
    super(body.error || `the daemon returned status ${status}`);
    this.status = status;
    this.hint = body.hint || "";
  }
}

// denials counts the responses that rejected the caller's credentials or role.
export const denials = createStore(0);

// path fills in a route's parameters, each escaped as one segment. Its result keeps the
// route's type, which selects the types of the request and the response.
/** @type {<R extends keyof api.GET | keyof api.POST>(route: R, ...values: (string | number)[]) => R} */
export const path = (route, ...values) => /** @type {any} */ (route.replace(/\{\w+\}/g, () => encodeURIComponent(values.shift())));

// withQuery appends the parameters that have a value.
/** @type {<R extends string>(base: R, values: object) => R} */
export function withQuery(base, values) {
  const query = new URLSearchParams(Object.entries(values).filter(([, value]) => value !== undefined && value !== null && value !== "")).toString();
  return /** @type {any} */ (query ? `${base}?${query}` : base);
}

const deadline = (ms) => /** @type {any} */ (AbortSignal).timeout(ms);

async function call(method, url, body, signal, key = saved.get("key")) {
  /** @type {RequestInit} */
  const request = { method, headers: key ? { Authorization: "Bearer " + key } : {}, cache: "no-store", signal };
  if (body !== undefined) {
    request.body = JSON.stringify(body);
    request.headers["Content-Type"] = "application/json";
  }
  let response;
  try {
    response = await fetch(inProject(url), request);
  } catch (err) {
    throw new ApiError(0, { error: err.name === "TimeoutError" ? "the daemon did not respond in time" : "the daemon is unreachable" });
  }
  if (response.ok) return response;
  if ([401, 403, 429].includes(response.status) && url !== "v1/whoami") denials.set(denials.get() + 1);
  throw new ApiError(response.status, await response.json().catch(() => ({})));
}

/** @type {<R extends keyof api.GET>(url: R, timeout?: number) => Promise<api.GET[R]["response"]>} */
export const get = async (url, timeout = 30_000) => (await call("GET", url, undefined, deadline(timeout))).json();

// getAs uses another key than the stored one.
/** @type {<R extends keyof api.GET>(key: string, url: R) => Promise<api.GET[R]["response"]>} */
export const getAs = async (key, url) => (await call("GET", url, undefined, deadline(30_000), key)).json();

// send has no timeout, because a deploy responds only after its images are pulled.
export const send = async (method, url, body = {}) => (await call(method, url, body)).json();

/** @type {<R extends keyof api.POST>(url: R, body?: api.POST[R]["request"]) => Promise<api.POST[R]["response"]>} */
export const post = (url, body) => send("POST", url, body);

// stream yields the objects of a response that has one JSON object per line.
/** @returns {AsyncGenerator<LogEntry>} */
export async function* stream(url, signal) {
  const reader = (await call("GET", url, undefined, signal)).body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    for (const line of lines) if (line) yield JSON.parse(line);
  }
}
