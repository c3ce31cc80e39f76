// The list of current problems, with symptoms grouped under their cause.
import { ActionButton } from "../actions/button.js";
import { silence } from "../actions/catalog.js";
import { rootProblems } from "../core/cluster.js";
import * as format from "../core/format.js";
import { classes, html, useState } from "../core/html.js";
import { Link, Tag, toneOf } from "./basics.js";
import { Icon } from "./icon.js";

/** @param {Props<{problem: api.ProblemsProblem}>} props */
const Runbook = ({ problem }) => html`<a href=${"runbooks/" + encodeURIComponent(problem.key)} target="_blank">Runbook</a>`;

/** @param {Props<{problem: api.ProblemsProblem}>} props */
function Subject({ problem }) {
  if (problem.service) return html`<${Link} to=${["services", problem.service]}>Open ${problem.service}<//>`;
  const host = problem.subject.match(/^host (\S+)$/)?.[1];
  return host && html`<${Link} to=${["hosts", host]}>Open ${host}<//>`;
}

/** @param {Props<{problem: ReturnType<typeof rootProblems>[number]}>} props */
function Problem({ problem: p }) {
  const tone = toneOf(p.severity);
  return html`
    <details class=${"problem " + tone}>
      <summary>
        <${Icon} name=${tone} /><span class="hidden">${p.severity}: </span>
        <span class="summary">${format.localTimes(p.summary)}</span>
        ${p.symptoms.length > 0 && html`<${Tag}>${p.symptoms.length} related<//>`}
        ${p.silenced_until && html`<${Tag} title=${"Until " + format.time(p.silenced_until)}>${p.symptoms.every((s) => s.silenced_until) ? "Silenced" : "Partly silenced"}<//>`}
        ${p.since && html`<span class="muted since" title=${"Since " + format.time(p.since)}>${format.age(p.since)}</span>`}
        <${Icon} name="right" />
      </summary>
      <div class="problem-body">
        ${p.hint && html`<p>${format.capitalize(p.hint)}</p>`}
        ${p.symptoms.length > 0 && html`<ul>${p.symptoms.map((s) => html`<li key=${s.id}>${format.localTimes(s.summary)} · <${Runbook} problem=${s} />${s.silenced_until && " · Silenced"}</li>`)}</ul>`}
        <div class="buttons"><${Subject} problem=${p} /><${Runbook} problem=${p} />${!p.silenced_until && html`<${ActionButton} action=${silence(p.subject)} small />`}</div>
      </div>
    </details>`;
}

// Problems shows the first few problems until the operator requests the others.
export function Problems({ problems, limit = 3 }) {
  const [all, setAll] = useState(false);
  const roots = rootProblems(problems);
  const hidden = all || roots.length <= limit + 1 ? 0 : roots.length - limit;
  return roots.length > 0 && html`
    <section class="panel problems" aria-label="Problems">
      ${roots.map((p, n) => html`<div key=${p.id} class=${classes(n >= roots.length - hidden && "omitted")}><${Problem} problem=${p} /></div>`)}
      ${hidden > 0 && html`<footer><button type="button" onClick=${() => setAll(true)}>Show ${hidden} more problems</button></footer>`}
    </section>`;
}
