// One log line: its time, source, level and text.
import * as format from "../core/format.js";
import { classes, html, useState } from "../core/html.js";
import { spans, stripEscapes } from "./ansi.js";

// These fields of a JSON line repeat the columns.
const repeated = new Set(["time", "ts", "timestamp", "@timestamp", "level", "severity", "lvl", "levelname"]);

// parseObject returns the object that a line consists of, or null.
function parseObject(text) {
  if (!/^\s*\{.*\}\s*$/s.test(text)) return null;
  // A 64-bit ID must keep its digits.
  const exact = (key, value, context) => (Math.abs(value) > Number.MAX_SAFE_INTEGER && typeof value === "number" && JSON.rawJSON ? JSON.rawJSON(context.source) : value);
  try {
    return JSON.parse(text, exact);
  } catch {
    return null;
  }
}

// highlight marks the matches of a regular expression, if there is one.
function highlight(text, pattern) {
  if (!pattern || text.length > 2000) return text;
  const parts = [];
  let start = 0;
  for (const match of text.matchAll(pattern)) {
    if (!match[0]) continue;
    parts.push(text.slice(start, match.index), html`<mark>${match[0]}</mark>`);
    start = match.index + match[0].length;
  }
  return [...parts, text.slice(start)];
}

function Structured({ object, level, pattern }) {
  const [open, setOpen] = useState(false);
  const name = ["msg", "message"].find((key) => typeof object[key] === "string");
  const show = (value) => highlight(stripEscapes(typeof value === "string" && /^\S+$/.test(value) ? value : JSON.stringify(value)), pattern);
  const fields = Object.entries(object).filter(([key]) => key !== name && !(level && repeated.has(key)));
  return html`
    <button type="button" class="log-json" aria-expanded=${open} aria-label="Show JSON" onClick=${() => setOpen(!open)}>{}</button>
    ${name && highlight(stripEscapes(object[name]), pattern)}
    ${fields.map(([key, value]) => html`${" "}<span class="log-key">${stripEscapes(key)}=</span>${show(value)}`)}
    ${open && html`<pre>${stripEscapes(JSON.stringify(object, null, 2))}</pre>`}`;
}

// sourceColor gives each instance of a service its own color, the same as in charts.
function sourceColor(name) {
  const slot = Number(name.match(/-(\d+)$/)?.[1] ?? 1);
  return `var(--series-${((slot + 7) % 8) + 1})`;
}

/** @param {Props<{line: LogEntry}>} props */
export function LogLine({ line, pattern }) {
  const text = line.text ?? "";
  const object = parseObject(text);
  return html`
    <div class=${classes("log-line", line.level)}>
      <time datetime=${line.at}>${line.at && format.preciseTime(line.at)}</time>
      <span class="log-source" style=${{ borderColor: sourceColor(line.source) }}>${line.source}${line.failed && html`<span class="bad"> (failed)</span>`}</span>
      <span class="log-level">${line.level}</span>
      <span class="log-text">
        ${object
          ? html`<${Structured} object=${object} level=${line.level} pattern=${pattern} />`
          : spans(text).map((span) => html`<span class=${span.classes}>${highlight(span.text, pattern)}</span>`)}
      </span>
    </div>`;
}
