// Polling. The web UI holds no connection open except for logs, because browsers allow
// only six connections to a server across all tabs.
import { get } from "./api.js";
import { useEffect, useRef, useState } from "./html.js";
import { createStore, visible } from "./store.js";

const refreshes = createStore(0);

// refresh makes every poll run immediately.
export const refresh = () => refreshes.set(refreshes.get() + 1);

// poll calls task repeatedly, never concurrently, until the returned function is
// called. In a background tab it uses the interval whileHidden, or else pauses.
export function poll(task, every, whileHidden) {
  let timer;
  let running = false;
  let again = false;
  let stopped = false;
  async function run() {
    again = running;
    if (running) return;
    clearTimeout(timer);
    running = true;
    await task();
    running = false;
    const wait = again ? 1 : visible.get() ? every : whileHidden;
    if (!stopped && wait) timer = setTimeout(run, wait);
  }
  const subscriptions = [refreshes.subscribe(run), visible.subscribe(() => visible.get() && run())];
  run();
  return () => {
    stopped = true;
    clearTimeout(timer);
    for (const unsubscribe of subscriptions) unsubscribe();
  };
}

// useLoad returns {data, error} from load, which runs when key changes and then at an
// interval. A null key loads nothing. After an error, data is the last result. With keep,
// data also stays while the result for another key is loading.
/** @type {<T>(key: string, load: () => Promise<T>, options?: {every?: number, keep?: boolean}) => Loading<T>} */
export function useLoad(key, load, { every = 3000, keep = false } = {}) {
  const [result, setResult] = useState(/** @type {Loading<any> & {key?: string}} */ ({}));
  const latest = useRef();
  latest.current = load;
  useEffect(() => {
    if (key === null) return undefined;
    let current = true;
    const stop = poll(async () => {
      try {
        const data = await latest.current();
        if (current) setResult({ key, data });
      } catch (error) {
        if (current) setResult((old) => ({ key, error, data: old.key === key ? old.data : undefined }));
      }
    }, every);
    return () => {
      current = false;
      stop();
    };
  }, [key, every]);
  if (result.key === key) return result;
  return keep && key !== null ? { data: result.data } : {};
}

// useGet polls one URL.
/** @type {<R extends keyof api.GET>(url: R, options?: {every?: number, keep?: boolean}) => Loading<api.GET[R]["response"]>} */
export const useGet = (url, options) => useLoad(url, () => get(url), options);
