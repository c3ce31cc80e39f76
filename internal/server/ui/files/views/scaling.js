// Why a service has its instance count: load, thresholds, count and reasons on one time axis.
import { path, withQuery } from "../core/api.js";
import * as format from "../core/format.js";
import { html, useState } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { divide, useRange, useSeries } from "../core/range.js";
import { Empty, Facts, IconButton, Loaded, Panel, Time } from "../parts/basics.js";
import { Chart, hasData, units } from "../parts/chart.js";
import { Incomplete } from "../parts/metrics.js";
import { RangePicker } from "../parts/range.js";
import { Table } from "../parts/table.js";
import { Preview } from "./preview.js";
import { signals, usesModel } from "./signals.js";

const changeKinds = ["scaled_out", "scaled_in", "held", "released", "service_stopped", "service_started"];

const startupText = (seconds) => `About ${format.duration(Math.max(1, seconds))} until a new instance takes its share of the load`;

/** @param {Props<{decision: api.AutoscaleDecision}>} props */
function Decision({ title, sentence, decision: d, pending, turns = [], tools }) {
  /** @param {api.CapacityTurn} t */
  const turn = (t) => {
    const signal = signals.find((s) => s.metric === t.metric);
    const show = (signal?.unit ?? units.number).format;
    return [signal?.title ?? t.metric, [t.grows_at && `scales out at ${show(t.grows_at)}`, t.shrinks_at && `scales in below ${show(t.shrinks_at)}`].filter(Boolean).join(", ")];
  };
  return html`
    <${Panel} title=${title} tools=${tools} padded>
      <p class="sentence">${sentence}</p>
      <${Facts} of=${[
        ["Calculation", d?.formula && html`<code>${d.formula}</code>`],
        ["Startup time", d?.time_to_serve > 0 && startupText(d.time_to_serve / 1e9)],
        ["Waiting", format.localTimes(pending)],
        ...turns.map(turn),
      ]} />
    <//>`;
}

function PastDecision({ service, at, onClose }) {
  const result = useGet(withQuery(path("v1/decisions/{service}/at", service), { time: format.iso(at) }), { every: 0, keep: true });
  const tools = html`<${IconButton} icon="close" label="Show the current decision" onClick=${onClose} />`;
  const sentence = result.error ? format.errorText(result.error) : (result.data?.sentence ?? "Loading…");
  return html`<${Decision} ...${result.data} title=${"Decision at " + format.time(at)} sentence=${sentence} tools=${tools} />`;
}

/** @param {Props<{policy: api.AutoscalePolicy, data: Series}>} props */
function Charts({ name, policy, data, onPick }) {
  const ready = data.of("instances", name);
  const common = { times: data.times, step: data.step, marks: data.marks, onPick, wide: true };
  const used = signals.filter((s) => policy?.[s.metric]);
  const requests = data.of("requests", name);
  /** @param {typeof signals[number]} s */
  const limitsOf = (s) => {
    // The queueing model sizes the service, so its default band is no threshold.
    if (s.metric === "cpu" && usesModel(policy)) return [];
    const { scale_out_above: above, scale_in_below: below } = policy[s.metric];
    if (s.objective) return [{ value: above, label: `Objective ${s.unit.format(above)}`, color: "warn" }];
    return [{ value: above, label: `Scale out above ${s.unit.format(above)}`, color: "warn" }, { value: below, label: `Scale in below ${s.unit.format(below)}` }];
  };
  const count = [
    { label: "Serving", points: data.of("serving", name), color: "series-2", stepped: true, fill: true },
    { label: "Desired", points: data.of("wanted", name), color: "series-4", stepped: true, dashed: true },
  ];
  return html`
    <${Incomplete} reasons=${data.incomplete} />
    <div class="charts stack">
      ${hasData(requests) && html`<${Chart} key="load" ...${common} title="Load" note="requests to the service" unit=${units.rate} lines=${[{ label: "Requests", points: requests, color: "series-1", fill: true }]} />`}
      ${used.map((s) => html`
        <${Chart} key=${s.metric} ...${common} title=${s.title} note=${s.note + (limitsOf(s).length > 0 ? ", with the current thresholds" : "")} unit=${s.unit} limits=${limitsOf(s)}
          lines=${[{ label: s.title, color: "series-1", points: s.perInstance ? divide(data.of(s.series ?? s.metric, name), ready) : data.of(s.metric, name) }]} />`)}
      <${Chart} key="count" ...${common} title="Instances" note=${policy && "click to see the decision at that time"} unit=${units.count} lines=${count}
        limits=${policy && [{ value: policy.max, label: "Max " + policy.max }, policy.min < policy.max && { value: policy.min, label: "Min " + policy.min }].filter(Boolean)} />
    </div>`;
}

/** @returns {Column<Mark>[]} */
const changeColumns = (onPick) => [
  { title: "Time", class: "muted lead", cell: (m) => html`<${Time} at=${m.at} />` },
  { title: "Reason", class: "grow prose", cell: (m) => m.message },
  { title: "", class: "tools", cell: (m) => m.kind.startsWith("scaled") && html`<button type="button" class="small" onClick=${() => onPick(Date.parse(m.at))}>Explain</button>` },
];

/** @param {Props<{service: api.Service}>} props */
export function Scaling({ service }) {
  const { name } = service;
  const range = useRange();
  const [picked, setPicked] = useState(null);
  const explained = useGet(path("v1/decisions/{service}", name), { every: 2000 });
  const series = useSeries({ service: name }, ["instances", "serving", "wanted", "forwarded", ...signals.map((s) => s.metric)], range);
  const explain = (at) => {
    setPicked(at);
    scrollTo(0, 0);
  };
  return html`
    <${Loaded} result=${explained}>
      ${(/** @type {api.Explanation} */ { policy, sentence, latest, pending }) => html`
        ${picked
          ? html`<${PastDecision} service=${name} at=${picked} onClose=${() => setPicked(null)} />`
          : html`<${Decision} title="Current decision" sentence=${sentence} decision=${latest} pending=${pending} />`}
        <${RangePicker} range=${range} />
        <${Loaded} result=${series}>
          ${(/** @type {Series} */ data) => html`
            <${Charts} name=${name} policy=${policy} data=${data} onPick=${policy && explain} />
            <${Panel} title="Changes">
              <div class="stacked">
                <${Table} label="Changes" columns=${changeColumns(explain)} rows=${data.marks.filter((m) => changeKinds.includes(m.kind)).reverse()} limit=${10}
                  rowKey=${(/** @type {Mark} */ m) => m.at + m.kind} empty=${html`<${Empty} title="The count did not change in this time range" />`} />
              </div>
            <//>`}
        <//>
        ${policy && html`<${Preview} key=${JSON.stringify(policy)} service=${service} policy=${policy} range=${range} />`}`}
    <//>`;
}
