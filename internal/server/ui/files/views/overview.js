// The overview: is everything fine, and one row for each service.
import { get, withQuery } from "../core/api.js";
import { now } from "../core/clock.js";
import { cluster, isJob, verdict } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useLoad } from "../core/poll.js";
import { project } from "../core/project.js";
import { divide, seriesOf } from "../core/range.js";
import { useQuery } from "../core/router.js";
import { session } from "../core/session.js";
import { useStore } from "../core/store.js";
import { Empty, Link, Meter, Panel, Search, Select, Stale, State, Tag, toneOf, useTitle } from "../parts/basics.js";
import { Events } from "../parts/events.js";
import { Icon } from "../parts/icon.js";
import { Incomplete } from "../parts/metrics.js";
import { Problems } from "../parts/problems.js";
import { Sparkline } from "../parts/sparkline.js";
import { Grid, useRows } from "../parts/table.js";
import { HostTable } from "./hosts.js";
import { JobTable } from "./jobs.js";
import { Address, errorShare, errorTone } from "./service.js";

const trendSpan = 15 * 60_000;
// trendBatch is the number of services in one request.
const trendBatch = 50;

// useTrends returns a function from a service to its sparklines' points, the error of the
// last update, and the reasons why the points are incomplete.
/** @param {api.Service[]} services */
function useTrends(services) {
  const names = services.filter((s) => s.hostnames).map((s) => s.name).sort();
  const { data, error } = useLoad(names.join(), async () => {
    const to = now();
    const period = { from: format.iso(to - trendSpan), to: format.iso(to), step: "10s", metric: "requests,errors,latency_p95" };
    /** @type {Map<string, Record<string, number[]>>} */
    const all = new Map();
    let incomplete = [];
    for (let n = 0; n < names.length; n += trendBatch) {
      const batch = names.slice(n, n + trendBatch);
      const series = seriesOf(await get(withQuery("v1/series", { ...period, service: batch.join(",") })));
      if (series.incomplete.length > 0) incomplete = series.incomplete;
      for (const name of batch) {
        const requests = series.of("requests", name);
        all.set(name, { requests, errors: divide(series.of("errors", name), requests), p95: series.of("latency_p95", name) });
      }
    }
    // A cluster younger than the span uses the sparklines' entire width.
    const start = Math.min(...[...all.values()].map((t) => t.requests.findIndex((value) => value !== null)).filter((n) => n >= 0));
    const trends = new Map([...all].map(([name, t]) => [name, { requests: t.requests.slice(start), errors: t.errors.slice(start), p95: t.p95.slice(start) }]));
    return { trends, incomplete };
  }, { every: names.length > trendBatch ? 30_000 : 10_000, keep: true });
  const trend = (/** @type {api.Service} */ service) => data?.trends.get(service.name) ?? {};
  return { trend, error, incomplete: data?.incomplete };
}

/** @param {Props<{service: api.Service}>} props */
const Trend = ({ service, value, points, least, tone }) => (service.hostnames
  ? html`<span class="trend"><span class=${tone}>${value}</span><${Sparkline} points=${points} least=${least} tone=${tone} /></span>`
  : html`<span class="trend muted"><span>${format.none}</span><span class="sparkline"></span></span>`);

/** @param {api.Service} s */
const urgency = (s) => ["down", "degraded", "starting", "updating", "healthy", "asleep", "stopped"].indexOf(s.state);

/** @param {Props<{service: api.Service}>} props */
const Count = ({ service: s }) => html`
  <span class=${s.serving < s.desired ? "count " + toneOf(s.state) : "count"}>${s.serving}/${s.desired}</span>
  ${s.hold !== undefined
    ? html`<${Tag} title="An operator has fixed the count">held<//>`
    : s.autoscaled && html`<${Tag} title=${`Autoscaled from ${s.min ?? 0} to ${s.max} instances`}>${s.min ?? 0}–${s.max}<//>`}`;

// columnsWith takes a function that returns a service's trends.
/** @type {(trend?: (s: api.Service) => Record<string, number[]>) => Column<api.Service>[]} */
const columnsWith = (trend) => [
  { title: "Service", class: "name", sort: (s) => s.name, cell: (s) => html`<${Link} to=${["services", s.name]} title=${s.name} />` },
  { title: "State", sort: urgency, cell: (s) => html`<${State} state=${s.state} title=${s.state_reason} />` },
  { title: "Address", class: "medium grow prose", sort: (s) => s.hostnames?.[0], cell: (s) => html`<${Address} service=${s} />` },
  { title: "Version", class: "wide version", sort: (s) => format.version(s.image), cell: (s) => html`<code title=${s.image}>${format.version(s.image)}</code>` },
  { title: "Instances", sort: (s) => s.serving, cell: (s) => html`<${Count} service=${s} />` },
  {
    title: "Requests", numeric: true, class: "trended", sort: (s) => s.traffic?.requests,
    cell: (s) => html`<${Trend} service=${s} value=${format.rate(s.traffic?.requests)} points=${trend(s).requests} least=${1} />`,
  },
  {
    title: "Errors", numeric: true, class: "trended", sort: (s) => errorShare(s.traffic),
    cell: (s) => html`<${Trend} service=${s} value=${format.percent(errorShare(s.traffic))} points=${trend(s).errors} least=${0.05} tone=${errorTone(s.traffic) || "quiet"} />`,
  },
  {
    title: "p95", numeric: true, class: "medium trended", sort: (s) => s.traffic?.latency_p95,
    cell: (s) => html`<${Trend} service=${s} value=${format.latency(s.traffic?.latency_p95)} points=${trend(s).p95} tone="second" />`,
  },
  { title: "CPU", numeric: true, class: "wide metered", sort: (s) => s.cpu, cell: (s) => html`<${Meter} share=${s.cpu} />` },
  {
    title: "Memory", numeric: true, class: "wide metered", sort: (s) => s.memory,
    cell: (s) => (s.memory_limit ? html`<${Meter} share=${s.memory} />` : html`<${Meter} label=${format.bytes(s.memory_bytes)} />`),
  },
];

/** @param {Props<{services: api.Service[]}>} props */
function Services({ services }) {
  const query = useQuery();
  const rows = services.filter((s) => (!query.state || s.state === query.state) && format.matches(query.q, [s.name, s.state, s.image, s.hostnames]));
  // Sorting needs no trends, and only the visible rows get them.
  const view = useRows(columnsWith(), rows, { sortBy: "State", limit: 30 });
  const { trend, error, incomplete } = useTrends(view.shown);
  const states = [...new Set(services.map((s) => s.state))].sort().map((state) => [state, format.capitalize(state)]);
  const empty = services.length === 0
    ? html`<${Empty} title="No services yet">Write a compose file with <code>supervisord new</code>, and deploy it with <code>supervisord deploy${project && ` --project ${project}`}</code>.<//>`
    : html`<${Empty} title="No service matches"><a href="#/">Clear the filters</a><//>`;
  const tools = html`<${Select} name="state" label="State" options=${[["", "All states"], ...states]} /><${Search} label="Filter services" />`;
  return html`
    <${Stale} error=${error}>The sparklines<//>
    <${Incomplete} reasons=${incomplete} />
    <${Panel} title="Services" note=${rows.length === services.length ? rows.length : `${rows.length} of ${services.length}`} tools=${tools}>
      <div class="services">
        <${Grid} label="Services" columns=${columnsWith(trend)} view=${view} rowClass=${(/** @type {api.Service} */ s) => "row-" + toneOf(s.state)} empty=${empty} />
      </div>
    <//>`;
}

/** @param {Props<{status: api.Status}>} props */
function Summary({ status, state }) {
  const traffic = { requests: 0, errors: 0 };
  const measured = status.services.filter((s) => s.traffic);
  for (const s of measured) [traffic.requests, traffic.errors] = [traffic.requests + s.traffic.requests, traffic.errors + s.traffic.errors];
  const ready = status.hosts.filter((h) => h.state === "ready").length;
  const expected = status.hosts.filter((h) => !h.pool || h.state !== "draining").length;
  const { revision, state: release } = status.spec;
  const figure = (label, value, tone) => html`<div data-stat=${label}><dt>${label}</dt><dd class=${"value " + (tone || "")}>${value}</dd></div>`;
  return html`
    <header class="summary">
      <span class=${"summary-icon " + state.tone}><${Icon} name=${state.tone} /></span>
      <h1>${state.headline}</h1>
      <dl>
        ${measured.length > 0 && [figure("Requests", format.rate(traffic.requests)), figure("Errors", format.percent(errorShare(traffic)), errorTone(traffic))]}
        ${figure("Hosts ready", html`<${Link} to=${["hosts"]}>${ready}/${expected}<//>`, ready < expected && "warn")}
        ${revision > 0 && figure(release === "healthy" || !release ? "Revision" : `Revision (${release})`, html`<${Link} to=${["revisions", revision]} />`)}
      </dl>
    </header>`;
}

export function Overview() {
  const { status, error } = useStore(cluster);
  const jobs = status.services.filter(isJob);
  const limited = useStore(session)?.projects;
  useTitle("Overview");
  return html`
    <${Summary} status=${status} state=${verdict({ status, error })} />
    <${Problems} problems=${status.problems.filter((p) => p.severity !== "info")} />
    <${Services} services=${status.services.filter((s) => !isJob(s))} />
    ${!limited && html`<${Panel} title="Hosts" note=${status.hosts.length}><${HostTable} hosts=${status.hosts} /><//>`}
    ${jobs.length > 0 && html`<${Panel} title="Jobs" note=${jobs.length}><${JobTable} jobs=${jobs} limit=${10} /><//>`}
    <${Panel} title="Recent events" tools=${html`<${Link} to=${["events"]}>All events<//>`}><${Events} filter=${{ limit: 8 }} /><//>`;
}
