// The time range of charts, logs and events. It is in the URL, as a preset (range=1h)
// that follows the clock or as a fixed period (from=…&to=…).
import { get, withQuery } from "./api.js";
import { now } from "./clock.js";
import { iso } from "./format.js";
import { useLoad } from "./poll.js";
import { setQuery, useQuery } from "./router.js";

export const presets = new Map([["5m", 300], ["15m", 900], ["1h", 3600], ["6h", 6 * 3600], ["24h", 86400], ["7d", 7 * 86400], ["30d", 30 * 86400]]);

const shortest = 20_000;
const longest = 90 * 86400_000;

// useRange returns {preset, span, key, bounds}. A fixed period has no preset.
export function useRange(fallback = "15m") {
  const query = useQuery();
  const [from, to] = [Date.parse(query.from), Date.parse(query.to)];
  if (from < to) return { span: to - from, key: `${from}-${to}`, bounds: () => [from, to] };
  const preset = presets.has(query.range) ? query.range : fallback;
  const span = presets.get(preset) * 1000;
  return { preset, span, key: preset, bounds: () => [now() - span, now()] };
}

// rangeQuery returns the parameters that carry the range over to another view.
/** @param {Record<string, string>} query */
export const rangeQuery = ({ range, from, to }) => ({ range, from, to });

export const setPreset = (range) => setQuery({ range, from: null, to: null }, { push: true });

// setPeriod shows a fixed period, moved if necessary so that it is not in the future.
export function setPeriod(from, to) {
  const span = Math.min(Math.max(to - from, shortest), longest);
  const end = Math.min((from + to + span) / 2, now());
  const second = (at) => iso(Math.max(0, Math.round(at / 1000) * 1000));
  setQuery({ range: null, from: second(end - span), to: second(end) }, { push: true });
}

// seriesOf makes a response of v1/series convenient to draw. Times are in seconds.
/** @param {api.SeriesAnswer} answer */
export function seriesOf(answer) {
  const from = Date.parse(answer.from) / 1000;
  const step = answer.step_seconds;
  const points = new Map(answer.series.map((s) => [`${s.metric} ${s.service ?? s.instance ?? s.host}`, s.points]));
  const times = Array.from({ length: Math.round((Date.parse(answer.to) / 1000 - from) / step) }, (_, n) => from + n * step);
  return {
    times,
    step,
    marks: answer.marks.map((m) => ({ ...m, time: Date.parse(m.at) / 1000 })),
    incomplete: answer.incomplete ?? [],
    of: (metric, name) => points.get(`${metric} ${name}`) ?? times.map(() => null),
  };
}

// useSeries polls the metrics of some subjects, such as {service: "web"}, in a range.
/** @param {TimeRange} range */
export function useSeries(subjects, metrics, range) {
  const query = subjects && { ...subjects, metric: metrics.join(",") };
  return useLoad(query && JSON.stringify([query, range.key]), async () => {
    const [from, to] = range.bounds();
    return seriesOf(await get(withQuery("v1/series", { ...query, from: iso(from), to: iso(to) })));
  }, { every: range.preset ? Math.min(Math.max(2000, range.span / 360), 60_000) : 60_000, keep: true });
}

// divide returns the ratio of two series, which is unknown if the divisor is zero.
export const divide = (a, b) => a.map((value, n) => (value === null || !b[n] ? null : value / b[n]));
