// The list of instances, and the page of one.
import { useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { rangeQuery } from "../core/range.js";
import { useQuery } from "../core/router.js";
import { Empty, Header, Link, Loaded, Meter, Notice, Panel, Search, Stat, State, Stats, Tabs, Tag, toneOf } from "../parts/basics.js";
import { Events } from "../parts/events.js";
import { Logs } from "../parts/logs.js";
import { Metrics } from "../parts/metrics.js";
import { Problems } from "../parts/problems.js";
import { Table } from "../parts/table.js";

/** @param {api.Instance} i */
function stateOf(i) {
  if (i.phase === "ready" && i.avoided && !i.unhealthy) return "avoided";
  if (i.phase === "ready") return i.unhealthy ? "unhealthy" : i.role === "job" ? "running" : "ready";
  if (i.phase === "draining" && i.reserve) return "in reserve";
  return i.phase === "done" ? "completed" : i.phase;
}

/** @type {Record<string, string>} */
const symptoms = { errors: "fail", hangs: "get no response", slow: "are far slower than on the other instances" };

/** @param {api.Instance} i */
const troubleOf = (i) => i.unhealthy || (i.avoided && `requests ${symptoms[i.avoided]}, so nginx avoids this instance`);

// In other phases, the reason is why the instance was placed on its host.
/** @param {api.Instance} i */
const reasonOf = (i) => troubleOf(i) || (["draining", "failed"].includes(i.phase) ? i.reason : i.slow_start);

/** @param {Props<{instance: api.Instance}>} props */
const Status = ({ instance: i, pill }) => html`
  <${State} state=${stateOf(i)} title=${reasonOf(i)} pill=${pill} />
  ${i.role === "canary" && html`<${Tag}>canary<//>`}
  ${i.outdated && i.role !== "canary" && html`<${Tag} title="Runs an earlier definition">outdated<//>`}`;

/** @type {Column<api.Instance>[]} */
const columns = [
  { title: "Instance", class: "name", sort: (i) => i.name, cell: (i) => html`<${Link} to=${["instances", i.name]} />` },
  { title: "State", sort: (i) => ["bad", "warn", "busy", "good", "idle"].indexOf(toneOf(stateOf(i))), cell: (i) => html`<${Status} instance=${i} />` },
  { title: "", class: "wide grow clip muted", cell: (i) => html`<span title=${reasonOf(i)}>${reasonOf(i)}</span>` },
  { title: "Host", class: "medium", sort: (i) => i.host, cell: (i) => html`<${Link} class="quiet-link" to=${["hosts", i.host]} />` },
  { title: "Age", numeric: true, class: "medium", sort: (i) => -Date.parse(i.placed_at), cell: (i) => format.age(i.placed_at) },
  { title: "CPU", numeric: true, class: "metered", sort: (i) => i.sample?.cpu, cell: (i) => html`<${Meter} share=${i.sample?.cpu} />` },
  { title: "Memory", numeric: true, class: "medium metered", sort: (i) => i.sample?.memory_bytes, cell: (i) => html`<${Meter} share=${i.sample?.memory} label=${format.bytes(i.sample?.memory_bytes)} />` },
];

export const InstanceTable = ({ instances, empty = "No instances" }) => html`
  <${Table} label="Instances" columns=${columns} rows=${instances} sortBy="Instance" rowClass=${(i) => "row-" + toneOf(stateOf(i))} empty=${html`<${Empty} title=${empty} />`} />`;

// A service that is down has no row, so its problem is shown above the list.
export function Instances() {
  const { q } = useQuery();
  return html`
    <${Header} title="Instances" />
    <${Problems} problems=${useStatus().problems.filter((p) => p.service && p.severity === "error")} />
    <${Loaded} result=${useGet("v1/instances")}>
      ${(/** @type {api.Instances} */ { instances }) => {
        const found = instances.filter((i) => format.matches(q, [i.name, i.host, stateOf(i), i.role]));
        return html`
          <${Panel} title="Containers" note=${q ? `${found.length} of ${instances.length}` : found.length} tools=${html`<${Search} label="Filter by name, host or state" />`}>
            <${InstanceTable} instances=${found} empty=${q ? "No instance matches" : undefined} />
          <//>`;
      }}
    <//>`;
}

/** @param {Props<{instance: api.Instance}>} props */
const Figures = ({ instance: { sample, ...i }, memoryLimit }) => html`
  <${Stats}>
    <${Stat} label="CPU" note=${format.cores(sample?.cpu_cores)}>${format.percent(sample?.cpu)}<//>
    <${Stat} label="Throttled" note="periods at the CPU limit">${format.percent(sample?.throttled)}<//>
    <${Stat} label="Memory" note=${memoryLimit ? format.percent(sample?.memory) + " of limit" : "no limit"}>${format.bytes(sample?.memory_bytes)}<//>
    <${Stat} label="Age" note=${`${i.phase} for ${format.age(i.phase_at)}`}>${format.age(i.placed_at)}<//>
  <//>`;

const tabs = [["", "Metrics"], ["logs", "Logs"], ["events", "Events"]];

// An instance that is gone still has metrics and events, and logs if it has failed.
export function Instance({ name, tab }) {
  const result = useGet("v1/instances", { every: 2000 });
  const query = useQuery();
  const i = result.data?.instances.findLast((one) => one.name === name);
  const service = i?.service ?? name.replace(/-\d+$/, "");
  const { services, problems } = useStatus();
  const memoryLimit = services.find((s) => s.name === service)?.memory_limit;
  const parent = services.some((s) => s.name === service) ? [["services", service], service] : [["instances"], "Instances"];
  const detail = i && html`
    <span>Host <${Link} to=${["hosts", i.host]} /></span>
    ${i.address && html`<code>${i.address}</code>`}
    ${i.container && html`<span>Container <code>${i.container.slice(0, 12)}</code></span>`}`;
  return html`
    <${Header} title=${name} parent=${parent} detail=${detail} state=${i && html`<${Status} instance=${i} pill />`} />
    <${Problems} problems=${problems.filter((p) => p.service === service && p.severity === "error")} limit=${1} />
    <${Loaded} result=${result}>
      ${() => html`
        ${!i && html`<${Notice}>No instance has this name at the moment. The data below is from earlier instances of this name.<//>`}
        ${i && (troubleOf(i) || i.phase === "failed") && html`<${Notice} tone="bad">${format.capitalize(troubleOf(i) || i.reason || "failed")}<//>`}
        <${Tabs} base=${["instances", name]} tabs=${tabs} current=${tab} query=${rangeQuery(query)} />
        ${tab === "logs" ? html`<${Logs} service=${service} instance=${name} />`
          : tab === "events" ? html`<${Panel}><${Events} filter=${{ instance: name, limit: 1000 }} /><//>`
          : html`${i && html`<${Figures} instance=${i} memoryLimit=${memoryLimit} />`}<${Metrics} kind="instance" name=${name} memoryLimit=${memoryLimit} />`}`}
    <//>`;
}
