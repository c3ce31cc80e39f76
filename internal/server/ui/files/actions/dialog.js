// The dialog that confirms an action and sends its request.
import * as format from "../core/format.js";
import { html, useState } from "../core/html.js";
import { refresh, useGet } from "../core/poll.js";
import { useStore } from "../core/store.js";
import { Notice } from "../parts/basics.js";
import { Dialog } from "../parts/dialog.js";
import { opened } from "./button.js";
import { report, track } from "./progress.js";

function Field({ field: { name, label, help, options, value, ...input } }) {
  if (input.type === "checkbox") return html`<label class="check"><input name=${name} ...${input} />${label}</label>`;
  return html`
    <label class="field">
      ${label}
      ${options
        ? html`<select name=${name}>${options.map(([one, text]) => html`<option value=${one} defaultSelected=${one === value}>${text}</option>`)}</select>`
        : html`<input name=${name} defaultValue=${value} required autocomplete="off" spellcheck=${false} ...${input} />`}
      ${help && html`<span class="muted">${help}</span>`}
    </label>`;
}

// Pulls shows the image downloads that a deploy is waiting for.
function Pulls() {
  const pulls = useGet("v1/pulls", { every: 1000 }).data?.pulls?.filter((p) => !p.ended) ?? [];
  /** @param {api.ExchangeImagePull} p */
  const done = (p) => (p.layers ?? []).filter((l) => ["complete", "present"].includes(l.phase)).length;
  return pulls.map((p) => html`<p class="muted">Pulling ${p.image} on ${p.host}: ${done(p)} of ${format.plural(p.layers?.length ?? 0, "layer")}</p>`);
}

/** @param {Props<{action: Action}>} props */
function Confirmation({ action }) {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState(null);
  const close = () => opened.get() === action && opened.set(null);
  async function submit(event) {
    event.preventDefault();
    const values = Object.fromEntries([...new FormData(event.target)].map(([name, value]) => [name, String(value).trim()]));
    setBusy(true);
    setError(null);
    try {
      const check = await action.run(values);
      if (check) track(action.title, check);
      close();
    } catch (err) {
      const failure = err.status === 0 ? { message: err.message, hint: "the request may still have taken effect" } : err;
      if (opened.get() !== action) report(action.title, { state: "failed", text: format.errorText(failure) });
      setError(failure);
      setBusy(false);
    }
    refresh();
  }
  // A destructive action starts on Cancel, so that Enter alone does not confirm it.
  return html`
    <${Dialog} title=${action.title} kind=${action.details ? "large" : ""} onClose=${close}>
      <form onSubmit=${submit}>
        <p>${action.text}</p>
        ${action.details && html`<div class="dialog-details">${action.details}</div>`}
        ${action.fields?.map((field) => html`<${Field} field=${field} />`)}
        ${busy && action.pulls && html`<${Pulls} />`}
        ${error && html`<${Notice} tone="bad">${format.errorText(error)}<//>`}
        <div class="buttons">
          <button type="button" autofocus=${action.danger} onClick=${close}>${busy ? "Close" : "Cancel"}</button>
          <button class=${action.danger ? "danger" : "primary"} disabled=${busy}>${busy ? "Working…" : (action.confirm ?? action.label)}</button>
        </div>
      </form>
    <//>`;
}

export function ActionDialog() {
  const action = useStore(opened);
  return action && html`<${Confirmation} key=${action.title} action=${action} />`;
}
