// The tray that follows each action until it has taken effect or failed.
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { poll, refresh } from "../core/poll.js";
import { createStore, useStore } from "../core/store.js";
import { IconButton } from "../parts/basics.js";
import { Icon } from "../parts/icon.js";

/** @type {Store<{id: number, title: string, step: Step}[]>} */
const operations = createStore([]);
let lastID = 0;

// report adds an entry in place of those that have succeeded, and returns its ID.
export function report(title, step) {
  operations.set([...operations.get().filter((o) => o.step.state !== "done"), { id: ++lastID, title, step }]);
  return lastID;
}

// track polls check, which returns a step: {state, text, fraction}. The state is
// "running", "done" or "failed".
/** @param {() => Promise<Step>} check */
export function track(title, check) {
  const id = report(title, { state: "running", text: "Starting…" });
  const stop = poll(async () => {
    // If the daemon is unreachable, the outcome is unknown and the operation may continue.
    const step = await check().catch((err) => ({ state: err.status === 0 || err.status >= 500 ? "running" : "failed", text: format.errorText(err) }));
    operations.set(operations.get().map((o) => (o.id === id ? { ...o, step } : o)));
    if (step.state === "running" && operations.get().some((o) => o.id === id)) return;
    stop();
    refresh();
  }, 1000, 5000);
}

const tones = { running: "busy", done: "good", failed: "bad" };

export const Tray = () => html`
  <div class="tray" role="status">
    ${useStore(operations).map(({ id, title, step }) => html`
      <div key=${id} class="panel operation" data-state=${step.state}>
        <span class=${tones[step.state]}><${Icon} name=${tones[step.state]} /></span>
        <div>
          <h2>${title}</h2>
          <p>${step.text}</p>
          ${step.state === "running" && (format.known(step.fraction) ? html`<progress key="known" value=${step.fraction}></progress>` : html`<progress key="unknown"></progress>`)}
        </div>
        <${IconButton} icon="close" label="Dismiss" onClick=${() => operations.set(operations.get().filter((o) => o.id !== id))} />
      </div>`)}
  </div>`;
