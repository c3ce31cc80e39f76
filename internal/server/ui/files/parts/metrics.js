// The charts of a service, an instance or a host.
import { html } from "../core/html.js";
import { useRange, useSeries } from "../core/range.js";
import { setQuery, useQuery } from "../core/router.js";
import { Empty, Loaded, Notice, Panel, Switch } from "./basics.js";
import { Chart, hasData, seriesColor, units } from "./chart.js";
import { RangePicker } from "./range.js";

const line = (metric, label, color, style = {}) => ({ metric, label, color, ...style });

// A chart has its lines, and the metric to show for each instance. A quiet chart is
// omitted while all its values are zero.
function containerCharts({ absolute, ofService, memoryLimit }) {
  function usage(title, metric, color, unit) {
    const [eachNote, serviceNote] = unit === units.percent ? ["% of limit", "mean, % of limit"] : ["", "total of all instances"];
    return { title, unit, note: ofService ? serviceNote : eachNote, eachNote, each: metric, lines: [line(metric, title, color, { fill: true })] };
  }
  return [
    { title: "Requests", unit: units.rate, each: "requests", lines: [line("requests", "All", "series-1", { fill: true }), line("requests_4xx", "4xx", "warn", { quiet: true }), line("errors", "5xx", "bad", { quiet: true })] },
    { title: "Latency", unit: units.latency, each: "latency_p95", eachNote: "p95", lines: [line("latency_p50", "p50", "series-2"), line("latency_p95", "p95", "series-1"), line("latency_p99", "p99", "series-4")] },
    absolute ? usage("CPU", "cpu_cores", "series-1", units.cores) : usage("CPU", "cpu", "series-1", units.percent),
    absolute || !memoryLimit ? usage("Memory", "memory_bytes", "series-2", units.bytes) : usage("Memory", "memory", "series-2", units.percent),
    ofService && { title: "Instances", unit: units.count, lines: [line("serving", "Serving", "series-1", { stepped: true, fill: true }), line("wanted", "Desired", "muted", { stepped: true, dashed: true })] },
    { title: "Concurrency", unit: units.count, each: "in_flight", eachNote: "requests in flight", lines: [line("in_flight", "In flight", "series-1", { fill: true }), line("queued", "Queued", "series-3", { quiet: true })] },
    ofService && { title: "Custom metric", unit: units.number, note: "entire service", lines: [line("own_metric", "Value", "series-4", { fill: true })] },
  ].filter(Boolean);
}

const hostCharts = [
  { title: "CPU", unit: units.percent, lines: [line("cpu", "CPU", "series-1", { fill: true })] },
  { title: "Memory and disk", unit: units.percent, lines: [line("memory", "Memory", "series-2", { fill: true }), line("disk", "Disk", "series-3")] },
  { title: "Network", unit: units.traffic, lines: [line("received", "Received", "series-1", { fill: true }), line("sent", "Sent", "series-4")] },
  { title: "Pressure", note: "time spent waiting", unit: units.percent, lines: [line("cpu_pressure", "CPU", "series-1"), line("memory_pressure", "Memory", "series-2"), line("io_pressure", "Disk", "series-3")] },
  { title: "Network errors", unit: units.rate, quiet: true, lines: [line("network_errors", "Packets", "bad")] },
];

// maxLines is the number of instances that one chart shows.
const maxLines = 24;

export const Incomplete = ({ reasons }) => reasons?.length > 0 && html`<${Notice} tone="warn">The charts are incomplete: ${reasons.join("; ")}.<//>`;

// Metrics shows the charts of one subject. kind is "service", "instance" or "host", and
// instances are the names of a service's instances. Without a memoryLimit, memory is in bytes.
export function Metrics({ kind, name, instances = [], memoryLimit }) {
  const query = useQuery();
  const range = useRange();
  /** @type {{lines: {metric: string}[], each?: string}[]} */
  const charts = kind === "host" ? hostCharts : containerCharts({ absolute: query.units === "absolute", ofService: kind === "service", memoryLimit });
  const split = query.by === "instance" ? [...new Set(instances)].slice(0, maxLines) : [];
  const whole = useSeries({ [kind]: name }, charts.flatMap((c) => c.lines.map((l) => l.metric)), range);
  const each = useSeries(split.length > 0 ? { instance: split.join(",") } : null, charts.flatMap((c) => c.each ?? []), range);

  /** @param {Series} data */
  function draw(chart, data) {
    const lines = chart.lines.map((l) => ({ ...l, points: data.of(l.metric, name) })).filter((l) => hasData(l.points));
    if (lines.length === 0 || (chart.quiet && !lines.some((l) => l.points.some(Boolean)))) return [];
    const common = { key: chart.title, title: chart.title, unit: chart.unit, marks: data.marks };
    if (!chart.each || !each.data) return html`<${Chart} ...${common} note=${chart.note} times=${data.times} step=${data.step} lines=${lines} />`;
    const own = split.map((instance, n) => ({ label: instance, color: seriesColor(n), dashed: n >= 8, points: each.data.of(chart.each, instance) }));
    return html`<${Chart} ...${common} note=${chart.eachNote} times=${each.data.times} step=${each.data.step} lines=${own} />`;
  }

  return html`
    <${RangePicker} range=${range}>
      ${instances.length > 0 && html`<${Switch} label="Lines" options=${[["", "Service"], ["instance", "By instance"]]} value=${query.by ?? ""} onChange=${(by) => setQuery({ by })} />`}
      ${kind !== "host" && html`<${Switch} label="Units" options=${[["", "% of limit"], ["absolute", "Absolute"]]} value=${query.units ?? ""} onChange=${(value) => setQuery({ units: value })} />`}
    <//>
    ${split.length === maxLines && instances.length > maxLines && html`<${Notice}>The charts show the first ${maxLines} of ${instances.length} instances.<//>`}
    <${Loaded} result=${{ data: whole.data, error: whole.error ?? each.error }}>
      ${(/** @type {Series} */ data) => {
        const drawn = charts.flatMap((chart) => draw(chart, data));
        return html`
          <${Incomplete} reasons=${data.incomplete} />
          ${drawn.length > 0 ? html`<div class="charts">${drawn}</div>` : html`<${Panel}><${Empty} title="No data in this time range">Metrics are retained for 30 days.<//><//>`}`;
      }}
    <//>`;
}
