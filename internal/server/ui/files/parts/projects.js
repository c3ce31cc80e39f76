// The project switcher, and the notice that describes a side project.
import { useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html, useEffect } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { project, projectHref } from "../core/project.js";
import { session } from "../core/session.js";
import { useStore } from "../core/store.js";
import { Ago, Notice, Select } from "./basics.js";

/** @param {api.Project} p */
const label = (p) => (p.state === "healthy" ? p.name : `${p.name} (${p.state})`);

// ProjectSwitcher is hidden if the cluster has no side projects.
export function ProjectSwitcher() {
  const status = useStatus();
  const who = useStore(session);
  const limited = Boolean(who?.projects);
  const readable = who && !(who.require_token && who.role === "none");
  const shown = Boolean(readable && (project || limited || status?.side_projects));
  const all = useGet(shown ? "v1/projects" : null, { every: 5000 }).data?.projects ?? [];
  const sides = all.filter((p) => !p.main && p.state !== "removed");
  // A token that is limited to projects cannot read the main project.
  const first = limited && !project && sides[0]?.name;
  useEffect(() => {
    if (first) location.replace(projectHref(first));
  }, [first]);
  const main = all.find((p) => p.main);
  const options = sides.map((p) => [p.name, label(p)]);
  if (!limited) options.unshift(["", main ? `${main.name} (main)` : "Main project"]);
  return shown && html`<${Select} label="Project" options=${options} value=${project} onChange=${(name) => location.assign(projectHref(name))} />`;
}

/** @param {Props<{project: api.Project}>} props */
export function ProjectNotice({ project: p }) {
  if (p.state === "removing") return html`<${Notice} tone="warn">The removal of <b>${p.name}</b> is waiting for ${p.waiting_for?.join(", ")}.<//>`;
  if (p.state === "removed") return html`<${Notice}><b>${p.name}</b> is removed, except for its volumes or backups.<//>`;
  const sleep = p.state === "asleep" ? " It is asleep." : p.idle_seconds > 0 && ` It sleeps after ${format.duration(p.idle_seconds)} without requests.`;
  return html`<${Notice}><b>${p.name}</b> is a side project.${sleep}${p.expires && html` It expires <${Ago} at=${p.expires} />.`}<//>`;
}
