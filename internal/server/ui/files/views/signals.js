// The metrics that a scaling policy can use, and their keys in x-autoscale.
import { units } from "../parts/chart.js";

// A key has the field of the band that it sets, and a factor from the API's unit to the form's.
const band = (metric) => [
  { key: `${metric}.scale_out_above`, field: "scale_out_above", label: "scale out above", factor: 100, suffix: "%" },
  { key: `${metric}.scale_in_below`, field: "scale_in_below", label: "scale in below", factor: 100, suffix: "%" },
];
const upTo = (key, label, suffix = "", factor = 1) => [{ key, field: "scale_out_above", label, factor, suffix }];

// The series of a perInstance metric is the service's total, but its threshold applies to each instance.
/** @type {{metric: string, title: string, note: string, unit: {format(n: number): string}, keys: ReturnType<typeof band>, series?: string, perInstance?: boolean, objective?: boolean}[]} */
export const signals = [
  { metric: "cpu", title: "CPU", note: "mean, % of limit", unit: units.percent, keys: band("cpu") },
  { metric: "memory", title: "Memory", note: "mean, % of limit", unit: units.percent, keys: band("memory") },
  { metric: "requests", series: "forwarded", title: "Requests", note: "per instance", unit: units.rate, perInstance: true, keys: upTo("requests.per_instance", "per instance", "/s") },
  { metric: "in_flight", title: "Requests in flight", note: "per instance", unit: units.number, perInstance: true, keys: upTo("in_flight.per_instance", "per instance") },
  ...["p50", "p95", "p99"].map((rank) => (
    { metric: "latency_" + rank, title: "Latency " + rank, note: "all requests", unit: units.latency, objective: true, keys: upTo("latency." + rank, "objective", "ms", 1000) }
  )),
  { metric: "own_metric", title: "Custom metric", note: "per instance", unit: units.number, perInstance: true, keys: upTo("metric.per_instance", "per instance") },
];

// usesModel reports whether a policy has no thresholds, apart from latency
// objectives. The queueing model then sizes the service.
/** @param {api.AutoscalePolicy} policy */
export const usesModel = (policy) => signals.every((s) => s.objective || s.metric === "cpu" || !policy[s.metric])
  && !policy.explicit_cpu && policy.cpu?.scale_out_above === 0.8 && policy.cpu.scale_in_below === 0.5;
