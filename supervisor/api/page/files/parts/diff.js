// The differences between the compose files of two revisions.
import { get } from "../core/api.js";
import { html } from "../core/html.js";
import { useLoad } from "../core/poll.js";
import { Empty, Loaded } from "./basics.js";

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
  const text = async (revision) => (revision ? (await get("v1/revisions/" + revision)).text : "");
  const result = useLoad(`${from} ${to}`, () => Promise.all([text(from), text(to)]), { every: 0 });
  return html`<${Loaded} result=${result}>${([before, after]) => html`<${Hunks} before=${before} after=${after} />`}<//>`;
}
