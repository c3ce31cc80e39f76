// Line icons on a 16 × 16 grid.
import { html } from "../core/html.js";

const circle = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 1 0 0-12.5";

const paths = {
  good: circle + "M5.4 8.2l1.8 1.8l3.4-3.8",
  warn: "M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5v.01",
  bad: "M5.4 1.75h5.2l3.65 3.65v5.2l-3.65 3.65h-5.2l-3.65-3.65v-5.2zM6 6l4 4M10 6l-4 4",
  busy: "M14.25 8a6.25 6.25 0 1 1-2.2-4.76M12.5 1v2.6h-2.6",
  idle: circle + "M5.5 8h5",
  unknown: circle + "M6.3 6.4a1.7 1.7 0 1 1 2.5 1.5c-.5.3-.8.6-.8 1.1M8 11.2v.01",
  info: circle + "M8 7.5v3.3M8 5.2v.01",
  overview: "M2 2h5v5h-5zM9 2h5v5h-5zM2 9h5v5h-5zM9 9h5v5h-5z",
  instances: "M8 1.5l5.75 3v7l-5.75 3l-5.75-3v-7zM2.25 4.5l5.75 3l5.75-3M8 7.5v7",
  hosts: "M2 2.5h12v4.5h-12zM2 9h12v4.5h-12zM4.5 4.75v.01M4.5 11.25v.01",
  jobs: circle + "M8 4.5v3.5l2.3 1.5",
  databases: "M2.75 4a5.25 2.25 0 1 0 10.5 0a5.25 2.25 0 1 0-10.5 0v8a5.25 2.25 0 0 0 10.5 0v-8M2.75 8a5.25 2.25 0 0 0 10.5 0",
  revisions: "M8 5.5a2.5 2.5 0 1 0 0 5a2.5 2.5 0 1 0 0-5M1.5 8h4M10.5 8h4",
  certificates: "M3.5 7h9v7h-9zM5.5 7v-2.5a2.5 2.5 0 0 1 5 0v2.5",
  alerts: "M2.5 11.5h11l-1.5-2v-3.5a4 4 0 0 0-8 0v3.5zM6.5 14h3",
  logs: "M2.5 3.5h11M2.5 6.5h7M2.5 9.5h11M2.5 12.5h5",
  events: "M1.5 8h3l2-5l3 10l2-5h3",
  audit: "M8 1.5l5.25 2v4.5c0 3-2.25 5.25-5.25 6.5c-3-1.25-5.25-3.5-5.25-6.5v-4.5zM5.8 8l1.6 1.6l2.8-3.2",
  search: "M7 2.25a4.75 4.75 0 1 0 0 9.5a4.75 4.75 0 1 0 0-9.5M10.5 10.5l3.5 3.5",
  "zoom-in": "M7 2.25a4.75 4.75 0 1 0 0 9.5a4.75 4.75 0 1 0 0-9.5M10.5 10.5l3.5 3.5M5 7h4M7 5v4",
  "zoom-out": "M7 2.25a4.75 4.75 0 1 0 0 9.5a4.75 4.75 0 1 0 0-9.5M10.5 10.5l3.5 3.5M5 7h4",
  calendar: "M2.5 3.5h11v10h-11zM2.5 6.5h11M5.5 2v3M10.5 2v3",
  left: "M10 3.5l-4.5 4.5l4.5 4.5",
  right: "M6 3.5l4.5 4.5l-4.5 4.5",
  up: "M8 13v-10M4 7l4-4l4 4",
  down: "M8 3v10M4 9l4 4l4-4",
  download: "M8 2v8M4.75 7l3.25 3.25l3.25-3.25M2.5 13.5h11",
  close: "M4 4l8 8M12 4l-8 8",
  menu: "M2 4h12M2 8h12M2 12h12",
  theme: "M14 9.2a6.1 6.1 0 1 1-7.2-7.2a4.9 4.9 0 0 0 7.2 7.2z",
  logo: "M2.5 13v-3.5M6.2 13v-7M9.8 13v-10M13.5 13v-5.5",
};

export const Icon = ({ name }) => html`<svg class=${"icon icon-" + name} viewBox="0 0 16 16" aria-hidden="true"><path d=${paths[name]} /></svg>`;
