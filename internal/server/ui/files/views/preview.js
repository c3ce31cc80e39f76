// Tries other scaling bounds and thresholds on the recorded load, and applies them.
import { ActionButton, Restricted } from "../actions/button.js";
import { applyScaling } from "../actions/catalog.js";
import { get, path, withQuery } from "../core/api.js";
import * as format from "../core/format.js";
import { html, useMemo, useState } from "../core/html.js";
import { Notice, Panel } from "../parts/basics.js";
import { Chart, units } from "../parts/chart.js";
import { Incomplete } from "../parts/metrics.js";
import { Table } from "../parts/table.js";
import { signals, usesModel } from "./signals.js";

// maxSpan is the longest period that the daemon simulates.
const maxSpan = 86400_000;

/** @param {api.AutoscalePolicy} policy */
function fieldsOf(policy) {
  const bound = (key, label) => ({ key, label, factor: 1, suffix: "", step: 1, value: policy[key] });
  // Automatic sizing has no CPU thresholds, so their fields are empty.
  /** @param {typeof signals[number]} s */
  const valueOf = (s, k) => (s.metric === "cpu" && usesModel(policy) ? "" : Number((policy[s.metric][k.field] * k.factor).toFixed(6)));
  const thresholds = signals.filter((s) => policy[s.metric]).flatMap((s) => s.keys.map((k) => (
    { ...k, label: `${s.title}, ${k.label}`, step: "any", value: valueOf(s, k) }
  )));
  return [bound("min", "Min instances"), bound("max", "Max instances"), ...thresholds];
}

// yamlOf returns the changed keys as they appear in the compose file.
function yamlOf(keys) {
  const groups = new Map();
  for (const [key, value] of Object.entries(keys)) {
    const [group, field] = key.split(".");
    groups.set(group, field ? [...(groups.get(group) ?? []), `${field}: ${value}`] : value);
  }
  return ["x-autoscale:", ...[...groups].map(([group, value]) => `  ${group}: ${Array.isArray(value) ? `{${value.join(", ")}}` : value}`)].join("\n");
}

/** @type {[string, (outcome: api.CapacityOutcome) => string][]} */
const measures = [
  ["Instance-hours", (o) => o.instance_hours.toFixed(2)],
  ["Late requests", (o) => format.percent(o.late)],
  ["Instances", (o) => `${o.least}–${o.most}`],
  ["Changes", (o) => format.integer(o.changes)],
];

/** @param {Props<{preview: api.SeriesPreview}>} props */
function Result({ preview: p }) {
  const times = useMemo(() => p.current.map((_, n) => Date.parse(p.from) / 1000 + n * p.step_seconds), [p]);
  const columns = [
    { title: "Simulated", class: "grow", cell: ([label]) => label },
    { title: "Current", numeric: true, cell: ([, show]) => show(p.comparison.today) },
    { title: "Proposed", numeric: true, cell: ([, show]) => html`<b>${show(p.comparison.edit)}</b>` },
  ];
  const lines = [
    { label: "Current", points: p.current, color: "muted", stepped: true, dashed: true },
    { label: "Proposed", points: p.proposed, color: "series-1", stepped: true, fill: true },
  ];
  return html`
    <${Incomplete} reasons=${p.incomplete} />
    <div class="preview-result">
      <${Chart} title="Simulated instances" group="preview" times=${times} step=${p.step_seconds} unit=${units.count} lines=${lines} />
      <div class="panel">
        <${Table} label="Comparison" columns=${columns} rows=${measures} rowKey=${([label]) => label} />
        ${Object.keys(p.keys).length > 0 && html`<pre class="padded">${yamlOf(p.keys)}</pre>`}
      </div>
    </div>
    <p class="muted">Accuracy is ${p.confidence}. A request is late if it waits more than 500 ms for an instance.</p>`;
}

/** @type {{key?: string, busy?: boolean, preview?: api.SeriesPreview, error?: Failure}} */
const noRun = {};

/** @param {Props<{service: api.Service}>} props */
function Form({ service, policy, range }) {
  const fields = fieldsOf({ ...policy, min: service.min ?? 0 });
  const [typed, setTyped] = useState({});
  const [run, setRun] = useState(noRun);
  const changed = fields.filter((f) => typed[f.key] && Number(typed[f.key]) !== f.value);
  const values = Object.fromEntries(changed.map((f) => [f.key, Number(typed[f.key]) / f.factor]));
  const leavesModel = changed.some((f) => f.value === "");
  const key = JSON.stringify(values);
  // A result is hidden once the form no longer has its values.
  const { busy, preview, error } = run.key === key ? run : noRun;

  async function simulate(event) {
    event.preventDefault();
    const [from, to] = range.bounds();
    const finish = (result) => setRun((old) => (old.key === key ? { key, ...result } : old));
    setRun({ key, busy: true });
    try {
      finish({ preview: await get(withQuery(path("v1/decisions/{service}/preview", service.name), { ...values, from: format.iso(Math.max(from, to - maxSpan)), to: format.iso(to) }), 180_000) });
    } catch (err) {
      finish({ error: err });
    }
  }
  const changes = changed.map((f) => `${f.label}: ${f.value === "" ? "automatic" : f.value + f.suffix} → ${typed[f.key]}${f.suffix}`);
  return html`
    <${Panel} title="Try other settings" note=${range.span > maxSpan ? "on the last 24 hours of the time range" : "on the load in the time range"} padded>
      <form class="preview-form" onSubmit=${simulate}>
        ${fields.map((f) => html`
          <label class="field">
            ${f.label}${f.suffix && ` (${f.suffix})`}
            <input type="number" name=${f.key} required=${f.value !== "" || leavesModel} placeholder=${f.value === "" ? "automatic" : null}
              min="0" step=${f.step} value=${typed[f.key] ?? f.value} onInput=${({ target: { value } }) => setTyped((old) => ({ ...old, [f.key]: value }))} />
          </label>`)}
        <div class="buttons">
          <button class=${preview ? "" : "primary"} disabled=${busy}>${busy ? "Simulating…" : "Preview"}</button>
          ${changed.length > 0 && error?.status !== 400 && html`<${ActionButton} action=${applyScaling(service, values, changes)} primary=${Boolean(preview)} />`}
        </div>
      </form>
      ${usesModel(policy) && html`<p class="muted">The count is sized automatically. Enter both CPU values to use thresholds instead.</p>`}
      ${error && html`<${Notice} tone="bad">${format.errorText(error)}<//>`}
      ${preview && html`<${Result} preview=${preview} />`}
    <//>`;
}

export const Preview = (props) => html`<${Restricted} role="read" what="try other scaling settings"><${Form} ...${props} /><//>`;
