// The page of one service.
import { ActionButton } from "../actions/button.js";
import * as actions from "../actions/catalog.js";
import { path } from "../core/api.js";
import { isJob, useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { rangeQuery } from "../core/range.js";
import { setQuery, useQuery } from "../core/router.js";
import { Ago, Header, Link, Loaded, NotFound, Notice, Panel, Select, Stat, State, Stats, Tabs } from "../parts/basics.js";
import { Events } from "../parts/events.js";
import { Logs } from "../parts/logs.js";
import { Metrics } from "../parts/metrics.js";
import { Problems } from "../parts/problems.js";
import { Configuration } from "./configuration.js";
import { InstanceTable } from "./instances.js";
import { Job } from "./jobs.js";
import { Exposure } from "./protection.js";
import { Requests } from "./requests.js";
import { Scaling } from "./scaling.js";

// errorShare returns the fraction of requests that failed, which is unknown without requests.
/** @param {api.Traffic} traffic */
export const errorShare = (traffic) => (traffic?.requests > 0 ? traffic.errors / traffic.requests : undefined);

export const errorTone = (traffic) => (errorShare(traffic) >= 0.05 ? "bad" : errorShare(traffic) > 0 ? "warn" : "");

// Address links to a service's first hostname, unless it is a pattern.
/** @param {Props<{service: api.Service}>} props */
export function Address({ service: { hostnames, tls } }) {
  if (!hostnames) return html`<span class="muted">${format.none}</span>`;
  const [name] = hostnames;
  const first = /^[a-z0-9][a-z0-9.-]*$/i.test(name)
    ? html`<a class="quiet-link" href=${`${tls ? "https:" : "http:"}//${name}`} target="_blank" rel="noreferrer">${name}</a>`
    : html`<span class="muted">${name === "_" ? "Any hostname" : name}</span>`;
  return html`<span title=${hostnames.join(", ")}>${first}${hostnames.length > 1 && html`<span class="muted"> +${hostnames.length - 1}</span>`}</span>`;
}

/** @param {api.Service} s */
function countNote(s) {
  if (s.hold !== undefined) return `held at ${s.hold} by an operator`;
  if (s.autoscaled) return `autoscaled ${s.min ?? 0}–${s.max}` + (s.phases.parked ? `, ${s.phases.parked} parked` : "");
  return s.stateful ? "stateful" : "fixed count";
}

/** @param {Props<{service: api.Service}>} props */
const Figures = ({ service: s }) => html`
  <${Stats}>
    <${Stat} label="Instances" note=${countNote(s)} tone=${s.state === "down" && "bad"}>${s.serving}/${s.desired}<//>
    ${s.hostnames && html`
      <${Stat} label="Requests" note="through nginx">${format.rate(s.traffic?.requests)}<//>
      <${Stat} label="Errors" note="5xx responses" tone=${errorTone(s.traffic)}>${format.percent(errorShare(s.traffic))}<//>
      <${Stat} label="Latency" note="p95">${format.latency(s.traffic?.latency_p95)}<//>`}
    <${Stat} label="CPU" note="mean, % of limit">${format.percent(s.cpu)}<//>
    ${s.memory_limit
      ? html`<${Stat} label="Memory" note=${"mean, of " + format.bytes(s.memory_limit)}>${format.percent(s.memory)}<//>`
      : html`<${Stat} label="Memory" note="mean, no limit">${format.bytes(s.memory_bytes)}<//>`}
  <//>`;

// LogSource switches between the containers' logs and nginx's.
export const LogSource = () => html`
  <${Select} name="source" label="Source" options=${[["", "Containers"], ["nginx", "nginx"]]} onChange=${(source) => setQuery({ source, instance: null })} />`;

/** @param {Props<{service: api.Service}>} props */
function Tab({ service: s, tab }) {
  const result = useGet(path("v1/services/{name}", s.name), { every: 2000 });
  const nginx = useQuery().source === "nginx";
  const instances = result.data?.instances.map((i) => i.name) ?? [];
  switch (tab) {
    case "logs": return html`<${Logs} service=${s.name} nginx=${nginx} instances=${nginx ? [] : instances}>${s.hostnames && html`<${LogSource} />`}<//>`;
    case "events": return html`<${Panel}><${Events} filter=${{ service: s.name, limit: 1000 }} /><//>`;
    case "requests": return html`<${Requests} name=${s.name} />`;
    case "scaling": return html`<${Scaling} service=${s} />`;
    case "configuration": return html`<${Loaded} result=${result}>${(detail) => html`<${Configuration} detail=${detail} />`}<//>`;
    default: return html`
      <${Figures} service=${s} />
      <${Metrics} kind="service" name=${s.name} instances=${instances} memoryLimit=${s.memory_limit} />
      <${Panel} title="Instances" note=${result.data && instances.length}><${Loaded} result=${result}>${(/** @type {api.ServiceDetail} */ detail) => html`<${InstanceTable} instances=${detail.instances} />`}<//><//>`;
  }
}

const tabs = [["", "Metrics"], ["scaling", "Scaling"], ["requests", "Requests"], ["logs", "Logs"], ["events", "Events"], ["configuration", "Configuration"]];

export function Service({ name, tab }) {
  const status = useStatus();
  const query = useQuery();
  const parent = [[], "Services"];
  const s = status.services.find((one) => one.name === name);
  if (!s) return html`<${NotFound} title=${name} parent=${parent}>This service is not in the active revision. <${Link} to=${["events"]} query=${{ q: name }}>See its events<//>.<//>`;
  if (isJob(s)) return html`<${Job} name=${name} tab=${tab} />`;
  const isDatabase = status.databases?.some((d) => d.name === name);
  const detail = html`
    <code>${s.image}</code>
    ${s.hostnames && html`<${Address} service=${s} />`}
    ${(isDatabase || s.backup) && html`<${Link} to=${["databases", name]}>${isDatabase ? "Database and backups" : "Backups"}<//>`}`;
  return html`
    <${Header} title=${name} parent=${parent} state=${html`<${State} state=${s.state} pill />`} detail=${detail}>
      ${s.hold !== undefined && html`<${ActionButton} action=${actions.releaseHold(s)} />`}
      ${!s.stateful && !s.stopped && html`<${ActionButton} action=${actions.scale(s)} />`}
      ${!s.stopped && html`<${ActionButton} action=${actions.restart(s)} />`}
      <${ActionButton} action=${s.stopped || s.exited ? actions.start(s) : actions.stop(s)} />
      <${ActionButton} action=${actions.deploy(s)} primary />
    <//>
    <${Problems} problems=${status.problems.filter((p) => p.service === name)} limit=${1} />
    <${Exposure} service=${s} />
    ${s.stopped && html`<${Notice}>Stopped by ${s.stopped.by}, <${Ago} at=${s.stopped.since} />.<//>`}
    ${s.sleep?.asleep && html`<${Notice}>Fell asleep <${Ago} at=${s.sleep.since} />, after ${s.sleep.why}.<//>`}
    ${s.pending && s.state !== "down" && html`<${Notice}>Waiting: ${format.localTimes(s.pending)}<//>`}
    <${Tabs} base=${["services", name]} tabs=${tabs.filter(([one]) => one !== "requests" || s.hostnames)} current=${tab} query=${rangeQuery(query)} />
    <${Tab} service=${s} tab=${tab} />`;
}
