// Search for any service, instance, host or view by name.
import { isJob, useStatus } from "../core/cluster.js";
import { matches } from "../core/format.js";
import { html, useState } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { href } from "../core/router.js";
import { Dialog } from "./dialog.js";
import { Icon } from "./icon.js";

const maxResults = 10;

export function Palette({ sections, onClose }) {
  const status = useStatus();
  const instances = useGet("v1/instances", { every: 0 }).data?.instances ?? [];
  const [search, setSearch] = useState("");
  const [index, setIndex] = useState(0);
  const entry = (name, kind, icon, to, more = []) => ({ name, kind, icon, to, more });
  const rank = (e) => (e.name.toLowerCase() === search.toLowerCase() ? 0 : e.name.toLowerCase().startsWith(search.toLowerCase()) ? 1 : 2);
  const found = [
    ...status.services.map((s) => (isJob(s) ? entry(s.name, "Job", "jobs", ["jobs", s.name]) : entry(s.name, "Service", "overview", ["services", s.name], s.hostnames))),
    ...status.hosts.map((h) => entry(h.name, "Host", "hosts", ["hosts", h.name], [h.address])),
    ...(status.databases ?? []).map((d) => entry(d.name, "Database", "databases", ["databases", d.name])),
    ...sections.map((s) => entry(s.title, "Page", s.icon, [s.name])),
    ...instances.map((i) => entry(i.name, "Instance", "instances", ["instances", i.name])),
  ].filter((e) => matches(search, [e.name, e.kind, e.more])).sort((a, b) => rank(a) - rank(b)).slice(0, maxResults);
  const selected = Math.min(index, found.length - 1);

  function open(e) {
    onClose();
    location.hash = href(e.to);
  }
  function pressed(event) {
    const move = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (move && found.length > 0) setIndex((selected + move + found.length) % found.length);
    else if (event.key === "Enter" && found.length > 0) open(found[selected]);
    else return;
    event.preventDefault();
  }
  function typed(event) {
    setSearch(event.target.value);
    setIndex(0);
  }
  return html`
    <${Dialog} title="Search" kind="palette" onClose=${onClose}>
      <input role="combobox" aria-expanded="true" aria-controls="results" aria-activedescendant=${"result-" + selected} aria-label="Search"
        placeholder="Search services, instances, hosts and pages" spellcheck=${false} value=${search} onInput=${typed} onKeyDown=${pressed} />
      <ul id="results" role="listbox" aria-label="Results">
        ${found.map((e, n) => html`
          <li id=${"result-" + n} role="option" aria-selected=${n === selected} onClick=${() => open(e)}><${Icon} name=${e.icon} />${e.name}<span class="muted">${e.kind}</span></li>`)}
      </ul>
      ${found.length === 0 && html`<p class="empty">Nothing matches.</p>`}
    <//>`;
}
