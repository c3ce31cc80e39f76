// A sortable table.
import { integer } from "../core/format.js";
import { classes, html, useState } from "../core/html.js";
import { Icon } from "./icon.js";

const collator = new Intl.Collator("en", { numeric: true });

// sorted orders rows by a column. Rows without a value come last in both directions.
function sorted(rows, column, descending) {
  if (!column) return rows;
  const missing = (value) => value === undefined || value === null || Number.isNaN(value);
  return rows.map((row) => [column.sort(row), row]).sort(([a], [b]) => {
    if (missing(a) || missing(b)) return Number(missing(a)) - Number(missing(b));
    return (typeof a === "string" ? collator.compare(a, b) : a - b) * (descending ? -1 : 1);
  }).map(([, row]) => row);
}

// useRows sorts and shortens rows. Views that need the visible rows call it themselves.
export function useRows(columns, rows, { sortBy = "", limit = 100 } = {}) {
  const [order, setOrder] = useState({ title: sortBy, descending: false });
  const [all, setAll] = useState(false);
  const ordered = sorted(rows, columns.find((c) => c.sort && c.title === order.title), order.descending);
  return {
    order,
    shown: all ? ordered : ordered.slice(0, limit),
    total: rows.length,
    showAll: () => setAll(true),
    sortBy: (c) => setOrder({ title: c.title, descending: c.title === order.title ? !order.descending : Boolean(c.numeric) }),
  };
}

/** @param {{id?: string, name?: string}} row */
const identity = (row) => row.id ?? row.name;

// A column has a title and cell(row). It may have sort(row), numeric, and a class:
// "wide" and "medium" hide it on narrower screens, and "grow" takes the spare width.
export function Grid({ label, columns, view, rowKey = identity, rowClass, empty }) {
  if (view.total === 0) return empty;
  const classOf = (c) => classes(c.class, c.numeric && "numeric");
  const heading = (c) => {
    const active = c.sort && c.title === view.order.title;
    const direction = view.order.descending ? "descending" : "ascending";
    return html`
      <th scope="col" class=${classOf(c)} aria-sort=${active ? direction : undefined}>
        ${c.sort
          ? html`<button type="button" onClick=${() => view.sortBy(c)}>${c.title}${active && html`<${Icon} name=${view.order.descending ? "down" : "up"} />`}</button>`
          : c.title || html`<span class="hidden">Actions</span>`}
      </th>`;
  };
  return html`
    <div class="table">
      <table aria-label=${label}>
        <thead><tr>${columns.map(heading)}</tr></thead>
        <tbody>
          ${view.shown.map((row) => html`
            <tr key=${rowKey(row)} data-row=${rowKey(row)} class=${rowClass?.(row)}>
              ${columns.map((c) => html`<td class=${classOf(c)} data-column=${c.title}>${c.cell(row)}</td>`)}
            </tr>`)}
        </tbody>
      </table>
    </div>
    ${view.shown.length < view.total && html`<footer><button type="button" onClick=${view.showAll}>Show all ${integer(view.total)}</button></footer>`}`;
}

export const Table = ({ rows, sortBy, limit, ...rest }) => html`<${Grid} view=${useRows(rest.columns, rows, { sortBy, limit })} ...${rest} />`;
