// The ranking of a service's requests by instance time.
import { Restricted } from "../actions/button.js";
import { path, withQuery } from "../core/api.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { setQuery, useQuery } from "../core/router.js";
import { Empty, Loaded, Notice, Panel, Switch } from "../parts/basics.js";
import { Table } from "../parts/table.js";

const groupings = { route: "Route", agent: "User agent", client: "Client" };

/** @param {Props<{top: api.Top}>} props */
function Ranking({ top }) {
  /** @type {Column<api.TopRow>[]} */
  const columns = [
    { title: groupings[top.by], class: "grow prose", cell: (row) => html`<code>${row.name}</code>` },
    { title: "Share", numeric: true, cell: (row) => format.percent(row.share) },
    { title: "Time", numeric: true, class: "medium", cell: (row) => format.latency(row.seconds) },
    { title: "Requests", numeric: true, cell: (row) => format.integer(row.requests) },
    { title: "Mean", numeric: true, class: "medium", cell: (row) => format.latency(row.seconds / row.requests) },
  ];
  return html`
    ${Object.entries(top.missing ?? {}).map(([host, why]) => html`<${Notice} tone="warn">Requests through ${host} are missing: ${why}.<//>`)}
    ${top.truncated && html`<${Notice}>The logs are long, so only the latest requests are included.<//>`}
    <${Table} label="Ranking" columns=${columns} rows=${top.rows} empty=${html`<${Empty} title="No requests" />`} />`;
}

function InstanceTime({ name }) {
  const by = useQuery().by ?? "route";
  // Each request makes every host scan its logs.
  const result = useGet(withQuery(path("v1/services/{name}/top", name), { by }), { every: 30_000 });
  const tools = html`<${Switch} label="Group by" options=${Object.entries(groupings)} value=${by} onChange=${(one) => setQuery({ by: one })} />`;
  return html`
    <${Panel} title="Instance time" note="last 5 minutes" tools=${tools}>
      <${Loaded} result=${result}>${(top) => html`<${Ranking} top=${top} />`}<//>
    <//>`;
}

export const Requests = ({ name }) => html`<${Restricted} role="read" what="rank requests"><${InstanceTime} name=${name} /><//>`;
