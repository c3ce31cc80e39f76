// The controls for a view's time range.
import * as format from "../core/format.js";
import { html, useState } from "../core/html.js";
import { presets, setPeriod, setPreset } from "../core/range.js";
import { IconButton, Switch } from "./basics.js";
import { Dialog } from "./dialog.js";

export function PeriodDialog({ from, to, onClose }) {
  const [error, setError] = useState("");
  function submit(event) {
    event.preventDefault();
    const [start, end] = ["from", "to"].map((name) => Date.parse(event.target.elements[name].value));
    if (!(start < end)) return setError("The start must be before the end.");
    setPeriod(start, end);
    return onClose();
  }
  const [initial] = useState({ from, to });
  const field = (name, label) => html`<label class="field">${label}<input type="datetime-local" step="1" required name=${name} defaultValue=${format.inputTime(initial[name])} /></label>`;
  return html`
    <${Dialog} title="Time range" onClose=${onClose}>
      <form onSubmit=${submit}>
        ${field("from", "From")}${field("to", "To")}
        <p class="muted">Times are in ${Intl.DateTimeFormat().resolvedOptions().timeZone}.</p>
        ${error && html`<p class="bad" role="alert">${error}</p>`}
        <div class="buttons"><button type="button" onClick=${onClose}>Cancel</button><button class="primary">Show</button></div>
      </form>
    <//>`;
}

export function RangePicker({ range, children }) {
  const [editing, setEditing] = useState(false);
  const [from, to] = range.bounds();
  const move = (start, end) => () => {
    const [a, b] = range.bounds();
    setPeriod(a + start * range.span, b + end * range.span);
  };
  return html`
    <div class="toolbar">
      <${Switch} label="Time range" options=${[...presets.keys()].map((name) => [name, name])} value=${range.preset} onChange=${setPreset} />
      <div class="switch" role="group" aria-label="Move and zoom">
        <${IconButton} icon="left" label="Earlier" onClick=${move(-0.5, -0.5)} />
        <${IconButton} icon="zoom-out" label="Zoom out" onClick=${move(-0.5, 0.5)} />
        <${IconButton} icon="zoom-in" label="Zoom in" onClick=${move(0.25, -0.25)} />
        <${IconButton} icon="right" label="Later" disabled=${Boolean(range.preset)} onClick=${move(0.5, 0.5)} />
        <${IconButton} icon="calendar" label="Choose a time range" onClick=${() => setEditing(true)} />
      </div>
      <span class="muted period">${range.preset ? "Live" : `${format.time(from)} to ${format.time(to)}`}</span>
      <div class="buttons">${children}</div>
      ${editing && html`<${PeriodDialog} from=${from} to=${to} onClose=${() => setEditing(false)} />`}
    </div>`;
}
