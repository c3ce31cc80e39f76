// The color theme, and the tab's icon, which shows the cluster's state.
import { createStore, saved } from "./store.js";

export const themes = ["system", "light", "dark"];

const systemDark = matchMedia("(prefers-color-scheme: dark)");

// theme has the operator's choice, and the scheme that results from it.
export const theme = createStore({ choice: "system", scheme: "light" });

function apply() {
  const choice = themes.includes(saved.get("theme")) ? saved.get("theme") : "system";
  const scheme = choice !== "system" ? choice : systemDark.matches ? "dark" : "light";
  document.documentElement.dataset.theme = scheme;
  theme.set({ choice, scheme });
}

export function setTheme(choice) {
  saved.set("theme", choice);
  apply();
}

apply();
saved.watch("theme", apply);
systemDark.addEventListener("change", apply);

// color returns the value of a color variable, for drawing on a canvas.
export const color = (name) => getComputedStyle(document.documentElement).getPropertyValue("--" + name).trim();

export function setFavicon(tone) {
  const canvas = Object.assign(document.createElement("canvas"), { width: 32, height: 32 });
  const pen = canvas.getContext("2d");
  pen.fillStyle = color(["good", "warn", "bad", "busy"].includes(tone) ? tone : "muted");
  pen.fill(new Path2D("M16 1a15 15 0 1 0 0 30a15 15 0 1 0 0-30"));
  Object.assign(pen, { strokeStyle: color("surface"), lineWidth: 4, lineCap: "round", lineJoin: "round" });
  pen.stroke(new Path2D({ good: "M9 17l5 5l9-11", warn: "M16 8v9M16 24v0.1", bad: "M10 10l12 12M22 10l-12 12" }[tone] ?? "M10 16h12"));
  document.querySelector("link[rel=icon]").setAttribute("href", canvas.toDataURL());
}
