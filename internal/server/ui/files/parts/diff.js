// The differences between two revisions: a summary by service, and the compose file's lines.
import { get, path } from "../core/api.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet, useLoad } from "../core/poll.js";
import { Empty, Facts, Loaded, Notice, Tag } from "./basics.js";

// maxCells bounds the memory of a comparison. Larger changes are shown as one replacement.
const maxCells = 16e6;

// diffLines returns [sign, text] for each line. The longest common subsequence has the sign " ".
export function diffLines(before, after) {
  let head = 0;
  while (head < before.length && before[head] === after[head]) head++;
  let tail = 0;
  while (tail < Math.min(before.length, after.length) - head && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const [a, b] = [before.slice(head, before.length - tail), after.slice(head, after.length - tail)];
  const common = Array.from({ length: a.length * b.length > maxCells ? 0 : a.length + 1 }, () => new Uint16Array(b.length + 1));
  for (let i = common.length - 2; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
  }
  const middle = [];
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    if (i < a.length && a[i] === b[j]) middle.push([" ", a[i++], j++]);
    else if (j === b.length || (i < a.length && (common.length === 0 || common[i + 1][j] >= common[i][j + 1]))) middle.push(["-", a[i++]]);
    else middle.push(["+", b[j++]]);
  }
  const same = (text) => [" ", text];
  return [...after.slice(0, head).map(same), ...middle, ...after.slice(after.length - tail).map(same)];
}

const context = 3;

function Hunks({ before, after }) {
  const split = (text) => (text ? text.replace(/\n$/, "").split("\n") : []);
  const lines = diffLines(split(before), split(after));
  if (lines.every(([sign]) => sign === " ")) return html`<${Empty} title="The compose file is identical" />`;
  const near = lines.map((_, n) => lines.slice(Math.max(0, n - context), n + context + 1).some(([sign]) => sign !== " "));
  let number = 0;
  return html`
    <div class="diff" tabindex="0" role="region" aria-label="Changes to the compose file">
      ${lines.map(([sign, text], n) => {
        if (sign !== "-") number++;
        if (!near[n]) return near[n + 1] && html`<div class="gap"><span></span>⋯</div>`;
        return html`<div class=${{ "+": "added", "-": "removed" }[sign]}><span>${sign !== "-" && number}</span>${sign} ${text}</div>`;
      })}
    </div>`;
}

// FileDiff requires the admin role. Without from, it shows the entire file.
export function FileDiff({ from, to }) {
  const text = async (revision) => (revision ? (await get(path("v1/revisions/{revision}", revision))).text : "");
  const result = useLoad(`${from} ${to}`, () => Promise.all([text(from), text(to)]), { every: 0 });
  return html`<${Loaded} result=${result}>${([before, after]) => html`<${Hunks} before=${before} after=${after} />`}<//>`;
}

const downtime = {
  stateful: "Unavailable while its instance restarts, because it is stateful",
  stop_first: "Unavailable while its instances restart, because it updates stop-first",
  fixed_port: "Unavailable while its instances restart, because it has a fixed port or address",
  removed: "Unavailable, because it is removed",
  connections: "Unavailable while its instance restarts, because DEPENDENCY has no connections for a second one",
  dependency: "Unavailable while DEPENDENCY restarts",
  login: "Unavailable from the restart of DEPENDENCY until it is replaced, because its login changes",
};

/** @param {api.DiffValue[] | undefined} values */
const valueFacts = (values) => (values ?? []).map((v) => [v.key, v.from || v.to ? `${v.from ?? "unset"} → ${v.to ?? "unset"}` : "changes"]);

const names = (change) => change && Object.entries(change).filter(([, all]) => all?.length).map(([how, all]) => `${how} ${all.join(", ")}`).join("; ");

/** @param {Props<{change: api.DiffService}>} props */
const ServiceChange = ({ change: s }) => html`
  <div class="change">
    <h3>${s.name} <${Tag}>${s.change}<//></h3>
    <${Facts} of=${[
      ["Image", s.image && html`${s.image.from && html`<code>${s.image.from}</code>`}${s.image.from && s.image.to && " → "}${s.image.to && html`<code>${s.image.to}</code>`}`],
      ["Variables", names(s.variables)],
      ["Files", names(s.files)],
      ["Storage", names(s.storage)],
      ["Settings", s.settings?.join(", ")],
      ...valueFacts(s.values),
      ["Instances", s.instances && Object.entries(s.instances).filter(([, n]) => n > 0).map(([what, n]) => `${what} ${format.integer(n)}`).join(", ")],
      ["Downtime", s.downtime && html`<span class="warn">${downtime[s.downtime]?.replace("DEPENDENCY", s.dependency ?? "") ?? s.downtime}</span>`],
    ]} />
  </div>`;

/** @param {Props<{diff: api.DiffDiff}>} props */
function Summary({ diff }) {
  const project = [
    ["Name", diff.project && `${diff.project.from} → ${diff.project.to}`],
    ["Settings", diff.settings?.join(", ")],
    ...valueFacts(diff.values),
    ["Variables", diff.variables?.join(", ")],
    ["Files", diff.files?.join(", ")],
    ["Jobs that run", diff.jobs?.join(", ")],
  ].filter(([, value]) => value);
  return html`
    ${diff.services.map((change) => html`<${ServiceChange} change=${change} />`)}
    ${project.length > 0 && html`<div class="change"><h3>Project</h3><${Facts} of=${project} /></div>`}
    ${diff.services.length === 0 && project.length === 0 && html`<${Empty} title="No service or setting differs" />`}
    ${diff.warnings?.map((warning) => html`<${Notice} tone="warn">${warning}<//>`)}
    ${diff.confirm && html`<${Notice} tone="warn">This change requires <code>${diff.confirm.flags}</code> on the command line: ${diff.confirm.reason}<//>`}`;
}

// Changes requires the read role.
export const Changes = ({ from, to }) => html`<${Loaded} result=${useGet(path("v1/revisions/{from}/diff/{to}", from, to), { every: 0 })}>${(diff) => html`<${Summary} diff=${diff} />`}<//>`;
