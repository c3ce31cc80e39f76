// Current problems, the alerts raised for them, silences and receivers.
import { ActionButton } from "../actions/button.js";
import { endSilence, silence } from "../actions/catalog.js";
import { useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { Ago, Empty, Header, Loaded, Panel, State, Tag, Time } from "../parts/basics.js";
import { Problems } from "../parts/problems.js";
import { Table } from "../parts/table.js";

/** @type {Column<api.Alert>[]} */
const alertColumns = [
  { title: "Severity", class: "lead", cell: (a) => html`<${State} state=${a.severity} />` },
  { title: "Since", class: "muted lead", cell: (a) => html`<${Time} at=${a.since} />` },
  { title: "Problem", class: "grow prose", cell: (a) => format.localTimes(a.summary) },
  {
    title: "", class: "tools",
    cell: (a) => (a.silenced_until ? html`<${Tag} title=${"Until " + format.time(a.silenced_until)}>Silenced<//>` : html`<${ActionButton} action=${silence(a.subject)} small />`),
  },
];

/** @param {api.Alert[]} alerts */
const worstFirst = (alerts) => ["error", "warning", "info"].flatMap((severity) => alerts.filter((a) => a.severity === severity));

/** @type {Column<api.StateSilence>[]} */
const silenceColumns = [
  { title: "Subject", class: "name lead", cell: (s) => s.subject },
  { title: "Until", class: "lead", cell: (s) => html`<${Time} at=${s.until} />` },
  { title: "By", class: "grow prose muted", cell: (s) => s.by },
  { title: "", class: "tools", cell: (s) => html`<${ActionButton} action=${endSilence(s.subject)} small />` },
];

// Only the leader has the delivery status.
/** @returns {Column<api.ExchangeReceiver>[]} */
const receiverColumns = (leads) => [
  { title: "Receiver", class: "name lead", cell: (r) => r.name },
  { title: "Type", class: "lead", cell: (r) => r.type },
  {
    title: "Delivery", class: "grow prose",
    cell: (r) => {
      if (r.error) return html`<${State} tone="bad">${r.error}<//>`;
      return r.last_sent ? html`<${State} tone="good">Last sent <${Ago} at=${r.last_sent} /><//>` : html`<span class="muted">${leads ? "Nothing sent yet" : "Shown on the leader"}</span>`;
    },
  },
];

const List = ({ title, empty, hint, ...table }) => html`
  <${Panel} title=${title} note=${table.rows.length || undefined}>
    <div class="stacked"><${Table} label=${title} empty=${html`<${Empty} title=${empty}>${hint}<//>`} ...${table} /></div>
  <//>`;

export function Alerts() {
  const { problems, raft } = useStatus();
  return html`
    <${Header} title="Alerts" detail="A problem that lasts becomes an alert, which is sent to the receivers."><${ActionButton} action=${{ ...silence(), label: "New silence", confirm: "Silence" }} /><//>
    <${Problems} problems=${problems} limit=${20} />
    <${Loaded} result=${useGet("v1/alerts")}>
      ${(/** @type {api.Alerts} */ { alerts, silences, receivers }) => html`
        <${List} title="Active alerts" columns=${alertColumns} rows=${worstFirst(alerts)} rowKey=${(/** @type {api.Alert} */ a) => `${a.key} ${a.subject}`} empty="No active alerts" />
        <${List} title="Silences" columns=${silenceColumns} rows=${silences} rowKey=${(/** @type {api.StateSilence} */ s) => s.subject} empty="Nothing is silenced" />
        <${List} title="Receivers" columns=${receiverColumns(raft.is_leader)} rows=${receivers} empty="No receivers"
          hint=${html`Set <code>x-supervisor.notify</code> to get alerts by email, Slack, PagerDuty or webhook.`} />`}
    <//>`;
}
