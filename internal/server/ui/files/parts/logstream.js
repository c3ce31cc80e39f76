// Reads log lines from the API, in time order.
import { stream } from "../core/api.js";
import { useEffect, useState } from "../core/html.js";
import { useStore, visible } from "../core/store.js";

// maxLines is the number of lines to retain.
export const maxLines = 1000;

const drawEvery = 250;
const reconnectAfter = 3000;

let lastID = 0;

// insert adds a line by its time. Hosts deliver new lines with different delays.
/** @type {(lines: NumberedLogEntry[], entry: LogEntry) => void} */
function insert(lines, entry) {
  const at = entry.at ?? "";
  const order = at.slice(0, 19) + (at.match(/\.(\d+)/)?.[1] ?? "").padEnd(9, "0");
  const after = lines.findLastIndex((line) => line.order <= order);
  lines.splice(after + 1, 0, { ...entry, order, id: ++lastID });
}

// read calls publish with the state of the log until the response ends.
async function read(url, signal, publish) {
  const log = { lines: [], notices: [], omitted: 0 };
  let caughtUp = false;
  let timer;
  const flush = () => {
    clearTimeout(timer);
    timer = undefined;
    log.omitted += log.lines.splice(0, Math.max(0, log.lines.length - maxLines)).length;
    publish({ ...log, lines: [...log.lines] });
  };
  try {
    for await (const entry of stream(url, signal)) {
      if (entry.caught_up) [caughtUp, log.omitted] = [true, entry.omitted ?? 0];
      else if (entry.notice) log.notices = [...log.notices.slice(-4), entry.notice];
      else insert(log.lines, entry);
      if (caughtUp) timer ??= setTimeout(flush, entry.caught_up ? 0 : drawEvery);
    }
  } finally {
    if (timer) flush();
  }
  if (!caughtUp) throw new Error("the response was interrupted");
}

// useLog returns {lines, notices, omitted, error, connected}. makeURL is called for each
// connection, and key identifies its query. A followed log reconnects, and is closed
// while the tab is in the background.
/** @returns {{lines?: NumberedLogEntry[], notices?: string[], omitted?: number, error?: Failure, connected?: boolean}} */
export function useLog(key, makeURL, follow) {
  const [state, setState] = useState(/** @type {ReturnType<typeof useLog> & {key?: string}} */ ({}));
  const active = useStore(visible) || !follow;
  useEffect(() => {
    if (!active) return undefined;
    const stopping = new AbortController();
    const update = (change) => !stopping.signal.aborted && setState((old) => ({ ...(old.key === key && old), key, ...change }));
    let timer;
    async function connect() {
      let error;
      try {
        await read(makeURL(), stopping.signal, (log) => update({ ...log, error: undefined, connected: true }));
      } catch (err) {
        error = err;
      }
      update({ connected: false, error });
      const rejected = error?.status >= 400 && error.status < 500 && error.status !== 429;
      if (follow && !rejected && !stopping.signal.aborted) timer = setTimeout(connect, reconnectAfter);
    }
    connect();
    return () => {
      stopping.abort();
      clearTimeout(timer);
    };
  }, [key, active]);
  return state.key === key ? state : {};
}
