// Draws time series with uPlot. See chart.js for the component around it.
import * as format from "../core/format.js";
import { color } from "../core/theme.js";
import uPlot from "../lib/uplot.js";

const steps = (factors, base, from, to) => Array.from({ length: to - from }, (_, n) => factors.map((f) => Number((f * base ** (from + n)).toPrecision(12)))).flat();
const binary = steps([1, 2, 4, 8, 16, 32, 64, 128, 256, 512], 1024, 0, 5);

// units have a format, the lowest top of the axis, and the allowed distances of its labels.
export const units = {
  count: { format: format.number, least: 2, steps: steps([1, 2, 5], 10, 0, 15) },
  number: { format: format.number, least: 1 },
  rate: { format: format.rate, least: 1 },
  percent: { format: format.percent, least: 0.1 },
  latency: { format: format.latency, least: 0.005 },
  cores: { format: format.cores, least: 0.05, axis: (n) => String(Number(n.toFixed(3))) },
  bytes: { format: format.bytes, least: 2 ** 20, steps: binary },
  traffic: { format: format.bytesPerSecond, least: 2 ** 12, steps: binary },
};

/** @param {Mark} mark */
export const markColor = (mark) => ({ error: "bad", warning: "warn" })[mark.severity] ?? (mark.kind.startsWith("scaled") ? "faint" : "series-4");

function timeLabels(plot, ticks, axis, space, step) {
  return ticks.map((tick) => {
    const clock = format.clock(tick * 1000);
    if (step >= 86400 || clock === "00:00:00") return format.day(tick * 1000);
    return step < 60 ? clock : clock.slice(0, 5);
  });
}

// drawGuides draws a vertical line for each event and a horizontal one for each threshold.
function drawGuides(plot, { marks = [], limits = [] }, font) {
  const { ctx, bbox } = plot;
  const ratio = uPlot.pxRatio;
  const line = (name, ...points) => {
    ctx.strokeStyle = ctx.fillStyle = color(name);
    ctx.stroke(new Path2D("M" + points.join(" ")));
  };
  ctx.save();
  ctx.lineWidth = ratio;
  ctx.setLineDash([2 * ratio, 3 * ratio]);
  // Events at the same pixel share one line, so that hundreds of them stay cheap.
  for (const [x, mark] of new Map(marks.map((m) => [Math.round(plot.valToPos(m.time, "x", true)), m]))) {
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    line(markColor(mark), x, bbox.top, x, bbox.top + bbox.height);
    ctx.fill(new Path2D(`M${x - 3 * ratio} ${bbox.top - 4 * ratio}h${6 * ratio}L${x} ${bbox.top}z`));
  }
  ctx.setLineDash([5 * ratio, 4 * ratio]);
  Object.assign(ctx, { font: `${11 * ratio}px ${font}`, textAlign: "left", textBaseline: "bottom" });
  for (const limit of limits) {
    const y = Math.round(plot.valToPos(limit.value, "y", true));
    line(limit.color ?? "muted", bbox.left, y, bbox.left + bbox.width, y);
    // The halo keeps the label readable where a line crosses it.
    ctx.save();
    Object.assign(ctx, { strokeStyle: color("surface"), lineWidth: 4 * ratio, lineJoin: "round" }).setLineDash([]);
    ctx.strokeText(limit.label, bbox.left + 6 * ratio, y - 2 * ratio);
    ctx.restore();
    ctx.fillText(limit.label, bbox.left + 6 * ratio, y - 2 * ratio);
  }
  ctx.restore();
}

// createPlot draws into element. current returns the chart's latest properties.
export function createPlot(element, current, { onCursor, onZoom }) {
  const { lines, unit, group = "page" } = current();
  const font = getComputedStyle(element).fontFamily;
  const axis = { stroke: color("muted"), font: `11px ${font}`, ticks: { show: false } };
  const top = (max) => Math.max(max ?? 0, unit.least, ...(current().limits ?? []).map((l) => l.value)) * 1.15;
  return new uPlot({
    width: element.clientWidth,
    height: element.clientHeight,
    padding: [8, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: true, y: false, setScale: false, dist: 6 }, sync: { key: group, filters: { pub: (type) => type === "mousemove" || type === "mouseleave" } }, points: { size: 6 } },
    scales: { y: { range: (plot, min, max) => [0, top(max)] } },
    axes: [
      { ...axis, size: 28, gap: 8, space: (plot, n, min, max) => (max - min > 240 ? 46 : 72) * (plot.width > 480 ? 1.6 : 1), grid: { show: false }, values: timeLabels },
      { ...axis, size: unit.steps === binary ? 76 : 64, gap: 8, space: 28, grid: { stroke: color("grid"), width: 1 }, values: (plot, ticks) => ticks.map(unit.axis ?? unit.format), ...(unit.steps && { incrs: unit.steps }) },
    ],
    series: [{}, ...lines.map((l) => ({
      stroke: color(l.color),
      fill: l.fill ? color(l.color) + "1f" : undefined,
      width: 1.5,
      dash: l.dashed ? [4 * uPlot.pxRatio, 3 * uPlot.pxRatio] : undefined,
      paths: l.stepped ? uPlot.paths.stepped({ align: 1 }) : undefined,
      // A point between two gaps has no line, so it needs a dot.
      points: { show: false, size: 3, filter: (plot, n) => plot.data[n].flatMap((v, i, all) => (v !== null && (all[i - 1] ?? all[i + 1] ?? null) === null ? [i] : [])) },
    }))],
    hooks: {
      draw: [(plot) => drawGuides(plot, current(), font)],
      setCursor: [(plot) => onCursor(plot.cursor.left >= 0 ? plot.cursor.idx : null)],
      setSelect: [(plot) => {
        const { left, width } = plot.select;
        plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
        if (width > 0) onZoom(plot.posToVal(left, "x") * 1000, plot.posToVal(left + width, "x") * 1000);
      }],
    },
  }, [[], ...lines.map(() => [])], element);
}
