// Parses terminal colors in log lines. All other escape sequences are removed, and the
// result is only ever shown as text with one of a few fixed classes.

// escapes matches CSI sequences, OSC strings such as links and titles, and short escapes.
const escapes = /\x1b(?:\[([0-?]*)[ -/]*([@-~])|\][^\x07\x1b]*(?:\x07|\x1b\\)?|[ -/]*[0-~]?)/g;

// invisible matches control characters, and those that reverse the direction of text.
const invisible = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;

const printable = (text) => text.replace(invisible, "\ufffd");

export const stripEscapes = (text) => printable(text.replace(escapes, ""));

// nearest returns the basic color, 0 to 7, closest to a color's components.
function nearest(r, g, b) {
  const half = Math.max(r, g, b) / 2;
  return (r > half ? 1 : 0) + (g > half ? 2 : 0) + (b > half ? 4 : 0);
}

// extended consumes the arguments of a 256-color or RGB code, and returns a basic color.
function extended(codes) {
  if (codes.shift() === 2) return nearest(...codes.splice(0, 3));
  const n = codes.shift();
  if (n < 16) return n % 8;
  return n < 232 ? nearest(Math.floor((n - 16) / 36), Math.floor((n - 16) / 6) % 6, (n - 16) % 6) : 7;
}

// restyle applies the codes of one sequence. Backgrounds are ignored, because they could
// hide text.
function restyle(before, parameters) {
  let style = { ...before };
  const codes = parameters.split(/[;:]+/).map(Number);
  while (codes.length > 0) {
    const code = codes.shift();
    if (code === 0) style = {};
    else if (code === 1 || code === 2 || code === 22) style.weight = { 1: "bold", 2: "dim" }[code];
    else if (code === 4 || code === 24) style.line = code === 4 && "underline";
    else if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97)) style.color = code % 10;
    else if (code === 38) style.color = extended(codes);
    else if (code === 48) extended(codes);
    else if (code === 39) style.color = undefined;
  }
  return style;
}

// spans splits a line into {text, classes}.
export function spans(line) {
  const all = [];
  /** @type {Record<string, string | number>} */
  let style = {};
  let start = 0;
  const add = (text) => {
    const names = [style.color, style.weight, style.line].filter((name) => name || name === 0);
    if (text) all.push({ text: printable(text), classes: names.map((name) => "ansi-" + name).join(" ") });
  };
  for (const match of line.matchAll(escapes)) {
    add(line.slice(start, match.index));
    start = match.index + match[0].length;
    if (match[2] === "m") style = restyle(style, match[1]);
  }
  add(line.slice(start));
  return all;
}
