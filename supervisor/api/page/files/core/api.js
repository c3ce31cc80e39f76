// The client of the daemon's API. Paths are relative to the page, so that it works
// behind a proxy under any prefix.
import { createStore, saved } from "./store.js";

// ApiError is an error response, or a failure to get a response if status is 0.
export class ApiError extends Error {
  constructor(status, body) {
    super(body.error || `the daemon returned status ${status}`);
    this.status = status;
    this.hint = body.hint || "";
  }
}

// denials counts the responses that rejected the caller's credentials or role.
export const denials = createStore(0);

// path is a template tag that escapes each value as one path segment.
export const path = (texts, ...values) => String.raw({ raw: texts }, ...values.map(encodeURIComponent));

// withQuery appends the parameters that have a value.
export function withQuery(base, values) {
  const query = new URLSearchParams(Object.entries(values).filter(([, value]) => value !== undefined && value !== null && value !== "")).toString();
  return query ? `${base}?${query}` : base;
}

async function call(method, url, body, signal, key = saved.get("key")) {
  const request = { method, headers: key ? { Authorization: "Bearer " + key } : {}, cache: "no-store", signal };
  if (body !== undefined) {
    request.body = JSON.stringify(body);
    request.headers["Content-Type"] = "application/json";
  }
  let response;
  try {
    response = await fetch(url, request);
  } catch (err) {
    throw new ApiError(0, { error: err.name === "TimeoutError" ? "the daemon did not respond in time" : "the daemon is unreachable" });
  }
  if (response.ok) return response;
  if ([401, 403, 429].includes(response.status) && url !== "v1/whoami") denials.set(denials.get() + 1);
  throw new ApiError(response.status, await response.json().catch(() => ({})));
}

export const get = async (url, timeout = 30_000) => (await call("GET", url, undefined, AbortSignal.timeout(timeout))).json();

// getAs uses another key than the stored one.
export const getAs = async (key, url) => (await call("GET", url, undefined, AbortSignal.timeout(30_000), key)).json();

// send has no timeout, because a deploy responds only after its images are pulled.
export const send = async (method, url, body = {}) => (await call(method, url, body)).json();

// stream yields the objects of a response that has one JSON object per line.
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
