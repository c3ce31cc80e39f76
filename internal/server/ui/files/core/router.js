// The URL after the "#" names the view and holds its filters: #/services/web/logs?level=error.
import { withQuery } from "./api.js";
import { createStore, useStore } from "./store.js";

function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function parse() {
  const [, path, search] = location.hash.match(/^#?\/?([^?]*)\??(.*)$/s);
  const [section = "", ...rest] = path.split("/").map(decode);
  return { path, section, rest, query: Object.fromEntries(new URLSearchParams(search)) };
}

export const route = createStore(parse());
export const reroute = () => route.set(parse());

export const useQuery = () => useStore(route).query;

// href returns the link to a view.
export const href = (parts, query = {}) => withQuery("#/" + parts.map(encodeURIComponent).join("/"), query);

// setQuery changes parameters of the current view. With push, the Back button undoes it.
export function setQuery(changes, { push = false } = {}) {
  const { path, query } = route.get();
  history[push ? "pushState" : "replaceState"](null, "", withQuery("#/" + path, { ...query, ...changes }));
  reroute();
}
