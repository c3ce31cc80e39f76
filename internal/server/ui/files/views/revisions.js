// The list of revisions with the current canary, and the page of one revision.
import { ActionButton, Restricted } from "../actions/button.js";
import { abort, promote, rollBack } from "../actions/catalog.js";
import { useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { project } from "../core/project.js";
import { useRole } from "../core/session.js";
import { Empty, Facts, Header, Link, Loaded, NotFound, Notice, Panel, State, Tag, Time } from "../parts/basics.js";
import { Changes, FileDiff } from "../parts/diff.js";
import { Table } from "../parts/table.js";
import { InstanceTable } from "./instances.js";

/** @typedef {api.Release & {previous?: api.Release}} LinkedRelease */

// A release's state is the outcome of its rollout, not the health of the services today.
const outcomes = { healthy: "Succeeded", rolling: "Rolling out" };

/** @param {Props<{release: api.Release}>} props */
const Outcome = ({ release: r, pill }) => html`<${State} state=${r.state} pill=${pill}>${outcomes[r.state]}<//>`;

/** @param {Props<{release: api.Release}>} props */
const RollBack = ({ release: r, ...rest }) => {
  const active = useStatus().spec.revision;
  return r.revision !== active && html`<${ActionButton} action=${rollBack(r.revision, active)} ...${rest} />`;
};

// newImages describes the images that differ from the previous revision.
/** @param {LinkedRelease} r */
const newImages = (r) => Object.entries(r.images).filter(([name, image]) => r.previous && r.previous.images[name] !== image).map(([name, image]) => `${name} ${format.version(image)}`).join(", ");

/** @type {Column<LinkedRelease>[]} */
const columns = [
  { title: "Revision", class: "name lead", cell: (r) => html`<${Link} to=${["revisions", r.revision]}>#${r.revision}<//>${r.in_force && html`<${Tag}>active<//>`}` },
  { title: "Rollout", class: "lead", cell: (r) => html`<${Outcome} release=${r} />` },
  {
    title: "Change", class: "grow prose",
    cell: (r) => html`
      <div class="clamp">${r.change}</div>
      ${newImages(r) && html`<div class="clamp muted"><code>${newImages(r)}</code></div>`}
      ${r.why && html`<div class="clamp muted" title=${r.why}>${r.why}</div>`}`,
  },
  { title: "By", class: "wide muted version", cell: (r) => html`<span title=${r.by}>${r.by}</span>` },
  { title: "Time", class: "muted lead", cell: (r) => html`<${Time} at=${r.at} />` },
  { title: "", class: "tools", cell: (r) => html`<${RollBack} release=${r} small />` },
];

/** @param {Props<{canary: api.Canary}>} props */
function Canary({ canary: k }) {
  /** @param {api.PlanVerdict} v */
  const verdict = (v) => (!v?.known
    ? html`<${State} tone="busy">${format.capitalize(v?.why || "not evaluated yet")}<//>`
    : html`<${State} tone=${v.worse ? "bad" : "good"}>${format.capitalize(v.why)}<//>`);
  return html`
    <${Panel} title="Canary" note=${`${format.percent(k.share)} of the requests`} tools=${html`<${ActionButton} action=${abort(k)} /><${ActionButton} action=${promote(k)} primary />`}>
      <div class="padded">
        <${Facts} of=${[
          ["Change", k.change],
          ["Started", html`<${Time} at=${k.began} />, alongside revision ${k.base}`],
          ["By", k.by],
          ["Replaced on promotion", k.held?.join(", ")],
          ...k.services.map((name) => ["Verdict for " + name, verdict(k.verdicts[name])]),
        ]} />
      </div>
      <${InstanceTable} instances=${k.instances} />
    <//>`;
}

/** @param {api.Release[]} releases */
const withPrevious = (releases) => releases.map((r, n) => ({ ...r, previous: releases[n + 1] }));

export function Revisions() {
  const { canary } = useStatus();
  return html`
    <${Header} title="Revisions" />
    ${canary && html`<${Canary} canary=${canary} />`}
    <${Loaded} result=${useGet("v1/revisions")}>
      ${(/** @type {api.Releases} */ { releases }) => html`
        <${Panel}>
          <div class="stacked">
            <${Table} label="Revisions" columns=${columns} rows=${withPrevious(releases)} rowKey=${(/** @type {api.Release} */ r) => r.revision}
              empty=${html`<${Empty} title="Nothing has been deployed yet">Run <code>supervisord deploy${project && ` --project ${project}`}</code>.<//>`} />
          </div>
        <//>`}
    <//>`;
}

const imageColumns = [
  { title: "Service", class: "name lead", cell: ([name]) => name },
  { title: "Image", class: "grow prose", cell: ([, image]) => html`<code>${image}</code>` },
];

/** @param {Props<{release: LinkedRelease}>} props */
function Release({ release: r, parent }) {
  const from = r.previous?.revision;
  const detail = html`
    <${Time} at=${r.at} />
    <span>${format.capitalize(r.by)}</span>
    ${r.ended && html`<span>Took ${format.between(r.at, r.ended)}</span>`}
    ${r.back && html`<span>Restores <${Link} to=${["revisions", r.back]}>revision ${r.back}<//></span>`}`;
  return html`
    <${Header} title=${"Revision " + r.revision} parent=${parent} detail=${detail} state=${html`<${Outcome} release=${r} pill />${r.in_force && html`<${Tag}>active<//>`}`}>
      <${RollBack} release=${r} />
    <//>
    ${r.why && html`<${Notice} tone=${r.state === "failed" ? "bad" : "warn"}>${format.capitalize(r.why)}<//>`}
    <${Panel} title=${from ? `Changes from revision ${from}` : "Changes"}>
      ${useRole("read") && from ? html`<${Changes} from=${from} to=${r.revision} />` : html`<p class="padded">${r.change}</p>`}
    <//>
    <${Restricted} role="admin" what="see the compose file"><${Panel} title="Compose file"><${FileDiff} from=${from} to=${r.revision} /><//><//>
    <${Panel} title="Images"><div class="stacked"><${Table} label="Images" columns=${imageColumns} rows=${Object.entries(r.images)} limit=${20} rowKey=${([name]) => name} /></div><//>`;
}

export function Revision({ name }) {
  const parent = [["revisions"], "Revisions"];
  return html`
    <${Loaded} result=${useGet("v1/revisions")}>
      ${(/** @type {api.Releases} */ { releases }) => {
        const release = withPrevious(releases).find((r) => String(r.revision) === name);
        return release ? html`<${Release} release=${release} parent=${parent} />` : html`<${NotFound} title=${"Revision " + name} parent=${parent}>This revision does not exist or is no longer retained.<//>`;
      }}
    <//>`;
}
