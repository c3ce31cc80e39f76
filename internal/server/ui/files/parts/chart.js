// A time series chart with a live legend. Dragging zooms all charts of the view.
import * as format from "../core/format.js";
import { classes, html, useLayoutEffect, useRef, useState } from "../core/html.js";
import { setPeriod } from "../core/range.js";
import { useStore } from "../core/store.js";
import { theme } from "../core/theme.js";
import { createPlot } from "./plot.js";

export { units } from "./plot.js";

export const seriesColor = (n) => "series-" + ((n % 8) + 1);

export const hasData = (points) => points.some((value) => value !== null);

// latest returns the current value. The last steps may not be recorded yet, but an
// older value must not pass for the current one.
export const latest = (points, step) => points.slice(-Math.max(2, Math.ceil(5 / step))).findLast((value) => value !== null);

// Chart draws lines, each {label, points, color} with optional fill, dashed, stepped
// and quiet, at times. limits are thresholds, and marks are events. onPick receives a clicked time.
/** @param {Props<{lines: Line[], marks: Mark[]}>} props */
export function Chart(props) {
  const { title, note, times, step, lines, unit, marks = [], limits, onPick, wide } = props;
  const element = useRef();
  const plot = useRef();
  const current = useRef();
  current.current = props;
  const [cursor, setCursor] = useState(null);
  const [pointed, setPointed] = useState(false);
  const [only, setOnly] = useState(null);
  const { scheme } = useStore(theme);
  const isolated = lines.some((l) => l.label === only) ? only : null;
  const shape = JSON.stringify([scheme, lines.map((l) => [l.label, l.color])]);

  useLayoutEffect(() => {
    const created = createPlot(element.current, () => current.current, { onCursor: setCursor, onZoom: setPeriod });
    // uPlot suppresses the click that ends a drag.
    created.over.addEventListener("click", (event) => current.current.onPick?.(created.posToVal(event.offsetX, "x") * 1000));
    const resizes = new ResizeObserver(([{ contentRect: { width, height } }]) => width > 0 && created.setSize({ width, height }));
    resizes.observe(element.current);
    plot.current = created;
    return () => {
      resizes.disconnect();
      created.destroy();
    };
  }, [shape, unit]);

  useLayoutEffect(() => {
    // A line of zero errors would be a red line through a healthy chart.
    const drawn = (l) => (isolated === null ? !l.quiet || l.points.some(Boolean) : l.label === isolated);
    plot.current.setData([times, ...lines.map((l) => (drawn(l) ? l.points : times.map(() => null)))]);
  }, [shape, unit, times, isolated, JSON.stringify(limits)]);

  const at = cursor !== null && cursor < times.length ? times[cursor] : null;
  const reach = Math.max(step, (times.length * step) / 150);
  const near = at === null || !pointed ? [] : marks.filter((m) => Math.abs(m.time - at) <= reach).slice(-3);
  return html`
    <figure class=${classes("panel chart", wide && "full", onPick && "pickable")} data-chart=${title}>
      <figcaption>
        <h3>${title}</h3>
        <span class="muted">${at === null ? note : format.time(at * 1000)}</span>
      </figcaption>
      <div class="plot-area" onMouseEnter=${() => setPointed(true)} onMouseLeave=${() => setPointed(false)}>
        <div class="plot" ref=${element} role="img" aria-label=${`${title} over time`}></div>
        ${!lines.some((l) => hasData(l.points)) && html`<p class="no-data">No data in this time range</p>`}
        ${near.length > 0 && html`<ul class="chart-tip">${near.map((m) => html`<li><span class="muted">${format.clock(m.at)}</span> ${m.message}</li>`)}</ul>`}
      </div>
      <div class="legend">
        ${lines.map((l) => html`
          <button type="button" data-line=${l.label} aria-pressed=${l.label === isolated} class=${classes(isolated !== null && l.label !== isolated && "off")}
            title="Show only this line" onClick=${() => setOnly(l.label === isolated ? null : l.label)}>
            <i class=${classes(l.dashed && "dashed")} style=${{ color: `var(--${l.color})` }}></i>${l.label}
            <b>${unit.format(at === null ? latest(l.points, step) : l.points[cursor])}</b>
          </button>`)}
      </div>
    </figure>`;
}
