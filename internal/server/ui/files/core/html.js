// The template tag and hooks that components use. Values in a template always become
// text or attributes, never markup.
import { h, htm } from "../lib/preact.js";

export { render, useEffect, useErrorBoundary, useLayoutEffect, useMemo, useRef, useState } from "../lib/preact.js";

export const html = htm.bind(h);

// classes joins the class names that are set.
export const classes = (...names) => names.filter(Boolean).join(" ");
