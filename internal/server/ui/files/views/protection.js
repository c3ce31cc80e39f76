// A database's standby and continuous backup.
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { Ago, Facts, Link, Notice, Panel, State, Time } from "../parts/basics.js";

// Exposure warns if a service's data would be lost with its host.
/** @param {Props<{service: api.Service}>} props */
export const Exposure = ({ service }) => service?.exposure_note && !service.recovery && html`
  <${Notice} tone="warn">${service.exposure_note}.<//>`;

const standbyTones = { synchronous: "good", asynchronous: "warn", building: "busy", promoting: "busy" };

/** @param {api.PrimarySwitch} change */
function switchText(change) {
  const outcome = change.error ? `abandoned: ${change.error}` : change.ended ? html`<${Ago} at=${change.ended} />` : "in progress";
  return html`From ${change.from} to ${change.to} by ${change.by}, ${outcome}`;
}

/** @param {Props<{standby: api.Standby}>} props */
export const Standby = ({ standby: s }) => html`
  <${Panel} title="Standby" padded>
    <${Facts} of=${[
      ["State", html`<${State} state=${s.state} tone=${standbyTones[s.state] ?? "bad"} />`],
      ["Replication lag", format.known(s.lag_seconds) && format.duration(s.lag_seconds)],
      ["Primary host", s.primary && html`<${Link} to=${["hosts", s.primary]} />`],
      ["Standby host", s.host && html`<${Link} to=${["hosts", s.host]} />`],
      ["Last error", s.error],
      ["Last switch", s.switch && switchText(s.switch)],
    ]} />
  <//>`;

/** @param {Props<{archive: api.ContinuousBackup}>} props */
function ArchiveState({ archive: a }) {
  if (!a.enabled) return html`<${State} tone="idle">Turned off<//>`;
  return a.streaming ? html`<${State} tone=${a.problem ? "warn" : "good"}>Streaming to ${a.receiver}<//>` : html`<${State} tone="warn">Not streaming<//>`;
}

/** @param {Props<{archive: api.ContinuousBackup}>} props */
export const Archive = ({ archive: a }) => html`
  <${Panel} title="Continuous backup" padded>
    <${Facts} of=${[
      ["State", html`<${ArchiveState} archive=${a} />`],
      ["Problem", a.problem],
      ["Recoverable window", a.windows?.length > 0 ? a.windows.map((w) => html`<div><${Time} at=${w.from} /> to <${Time} at=${w.to} /></div>`) : "None yet"],
      ["Not yet uploaded", format.known(a.exposure_seconds) && "The last " + format.duration(a.exposure_seconds)],
      ["Last base backup", a.last_base_backup && html`<${Ago} at=${a.last_base_backup} />`],
      ["Last verified", a.tested ? html`<${Ago} at=${a.tested} />` : "Never"],
    ]} />
  <//>`;
