// The list of hosts, and the page of one.
import { ActionButton } from "../actions/button.js";
import { drain, resume } from "../actions/catalog.js";
import { useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { Ago, Facts, Header, Link, Loaded, Meter, NotFound, Panel, Stat, State, Stats, Tabs, toneOf } from "../parts/basics.js";
import { Events } from "../parts/events.js";
import { Metrics } from "../parts/metrics.js";
import { Problems } from "../parts/problems.js";
import { Table } from "../parts/table.js";
import { InstanceTable } from "./instances.js";

/** @type {(title: string, key: keyof api.HostUsage, hide?: string) => Column<api.Host>} */
const usage = (title, key, hide = "") => ({ title, numeric: true, class: "metered " + hide, sort: (h) => h.usage?.[key], cell: (h) => html`<${Meter} share=${h.usage?.[key]} />` });

/** @param {api.Host} h */
const roleOf = (h) => (h.pool ? "Pool host" : format.capitalize(h.role));

/** @type {Column<api.Host>[]} */
const columns = [
  { title: "Host", class: "name", sort: (h) => h.name, cell: (h) => html`<${Link} to=${["hosts", h.name]} />` },
  { title: "State", sort: (h) => h.state, cell: (h) => html`<${State} state=${h.state} />${h.lost_since && html`<span class="muted"> for ${format.age(h.lost_since)}</span>`}` },
  { title: "Role", class: "medium grow", sort: roleOf, cell: roleOf },
  { title: "Size", class: "wide muted", cell: (h) => `${format.cores(h.cpus)}, ${format.bytes(h.memory_bytes)}` },
  { title: "Version", class: "wide version", cell: (h) => html`<code>${h.version}</code>` },
  { title: "Instances", numeric: true, class: "medium", sort: (h) => h.instances, cell: (h) => h.instances },
  usage("CPU", "cpu"),
  usage("Memory", "memory"),
  usage("Disk", "disk", "medium"),
];

export const HostTable = ({ hosts }) => html`<${Table} label="Hosts" columns=${columns} rows=${hosts} sortBy="Host" rowClass=${(/** @type {api.Host} */ h) => "row-" + toneOf(h.state)} />`;

/** @type {Column<api.Link>[]} */
const linkColumns = [
  { title: "Service", class: "grow", cell: (l) => l.service || "Inbound from other hosts" },
  { title: "State", cell: (l) => html`<${State} state=${l.problem ? "down" : "healthy"} title=${l.problem} />` },
  { title: "Open", numeric: true, cell: (l) => format.integer(l.open) },
  { title: "Failed", numeric: true, class: "medium", cell: (l) => format.integer(l.failed) },
  { title: "Sent", numeric: true, class: "medium", cell: (l) => format.bytes(l.sent) },
  { title: "Received", numeric: true, class: "medium", cell: (l) => format.bytes(l.received) },
  { title: "Connect p95", numeric: true, class: "medium", cell: (l) => format.latency(l.connect_p95) },
];

/** @type {Column<api.ExchangeComponent>[]} */
const checkColumns = [
  { title: "Check", class: "lead name", cell: (c) => ({ system: "System", engine: "Docker", raft: "Raft" })[c.name] ?? c.name },
  { title: "State", class: "lead", cell: (c) => html`<${State} state=${c.status} />` },
  { title: "Details", class: "grow prose muted", cell: (c) => c.detail },
];

/** @type {Column<api.PoolMachine>[]} */
const machineColumns = [
  { title: "Machine", class: "lead name", cell: (m) => m.name },
  { title: "Phase", class: "lead", cell: (m) => html`<${State} state=${m.phase} /><span class="muted"> for ${format.age(m.phase_at)}</span>` },
  { title: "Reason", class: "grow prose muted", cell: (m) => m.reason },
  { title: "Age", numeric: true, class: "medium", cell: (m) => format.age(m.requested) },
];

/** @param {Props<{pool: api.Pool}>} props */
const Pool = ({ pool }) => html`
  <${Panel} title="Host pool" note=${`Host-hours used: ${format.number(pool.host_hours)}` + (pool.removed ? "" : ` · min ${pool.min}, max ${pool.max}`)}>
    <p class="padded">${format.capitalize(pool.sentence)}.</p>
    <div class="stacked"><${Table} label="Machines" columns=${machineColumns} rows=${pool.machines} /></div>
  <//>`;

export function Hosts() {
  const { hosts, host, links, health, pool, problems } = useStatus();
  const checks = [health.system, health.engine, health.nginx, health.raft, ...health.databases, ...(health.others ?? [])].filter(Boolean);
  return html`
    <${Header} title="Hosts" />
    <${Problems} problems=${problems.filter((p) => p.subject === "pool")} limit=${1} />
    <${Panel}><${HostTable} hosts=${hosts} /><//>
    ${pool && html`<${Pool} pool=${pool} />`}
    ${checks.length > 0 && html`
      <${Panel} title=${"Health checks on " + host}><div class="stacked"><${Table} label="Health checks" columns=${checkColumns} rows=${checks} /></div><//>`}
    ${links?.length > 0 && html`
      <${Panel} title=${`Connections between ${host} and other hosts`}><${Table} label="Connections" columns=${linkColumns} rows=${links} rowKey=${(/** @type {api.Link} */ l) => l.service ?? ""} /><//>`}`;
}

/** @param {Props<{status: api.Status}>} props */
const HostInstances = ({ name, status }) => html`
  ${(status.project || status.side_projects) && html`<p class="padded muted">Instances of other projects are not listed.</p>`}
  <${Loaded} result=${useGet("v1/instances")}>${(/** @type {api.Instances} */ { instances }) => html`<${InstanceTable} instances=${instances.filter((i) => i.host === name)} />`}<//>`;

/** @param {Props<{host: api.Host}>} props */
const Details = ({ host: h }) => html`
  <${Panel} title="Details" padded>
    <${Facts} of=${[
      ["Address", html`<code>${h.address}</code>`],
      ["Peer address", h.peer && html`<code>${h.peer}</code>`],
      ["Version", h.version],
      ["Lost", h.lost_since && html`<${Ago} at=${h.lost_since} />`],
      ["Labels", Object.entries(h.labels ?? {}).map(([key, value]) => `${key}=${value}`).join(", ")],
      ["Stores the data of", h.data?.join(", ")],
      ["Clock", h.clock_ahead_seconds && `${format.duration(Math.abs(h.clock_ahead_seconds))} ${h.clock_ahead_seconds > 0 ? "ahead" : "behind"}`],
    ]} />
  <//>`;

const tabs = [["", "Metrics"], ["instances", "Instances"], ["events", "Events"], ["details", "Details"]];

export function Host({ name, tab }) {
  const status = useStatus();
  const parent = [["hosts"], "Hosts"];
  const h = status.hosts.find((one) => one.name === name);
  if (!h) return html`<${NotFound} title=${name} parent=${parent}>This host is not in the cluster.<//>`;
  const body = {
    instances: html`<${Panel}><${HostInstances} name=${name} status=${status} /><//>`,
    events: html`<${Panel}><${Events} filter=${{ host: name, limit: 1000 }} /><//>`,
    details: html`<${Details} host=${h} />`,
  }[tab] ?? html`
    <${Stats}>
      <${Stat} label="CPU" note=${`of ${format.cores(h.cpus)}, ${format.number(h.reserved_cpus)} reserved`}>${format.percent(h.usage?.cpu)}<//>
      <${Stat} label="Memory" note=${`of ${format.bytes(h.memory_bytes)}, ${format.bytes(h.reserved_memory_bytes)} reserved`}>${format.percent(h.usage?.memory)}<//>
      <${Stat} label="Disk" note="used">${format.percent(h.usage?.disk)}<//>
      <${Stat} label="Instances" note=${`${h.phases.ready} ready`}>${h.instances}<//>
    <//>
    <${Metrics} kind="host" name=${name} />`;
  return html`
    <${Header} title=${name} parent=${parent} state=${html`<${State} state=${h.state} pill />`} detail=${html`<code>${h.address}</code><span>${roleOf(h)}</span>`}>
      ${h.state !== "lost" && html`<${ActionButton} action=${h.state === "draining" ? resume(h) : drain(h)} />`}
    <//>
    <${Problems} problems=${status.problems.filter((p) => p.subject === "host " + name)} limit=${1} />
    <${Tabs} base=${["hosts", name]} tabs=${tabs} current=${tab} />
    ${body}`;
}
