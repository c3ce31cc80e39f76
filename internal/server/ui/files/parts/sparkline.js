// A small chart without axes, for table rows.
import { html } from "../core/html.js";

const width = 60;
const height = 18;

// Sparkline scales points from zero to their maximum, or to least if that is larger.
// A null point leaves a gap.
export function Sparkline({ points = [], least = 0, tone = "" }) {
  const top = Math.max(least, ...points) || 1;
  const x = (n) => ((n / Math.max(1, points.length - 1)) * width).toFixed(1);
  const runs = [[]];
  points.forEach((value, n) => (value === null ? runs.push([]) : runs.at(-1).push([x(n), (height - 1 - (value / top) * (height - 3)).toFixed(1)])));
  const drawn = runs.filter((run) => run.length > 0);
  const line = drawn.map((run) => `M${run.join("L")}h0`).join("");
  const area = drawn.map((run) => `M${run[0][0]},${height}L${run.join("L")}V${height}z`).join("");
  return html`<svg class=${"sparkline " + tone} viewBox=${`0 0 ${width} ${height}`} preserveAspectRatio="none" aria-hidden="true"><path class="area" d=${area} /><path class="line" d=${line} /></svg>`;
}
