// Small components that all views share.
import * as format from "../core/format.js";
import { classes, html, useEffect } from "../core/html.js";
import { href, setQuery, useQuery } from "../core/router.js";
import { createStore } from "../core/store.js";
import { Icon } from "./icon.js";

// tones maps the states of services, hosts, releases and other objects to five tones.
// Each tone has its own icon, so that color is never the only signal.
const tones = new Map(Object.entries({
  good: ["healthy", "ready", "serving", "completed", "good", "promoted", "done", "joined"],
  warn: ["degraded", "draining", "paused", "overdue", "warning"],
  bad: ["down", "failed", "lost", "unhealthy", "avoided", "expired", "error"],
  busy: ["starting", "updating", "assigned", "rolling", "running", "pending", "requested", "deleting"],
  info: ["info"],
}).flatMap(([tone, states]) => states.map((state) => [state, tone])));

export const toneOf = (state) => tones.get(state) ?? "idle";

export const State = ({ state, tone = toneOf(state), title, pill, children }) => html`
  <span class=${classes("state", tone, pill && "pill")} title=${title}><${Icon} name=${tone} /><span>${children ?? format.capitalize(state)}</span></span>`;

export const Tag = ({ title, children }) => html`<span class="tag" title=${title}>${children}</span>`;

export const Link = ({ to, query, children, ...rest }) => html`<a href=${href(to, query)} ...${rest}>${children ?? to.at(-1)}</a>`;

export const Time = ({ at }) => (at ? html`<time datetime=${at} title=${format.relative(at)}>${format.time(at)}</time>` : format.none);

export const Ago = ({ at }) => (at ? html`<time datetime=${at} title=${format.time(at)}>${format.relative(at)}</time>` : format.none);

// Meter shows a fraction of a limit.
export function Meter({ share, label }) {
  if (!format.known(share)) return html`<span class="meter muted"><span class="value">${label ?? format.none}</span><span class="track unknown"></span></span>`;
  return html`
    <span class=${classes("meter", share >= 0.9 ? "bad" : share >= 0.8 && "warn")}>
      <span class="value">${label ?? format.percent(share)}</span>
      <span class="track"><span class="fill" style=${{ width: Math.min(100, share * 100) + "%" }}></span></span>
    </span>`;
}

// pageTitle is the name of the current view, for the browser's tab.
export const pageTitle = createStore("");

export function useTitle(title) {
  useEffect(() => pageTitle.set(title), [title]);
}

// Header is the top of a view. parent is the [section, name] that it belongs to.
export function Header({ title, parent, state, detail, children }) {
  useTitle(title);
  return html`
    <header class="page-header">
      <div>
        <div class="title">
          ${parent && html`<${Link} to=${parent[0]} class="parent">${parent[1]}<//><span class="slash" aria-hidden="true">/</span>`}
          <h1>${title}</h1>
          ${state}
        </div>
        ${detail && html`<p class="detail">${detail}</p>`}
      </div>
      <div class="buttons">${children}</div>
    </header>`;
}

export const Tabs = ({ base, tabs, current, query }) => html`
  <nav class="tabs" aria-label="Sections">
    ${tabs.map(([name, title]) => html`<${Link} to=${name ? [...base, name] : base} query=${query} aria-current=${name === current ? "page" : undefined}>${title}<//>`)}
  </nav>`;

export const Panel = ({ title, note, tools, padded, children }) => html`
  <section class="panel" aria-label=${title}>
    ${title && html`<header><h2>${title}</h2>${note && html`<span class="muted">${note}</span>`}<div class="buttons">${tools}</div></header>`}
    ${padded ? html`<div class="padded">${children}</div>` : children}
  </section>`;

export const Stats = ({ children }) => html`<dl class="stats">${children}</dl>`;

export const Stat = ({ label, note, tone, children }) => html`
  <div class="stat" data-stat=${label}><dt>${label}</dt><dd class=${classes("value", tone)}>${children}</dd>${note && html`<dd class="note">${note}</dd>`}</div>`;

// Facts lists [label, value] pairs, and omits those without a value.
export const Facts = ({ of }) => html`
  <dl class="facts">${of.filter(([, value]) => value || value === 0).map(([label, value]) => html`<div><dt>${label}</dt><dd>${value}</dd></div>`)}</dl>`;

export const Empty = ({ title, children }) => html`<div class="empty"><p class="empty-title">${title}</p>${children && html`<p>${children}</p>`}</div>`;

export const Notice = ({ tone = "info", tools, children }) => html`
  <div class=${"notice " + tone} role=${tone === "bad" ? "alert" : "status"}><${Icon} name=${tone} /><div>${children}</div>${tools && html`<div class="buttons">${tools}</div>`}</div>`;

// Loaded shows the result of useLoad by calling children with its data.
export const Loaded = ({ result: { data, error }, children }) => html`
  ${error && html`<${Notice} tone="bad">${format.errorText(error)}${data && " The data below may be out of date."}<//>`}
  ${data ? children(data) : !error && html`<div class="loading" role="status">Loading…</div>`}`;

// Stale warns that the parts which its children name were not updated. The page already
// has a notice if the daemon is unreachable.
/** @param {Props<{error: Failure}>} props */
export const Stale = ({ error, children }) => error?.status > 0 && html`<${Notice} tone="warn">${children} may be out of date: ${error.message}.<//>`;

export const NotFound = ({ title, parent, children }) => html`
  <${Header} title=${title} parent=${parent} />
  <${Panel}><${Empty} title="Not found">${children}<//><//>`;

// Search is a text input for the URL parameter q.
export const Search = ({ label }) => html`
  <label class="search">
    <${Icon} name="search" />
    <input type="search" data-search placeholder=${label} aria-label=${label} spellcheck=${false} value=${useQuery().q ?? ""} onInput=${(e) => setQuery({ q: e.target.value })} />
  </label>`;

// Select is a menu of [value, text] pairs for a URL parameter. The first is the default.
export function Select({ name, label, options, onChange = (value) => setQuery({ [name]: value }), value }) {
  const query = useQuery();
  const current = value ?? query[name] ?? "";
  const all = options.some(([one]) => one === current) ? options : [...options, [current, current]];
  return html`<select aria-label=${label} value=${current} onChange=${(e) => onChange(e.target.value)}>${all.map(([one, text]) => html`<option key=${one} value=${one}>${text}</option>`)}</select>`;
}

// Switch is a row of buttons, one for each [value, text] pair.
export const Switch = ({ label, options, value, onChange }) => html`
  <div class="switch" role="group" aria-label=${label}>
    ${options.map(([one, text]) => html`<button type="button" aria-pressed=${one === value} onClick=${() => onChange(one)}>${text}</button>`)}
  </div>`;

export const IconButton = ({ icon, label, ...rest }) => html`<button type="button" class="square" aria-label=${label} title=${label} ...${rest}><${Icon} name=${icon} /></button>`;
