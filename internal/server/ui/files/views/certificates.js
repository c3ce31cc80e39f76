// The TLS certificates.
import { ActionButton } from "../actions/button.js";
import { renew } from "../actions/catalog.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { Ago, Empty, Header, Link, Loaded, Panel, State } from "../parts/basics.js";
import { Table } from "../parts/table.js";

const states = { good: ["good", "Valid"], overdue: ["warn", "Renewal overdue"], none: ["bad", "Missing"], expired: ["bad", "Expired"] };

/** @param {api.Cert} c */
function note(c) {
  if (c.ordering) return "Ordering a certificate";
  if (c.error) return `${format.plural(c.failures ?? 1, "failed order")}: ${c.error}`;
  return c.waits ? format.capitalize(c.waits) : [c.issuer, c.imported && "imported"].filter(Boolean).join(", ");
}

/** @type {Column<api.Cert>[]} */
const columns = [
  { title: "Hostname", class: "name lead", sort: (c) => c.name, cell: (c) => c.name },
  { title: "State", class: "lead", sort: (c) => c.state, cell: (c) => html`<${State} tone=${states[c.state]?.[0]}>${states[c.state]?.[1] ?? c.state}<//>` },
  { title: "Service", class: "wide", sort: (c) => c.service, cell: (c) => c.service && html`<${Link} class="quiet-link" to=${["services", c.service]} />` },
  { title: "Details", class: "grow prose muted", cell: note },
  { title: "Expires", class: "lead", sort: (c) => Date.parse(c.not_after), cell: (c) => html`<${Ago} at=${c.not_after} />` },
  { title: "Renews", class: "wide", cell: (c) => html`<${Ago} at=${c.next_attempt ?? c.renew_at} />` },
  { title: "", class: "tools", cell: (c) => c.tls === "auto" && html`<${ActionButton} action=${renew(c)} small />` },
];

const domainStates = {
  serving: ["good", "Serving"], ordering: ["warn", "Ordering"], waiting_for_dns: ["warn", "Waiting for DNS"],
  failing: ["bad", "Failing"], skipped: ["bad", "Skipped"],
};

/** @type {Column<api.Domain>[]} */
const domainColumns = [
  { title: "Domain", class: "name lead", sort: (d) => d.name, cell: (d) => d.name },
  { title: "State", class: "lead", sort: (d) => (d.state === "serving" && !d.reason ? "z" : d.state), cell: (d) => html`<${State} tone=${domainStates[d.state]?.[0]}>${domainStates[d.state]?.[1] ?? d.state}<//>` },
  { title: "Reason", class: "grow prose muted", cell: (d) => d.reason && format.capitalize(d.reason) },
  { title: "Expires", class: "lead", sort: (d) => Date.parse(d.not_after), cell: (d) => html`<${Ago} at=${d.not_after} />` },
];

/** @param {{domains: api.Domains}} props */
function Domains({ domains }) {
  const hidden = !domains.names && Object.keys(domains.counts).length > 0;
  return html`
    <${Panel} title="Customer domains">
      <div class="stacked">
        <${Table} label="Customer domains" columns=${domainColumns} rows=${domains.names ?? []} sortBy="State" limit=${50} rowKey=${(/** @type {api.Domain} */ d) => d.name}
          empty=${html`<${Empty} title=${hidden ? "Sign in to see the domains" : `${domains.service} lists no domains`}>${domains.error}<//>`} />
      </div>
    <//>`;
}

export const Certificates = () => html`
  <${Header} title="Certificates" />
  <${Loaded} result=${useGet("v1/certs")}>
    ${(/** @type {api.Certs} */ { certs, domains }) => html`
      <${Panel}>
        <div class="stacked">
          <${Table} label="Certificates" columns=${columns} rows=${certs} sortBy="Hostname" rowKey=${(/** @type {api.Cert} */ c) => `${c.name} ${c.service}`}
            empty=${html`<${Empty} title="No service uses TLS">Set <code>x-ingress.tls</code> to get certificates automatically.<//>`} />
        </div>
      <//>
      ${domains && html`<${Domains} domains=${domains} />`}`}
  <//>`;
