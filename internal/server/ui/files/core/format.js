// Formats for numbers and times. Unknown values are a dash, never zero.
import { now } from "./clock.js";

export const none = "–";

export const known = (value) => Number.isFinite(value);

const ifKnown = (format) => (value) => (known(value) ? format(value) : none);

// number has about three significant digits.
export const number = ifKnown((n) => {
  if (Math.abs(n) >= 1e4) return n.toLocaleString("en-US", { notation: "compact", maximumSignificantDigits: 3 });
  if (n > 0 && n < 0.01) return "<0.01";
  return n.toLocaleString("en-US", { maximumFractionDigits: n >= 100 ? 0 : n >= 1 ? 1 : 2 });
});

export const integer = ifKnown((n) => Math.round(n).toLocaleString("en-US"));

export const rate = ifKnown((n) => number(n) + "/s");

// percent never rounds a small share to 0% or a partial one to 100%.
export const percent = ifKnown((share) => {
  const p = share * 100;
  if (p > 0 && p < 0.1) return "<0.1%";
  if (p >= 99.5 && p < 100 - 1e-6) return ">99%";
  return Number(p.toFixed(p < 10 ? 1 : 0)) + "%";
});

export const latency = ifKnown((seconds) => (seconds < 1 ? number(seconds * 1000) + " ms" : Number(seconds.toFixed(2)) + " s"));

export const cores = ifKnown((n) => (n === 1 ? "1 core" : `${Number(n.toFixed(n < 1 ? 3 : 2))} cores`));

export const bytes = ifKnown((n) => {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  const value = n / 1024 ** power;
  return `${Number(value.toFixed(value < 100 && power > 0 ? 1 : 0))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
});

export const bytesPerSecond = ifKnown((n) => bytes(n) + "/s");

// duration shows the two largest units.
export const duration = ifKnown((seconds) => {
  const s = Math.max(0, Math.round(seconds));
  const two = (size, unit, smaller, smallerUnit) => {
    const rest = Math.floor((s % size) / smaller);
    return `${Math.floor(s / size)}${unit}${rest ? ` ${rest}${smallerUnit}` : ""}`;
  };
  if (s < 60) return s + "s";
  if (s < 3600) return two(60, "m", 1, "s");
  return s < 86400 ? two(3600, "h", 60, "m") : two(86400, "d", 3600, "h");
});

const milliseconds = (at) => new Date(at).getTime();

export const age = (at) => duration((now() - milliseconds(at)) / 1000);

export const between = (from, to) => duration((milliseconds(to) - milliseconds(from)) / 1000);

// relative omits the seconds after the first minute: "5m ago" or "in 2d 23h".
export function relative(at) {
  const seconds = (milliseconds(at) - now()) / 1000;
  const text = duration(Math.abs(seconds)).replace(/ \d+s$/, "");
  return seconds > 1 ? "in " + text : text + " ago";
}

const pad = (n, width = 2) => String(n).padStart(width, "0");

export function clock(at) {
  const d = new Date(at);
  return `${pad(d.getHours())}:${pad(d.getMinutes())}:${pad(d.getSeconds())}`;
}

const dayFormat = new Intl.DateTimeFormat("en-US", { month: "short", day: "numeric" });

export function day(at) {
  const d = new Date(at);
  return dayFormat.format(d) + (d.getFullYear() === new Date(now()).getFullYear() ? "" : ", " + d.getFullYear());
}

// time is the format of all points in time, in the browser's time zone.
export const time = (at) => `${day(at)}, ${clock(at)}`;

// localTimes shows the RFC 3339 times in a text from the daemon like all other times.
export const localTimes = (text) => text?.replace(/\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)/g, (at) => time(at));

export const preciseTime = (at) => `${time(at)}.${pad(new Date(at).getMilliseconds(), 3)}`;

// inputTime returns the value of a datetime-local input.
export function inputTime(at) {
  const d = new Date(at);
  return `${d.getFullYear()}-${pad(d.getMonth() + 1)}-${pad(d.getDate())}T${clock(d)}`;
}

export const iso = (at) => new Date(at).toISOString().replace(".000Z", "Z");

export const plural = (n, noun) => `${integer(n)} ${noun}${n === 1 ? "" : "s"}`;

export const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);

// version returns the tag of an image, or the start of its digest.
export function version(image) {
  const [name, digest] = image.split("@");
  return name.match(/:([^:/]+)$/)?.[1] ?? (digest ? digest.replace(/^\w+:/, "").slice(0, 12) : "latest");
}

// errorText returns an error with its hint, as sentences.
/** @param {Failure} err */
export const errorText = (err) => [err.message, err.hint].filter(Boolean).map((text) => capitalize(text).replace(/\.?$/, ".")).join(" ");

// matches reports whether the texts contain every word of a search.
export function matches(search, texts) {
  const all = texts.flat().filter(Boolean).join(" ").toLowerCase();
  return (search ?? "").toLowerCase().split(/\s+/).every((word) => all.includes(word));
}
