// The cluster-wide logs, events and audit trail.
import { Restricted } from "../actions/button.js";
import { withQuery } from "../core/api.js";
import { useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html, useState } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { useRange } from "../core/range.js";
import { href, setQuery, useQuery } from "../core/router.js";
import { Empty, Header, IconButton, Loaded, Panel, Search, Select, State, Time } from "../parts/basics.js";
import { EventTable, kindName, useEvents } from "../parts/events.js";
import { Logs } from "../parts/logs.js";
import { PeriodDialog } from "../parts/range.js";
import { Table } from "../parts/table.js";
import { LogSource } from "./service.js";

/** @param {{name: string}[]} items */
const choices = (all, items) => [["", all], ...items.map((item) => [item.name, item.name])];

export function AllLogs({ name }) {
  const query = useQuery();
  const choose = (service) => location.assign(href(service ? ["logs", service] : ["logs"], { ...query, instance: null }));
  return html`
    <${Header} title="Logs" />
    <${Logs} service=${name} nginx=${query.source === "nginx"}>
      <${Select} label="Service" options=${choices("All services", useStatus().services)} value=${name ?? ""} onChange=${choose} />
      <${LogSource} />
    <//>`;
}

const severities = [["", "Any severity"], ["warning", "Warnings and errors"], ["error", "Errors"]];

export function AllEvents() {
  const { services, hosts } = useStatus();
  const { q, service, host, severity } = useQuery();
  const range = useRange("24h");
  const [editing, setEditing] = useState(false);
  const [from, to] = range.bounds();
  const result = useEvents({ service, host, severity, limit: 1000, ...(!range.preset && { since: format.iso(from), until: format.iso(to) }) });
  const periods = [["", "Any time"], ...(range.preset ? [] : [["fixed", `${format.time(from)} to ${format.time(to)}`]])];
  const filtered = q || service || host || severity || !range.preset;
  return html`
    <${Header} title="Events" />
    <div class="toolbar">
      <${Select} name="service" label="Service" options=${choices("All services", services)} />
      <${Select} name="host" label="Host" options=${choices("All hosts", hosts)} />
      <${Select} name="severity" label="Severity" options=${severities} />
      <${Select} label="Time range" options=${periods} value=${range.preset ? "" : "fixed"} onChange=${() => setQuery({ from: null, to: null })} />
      <${IconButton} icon="calendar" label="Choose a time range" onClick=${() => setEditing(true)} />
      <${Search} label="Filter events" />
    </div>
    ${editing && html`<${PeriodDialog} from=${from} to=${to} onClose=${() => setEditing(false)} />`}
    <${Panel}>
      <${Loaded} result=${result}>
        ${(/** @type {api.StateEvent[]} */ events) => html`<${EventTable} events=${events.filter((e) => format.matches(q, [e.message, e.kind, kindName(e.kind)]))} empty=${filtered ? "No event matches" : undefined} />`}
      <//>
    <//>`;
}

/** @type {Column<api.StateAuditEntry>[]} */
const auditColumns = [
  { title: "Time", class: "muted lead", cell: (e) => html`<${Time} at=${e.at} />` },
  { title: "Who", class: "lead", cell: (e) => e.who },
  { title: "From", class: "wide muted", cell: (e) => e.from },
  { title: "Request", class: "grow prose", cell: (e) => html`<code>${e.action}</code> <span class="muted">${e.detail}</span>` },
  { title: "Result", class: "lead", cell: (e) => (e.status && e.from !== "file" ? html`<${State} tone=${e.status < 400 ? "good" : "bad"}>${e.status}<//>` : format.none) },
];

const AuditTable = () => {
  const { q } = useQuery();
  return html`
    <${Panel} title="Requests" tools=${html`<${Search} label="Filter requests" />`}>
      <${Loaded} result=${useGet(withQuery("v1/audit", { limit: 500 }), { every: 10_000 })}>
        ${(/** @type {api.Audit} */ { entries }) => html`
          <div class="stacked">
            <${Table} label="Audit trail" columns=${auditColumns} rows=${entries.filter((e) => format.matches(q, [e.who, e.from, e.action, e.detail])).reverse()}
              empty=${html`<${Empty} title=${q ? "No request matches" : "No changes have been requested yet"} />`} />
          </div>`}
      <//>
    <//>`;
};

export const Audit = () => html`<${Header} title="Audit trail" /><${Restricted} role="admin" what="see the audit trail"><${AuditTable} /><//>`;
