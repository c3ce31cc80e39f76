// Lists of cluster events.
import { get, withQuery } from "../core/api.js";
import { useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useLoad } from "../core/poll.js";
import { Empty, Loaded, State, Time } from "./basics.js";
import { stripEscapes } from "./ansi.js";
import { Table } from "./table.js";

// useEvents returns the latest events that match a filter of v1/events, newest first.
export function useEvents(filter) {
  const url = withQuery("v1/events", filter);
  const load = async () => (await get(url)).events.reverse();
  return useLoad(`${url} ${useStatus().last_event}`, load, { every: 30_000, keep: true });
}

export const kindName = (kind) => format.capitalize(kind.replaceAll("_", " ").replace("drill", "restore test").replace("spec ", "compose file "));

/** @param {api.StateEvent} event */
const toneOf = (event) => ({ error: "bad", warning: "warn" })[event.severity] ?? "quiet";

/** @param {Props<{event: api.StateEvent}>} props */
const Kind = ({ event }) => (toneOf(event) === "quiet" ? html`<span class="muted">${kindName(event.kind)}</span>` : html`<${State} tone=${toneOf(event)}>${kindName(event.kind)}<//>`);

/** @type {Column<api.StateEvent>[]} */
const columns = [
  { title: "Time", class: "muted lead", cell: (e) => html`<${Time} at=${e.at} />` },
  { title: "Event", class: "lead", cell: (e) => html`<${Kind} event=${e} />` },
  { title: "Details", class: "grow prose", cell: (e) => stripEscapes(e.message ?? "") },
];

export const EventTable = ({ events, limit, empty = "No events yet" }) => html`
  <div class="stacked">
    <${Table} label="Events" columns=${columns} rows=${events} limit=${limit} rowKey=${(/** @type {api.StateEvent} */ e) => e.seq ?? e.at + e.message} empty=${html`<${Empty} title=${empty} />`} />
  </div>`;

export const Events = ({ filter, keep = () => true, limit, empty }) => html`
  <${Loaded} result=${useEvents(filter)}>${(events) => html`<${EventTable} events=${events.filter(keep)} limit=${limit} empty=${empty} />`}<//>`;
