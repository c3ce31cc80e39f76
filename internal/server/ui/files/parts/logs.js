// The log viewer with its filters. The filters are in the URL, and the daemon applies them.
import { Restricted } from "../actions/button.js";
import { path, withQuery } from "../core/api.js";
import * as format from "../core/format.js";
import { classes, html, useEffect, useLayoutEffect, useMemo, useRef, useState } from "../core/html.js";
import { presets, setPreset, useRange } from "../core/range.js";
import { setQuery, useQuery } from "../core/router.js";
import { stripEscapes } from "./ansi.js";
import { Empty, IconButton, Notice, Search, Select, State } from "./basics.js";
import { LogLine } from "./logline.js";
import { maxLines, useLog } from "./logstream.js";
import { PeriodDialog } from "./range.js";

// searchDepth is the number of lines per instance that a filter covers without a time range.
const searchDepth = 20_000;

const levels = [["", "All levels"], ["info", "Info and above"], ["warn", "Warnings and errors"], ["error", "Errors"]];

function useDebounced(value) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), 300);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

// patternOf returns null if the browser's syntax differs from the daemon's.
function patternOf(search) {
  try {
    return search ? new RegExp(search, "gi") : null;
  } catch {
    return null;
  }
}

/** @param {LogEntry[]} lines */
function download(lines, name) {
  const text = lines.map((line) => `${line.at ?? ""} ${line.source} | ${stripEscapes(line.text ?? "")}\n`);
  const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(new Blob(text, { type: "text/plain" })), download: name + ".log" });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

// Lines follows the end of the log. Scrolling up freezes it, so that lines stay in place.
/** @param {Props<{lines: NumberedLogEntry[]}>} props */
function Lines({ lines, search, wrap }) {
  const element = useRef();
  const [frozen, setFrozen] = useState(null);
  /** @type {NumberedLogEntry[]} */
  const shown = frozen ?? lines;
  // Preact skips a row whose node it has already rendered.
  const rows = useMemo(() => ({ pattern: patternOf(search), of: new WeakMap() }), [search]);
  /** @param {NumberedLogEntry} line */
  const row = (line) => rows.of.get(line) ?? rows.of.set(line, html`<${LogLine} key=${line.id} line=${line} pattern=${rows.pattern} />`).get(line);
  useLayoutEffect(() => {
    if (frozen) return undefined;
    const toEnd = () => element.current.scrollTo(element.current.scrollLeft, element.current.scrollHeight);
    const resizes = new ResizeObserver(toEnd);
    resizes.observe(element.current);
    toEnd();
    return () => resizes.disconnect();
  }, [shown, frozen, wrap]);
  const scrolled = ({ target }) => setFrozen(target.scrollHeight - target.scrollTop - target.clientHeight > 24 ? shown : null);
  const width = Math.max(...shown.map((line) => line.source.length + (line.failed ? 9 : 0)));
  return html`
    <div class=${classes("log", wrap && "wrap")} style=${{ "--source": Math.min(width, 32) + "ch" }} ref=${element} onScroll=${scrolled} role="log" aria-live="off" aria-label="Log lines" tabindex="0">${shown.map(row)}</div>
    ${frozen && html`<button type="button" class="primary log-resume" onClick=${() => setFrozen(null)}>Jump to latest</button>`}`;
}

function TimeFilter({ range, limited }) {
  const [editing, setEditing] = useState(false);
  const [from, to] = range.bounds();
  const options = [["", "Latest"], ...[...presets.keys()].map((name) => [name, "Last " + name])];
  if (!range.preset) options.push(["fixed", `${format.time(from)} to ${format.time(to)}`]);
  return html`
    <${Select} label="Time range" options=${options} value=${limited ? (range.preset ?? "fixed") : ""} onChange=${setPreset} />
    <${IconButton} icon="calendar" label="Choose a time range" onClick=${() => setEditing(true)} />
    ${editing && html`<${PeriodDialog} from=${from} to=${to} onClose=${() => setEditing(false)} />`}`;
}

function Viewer({ service, instance, instances, nginx, children }) {
  const query = useQuery();
  const range = useRange();
  const search = useDebounced(query.q ?? "");
  const [wrap, setWrap] = useState(true);
  const follow = Boolean(range.preset);
  const limited = !follow || presets.has(query.range);
  const filter = { instance: instance ?? query.instance, level: query.level, grep: search && "(?i)" + search, nginx: nginx || undefined };
  const filtered = Boolean(search || query.level);
  const key = JSON.stringify([service, filter, limited && range.key]);
  const { lines, notices = [], omitted, error, connected } = useLog(key, () => {
    const [since, until] = range.bounds().map(format.iso);
    const period = !follow ? { since, until } : limited ? { since } : { tail: filtered ? searchDepth : maxLines };
    return withQuery(service ? path("v1/logs/{service}", service) : "v1/logs", { ...filter, ...period, format: "json", limit: maxLines, follow, alive: follow });
  }, follow);
  const sources = [...new Set([...(instances ?? []), ...(lines ?? []).map((line) => line.source)])].sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  return html`
    <div class="toolbar">
      ${children}
      ${!instance && html`<${Select} name="instance" label=${nginx ? "Host" : "Instance"} options=${[["", nginx ? "All hosts" : "All instances"], ...sources.map((name) => [name, name])]} />`}
      <${Select} name="level" label="Level" options=${levels} />
      <${TimeFilter} range=${range} limited=${limited} />
      <${Search} label="Filter by regular expression" />
    </div>
    ${error && html`<${Notice} tone="bad">${format.errorText({ message: error.message.replaceAll("(?i)", "").replace(/^grep ".*": error parsing regexp/, "invalid regular expression"), hint: error.hint })}<//>`}
    ${notices.map((notice) => html`<${Notice} tone="warn">${format.capitalize(notice)}<//>`)}
    <section class="panel log-panel" aria-label="Log">
      <header>
        ${follow && lines && html`<${State} tone=${connected ? "good" : "warn"}>${connected ? "Live" : "Disconnected"}<//>`}
        <span class="muted">
          ${lines && (omitted > 0 ? "Last " : "") + format.plural(lines.length, "line")}
          ${lines && filtered && !limited && ` among the last ${format.integer(searchDepth)} of each log`}
        </span>
        <div class="buttons">
          <button type="button" class="small" aria-pressed=${wrap} onClick=${() => setWrap(!wrap)}>Wrap</button>
          <${IconButton} icon="download" label="Download these lines" disabled=${!lines?.length} onClick=${() => download(lines, instance ?? service ?? "supervisord")} />
        </div>
      </header>
      ${lines?.length > 0 && html`<${Lines} key=${key} lines=${lines} search=${search} wrap=${wrap} />`}
      ${!lines && !error && html`<div class="loading" role="status">Loading…</div>`}
      ${lines?.length === 0 && html`
        <${Empty} title=${filtered ? "No lines match" : "No log lines"}>
          ${filtered
            ? html`<button type="button" onClick=${() => setQuery({ q: null, level: null })}>Clear the filters</button>`
            : "Logs are available while a container exists. The last lines of recent instances are saved."}
        <//>`}
    </section>`;
}

// Logs shows the lines of a service, of one of its instances, or of all services. With
// nginx, it shows the access and error logs. children are additional filters.
export const Logs = (props) => html`<${Restricted} role="read" what="read logs"><${Viewer} ...${props} /><//>`;
