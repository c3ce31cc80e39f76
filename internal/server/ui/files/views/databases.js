// Databases and other services with backups, and the page of one.
import { ActionButton } from "../actions/button.js";
import { backUp, backUpProject, restoreCopy, testRestore } from "../actions/catalog.js";
import { useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { Ago, Empty, Header, Link, Loaded, Meter, NotFound, Notice, Panel, Stale, Stat, State, Stats, Time } from "../parts/basics.js";
import { Problems } from "../parts/problems.js";
import { Table } from "../parts/table.js";
import { Archive, Exposure, Standby } from "./protection.js";

/** @typedef {ReturnType<typeof storesOf>[number]} DataStore */

// storesOf joins databases, backups and services by name into {name, load, backup, service}.
/** @param {api.Status} response */
function storesOf({ databases = [], external = [], services }) {
  /** @type {api.BackupStatus[]} */
  const backups = [...services.flatMap((s) => s.backup ?? []), ...external];
  return [...new Set([...databases.map((d) => d.name), ...backups.map((b) => b.service)])].sort().map((name) => ({
    name,
    load: databases.find((d) => d.name === name),
    backup: backups.find((b) => b.service === name),
    service: services.find((s) => s.name === name),
  }));
}

const engines = { postgres: "PostgreSQL", mysql: "MySQL", mariadb: "MariaDB", redis: "Redis", files: "Files", command: "Command" };

/** @param {DataStore} response */
function engineOf({ load, backup }) {
  const engine = load?.engine ?? backup.engine;
  return [engines[engine] ?? engine, load?.version?.split(" ")[0]].filter(Boolean).join(" ");
}

// measured returns the metrics of a database that responds.
/** @param {DataStore} store */
const measured = (store) => (store.load && !store.load.error ? store.load : undefined);

// available returns the number of connections that clients can open.
/** @param {api.ExchangeDatabase} load */
const available = (load) => (load?.max_connections ? load.max_connections - (load.reserved_connections ?? 0) : undefined);

/** @param {api.ExchangeDatabase} load */
const connections = (load) => (load ? `${format.integer(load.connections)}${available(load) ? " of " + format.integer(available(load)) : ""}` : format.none);

/** @param {Props<{store: DataStore}>} props */
function StoreState({ store: { service, load }, pill }) {
  if (service && service.state !== "healthy") return html`<${State} state=${service.state} title=${service.state_reason} pill=${pill} />`;
  if (load?.error) return html`<${State} tone="warn" title=${load.error} pill=${pill}>Cannot be queried<//>`;
  return html`<${State} state=${service || load ? "healthy" : "external"} pill=${pill} />`;
}

/** @param {Props<{backup: api.BackupStatus}>} props */
function LastBackup({ backup }) {
  if (!backup) return html`<span class="muted">Not configured</span>`;
  if (backup.task?.kind === "backup") return html`<${State} state="running" />`;
  const last = backup.last ? html`<${Ago} at=${backup.last.began} />` : "None yet";
  return backup.problem ? html`<${State} tone="warn" title=${backup.problem}>${last}<//>` : last;
}

/** @type {Column<DataStore>[]} */
const columns = [
  { title: "Name", class: "name", sort: (s) => s.name, cell: (s) => html`<${Link} to=${["databases", s.name]} />` },
  { title: "State", cell: (s) => html`<${StoreState} store=${s} />` },
  { title: "Engine", class: "medium grow", sort: engineOf, cell: engineOf },
  {
    title: "Connections", numeric: true, class: "medium metered", sort: (s) => measured(s)?.connections,
    cell: (s) => html`<${Meter} share=${measured(s)?.connections / available(measured(s))} label=${connections(measured(s))} />`,
  },
  { title: "Size", numeric: true, class: "medium", sort: (s) => measured(s)?.size_bytes, cell: (s) => format.bytes(measured(s)?.size_bytes) },
  { title: "Last backup", cell: (s) => html`<${LastBackup} backup=${s.backup} />` },
  { title: "Last verified", class: "wide", cell: (s) => html`<${Ago} at=${s.backup?.known_to_restore?.began} />` },
  { title: "Next backup", class: "wide", cell: (s) => html`<${Ago} at=${s.backup?.next} />` },
];

/** @param {Props<{set: api.StateBackupSet}>} props */
function SetState({ set }) {
  if (set.damaged) return html`<${State} tone="bad">Damaged<//>`;
  return set.verified ? html`<${State} tone="good">Verified<//>` : html`<${State} tone="idle">Not tested<//>`;
}

/** @type {Column<api.StateBackupSet>[]} */
const setColumns = [
  { title: "Taken", class: "lead", cell: (s) => html`<${Time} at=${s.began} />` },
  { title: "State", class: "lead", cell: (s) => html`<${SetState} set=${s} />` },
  { title: "ID", class: "medium", cell: (s) => html`<code>${s.id}</code>` },
  { title: "Stores", class: "medium grow clip", cell: (s) => s.backups.map((b) => b.service).join(", ") },
  { title: "Size", numeric: true, class: "medium", cell: (s) => format.bytes(s.size) },
  { title: "", class: "tools", cell: (s) => html`<${ActionButton} action=${testRestore(s)} small />` },
];

const Sets = () => html`
  <${Panel} title="Backup sets">
    <${Loaded} result=${useGet("v1/backups")}>
      ${(/** @type {api.Backups} */ { sets = [] }) => html`
        <div class="stacked">
          <${Table} label="Backup sets" columns=${setColumns} rows=${sets} limit=${15}
            empty=${html`<${Empty} title="No sets yet">A set has the backups of all stores from one moment.<//>`} />
        </div>`}
    <//>
  <//>`;

export function Databases() {
  const stores = storesOf(useStatus());
  const hasSets = stores.filter((s) => s.backup?.engine).length > 1;
  return html`
    <${Header} title="Databases" detail="Databases, and other services with backups">
      ${hasSets && html`<${ActionButton} action=${backUpProject()} primary />`}
    <//>
    <${Panel}>
      <${Table} label="Databases" columns=${columns} rows=${stores}
        empty=${html`<${Empty} title="No databases">A service is a database if its image is a known one, or if it has <code>x-database</code>.<//>`} />
    <//>
    ${hasSets && html`<${Sets} />`}`;
}

/** @param {Props<{backup: api.Backup}>} props */
function BackupState({ backup: b }) {
  if (b.damaged || b.test_error) return html`<${State} tone="bad" title=${b.damaged || b.test_error}>${b.damaged ? "Damaged" : "Test failed"}<//>`;
  if (b.unrestorable) return html`<${State} tone="bad" title=${b.unrestorable}>Cannot restore in place<//>`;
  if (b.partial) return html`<${State} tone="warn" title=${"Missing in " + Object.keys(b.missing).join(", ")}>Partial<//>`;
  return b.restorable ? html`<${State} tone="good">Verified<//>` : html`<${State} tone="idle">Not tested<//>`;
}

// Only SQL servers can hold a restored copy in addition to the original.
/** @param {api.Backup} backup */
const hasCopies = (backup) => ["postgres", "mysql", "mariadb"].includes(backup.engine);

/** @param {api.Backup} backup */
function migrationsOf({ data }) {
  if (!data || data.unknown) return "Unknown";
  return Object.entries(data.migrations ?? {}).map(([job, m]) => `${job}@${m.revision}`).join(", ") || "None";
}

/** @type {Column<api.Backup>[]} */
const backupColumns = [
  { title: "Taken", class: "lead", cell: (b) => html`<${Time} at=${b.began} />` },
  { title: "State", class: "lead", cell: (b) => html`<${BackupState} backup=${b} />` },
  { title: "ID", class: "wide", cell: (b) => html`<code>${b.id}</code>` },
  { title: "Revision", numeric: true, class: "medium", cell: (b) => b.data?.revision ?? "Unknown" },
  { title: "Migrations", class: "wide clip", cell: migrationsOf },
  { title: "By", class: "medium grow clip muted", cell: (b) => b.by },
  { title: "Size", numeric: true, class: "medium", cell: (b) => format.bytes(b.size) },
  { title: "Duration", numeric: true, class: "wide", cell: (b) => format.between(b.began, b.ended) },
  { title: "", class: "tools", cell: (b) => html`<${ActionButton} action=${testRestore(b)} small />${hasCopies(b) && html`<${ActionButton} action=${restoreCopy(b)} small />`}` },
];

const Backups = ({ name }) => html`
  <${Loaded} result=${useGet("v1/backups")}>
    ${(/** @type {api.Backups} */ { backups }) => html`
      <div class="stacked">
        <${Table} label="Backups" columns=${backupColumns} rows=${backups.filter((b) => b.service === name)} limit=${15} empty=${html`<${Empty} title="No backups yet" />`} />
      </div>`}
  <//>`;

/** @param {api.ExchangeDatabaseClient} c */
const clientName = (c) => c.instance || c.service || (c.other_hosts && "Other hosts") || (c.this_host && "Instances on the same host") || c.address || "Local";

/** @type {Column<api.ExchangeDatabaseClient>[]} */
const clientColumns = [
  { title: "Client", class: "grow", cell: (c) => (c.instance ? html`<${Link} to=${["instances", c.instance]} />` : clientName(c)) },
  { title: "Connections", numeric: true, cell: (c) => c.connections },
  ...["active", "idle", "idle in transaction"].map((state) => ({ title: format.capitalize(state), numeric: true, class: "medium", cell: (/** @type {api.ExchangeDatabaseClient} */ c) => c.states?.[state] ?? 0 })),
];

/** @type {Column<api.ExchangeDatabaseReplica>[]} */
const replicaColumns = [
  { title: "Replica", class: "grow", cell: (r) => r.address },
  { title: "State", cell: (r) => r.state },
  { title: "Lag", numeric: true, cell: (r) => format.latency(r.lag_seconds) },
];

/** @type {Column<api.ExchangeSlowStatement>[]} */
const statementColumns = [
  { title: "Statement", class: "grow clip", cell: (s) => html`<code title=${s.text}>${s.text}</code>` },
  { title: "Client", class: "medium", cell: (s) => s.client || "Local" },
  { title: "PID", numeric: true, class: "wide", cell: (s) => s.pid },
  { title: "State", cell: (s) => (s.blocked ? "Blocked" : "Running") },
  { title: "Time", numeric: true, cell: (s) => format.duration(s.seconds) },
];

/** @type {Column<api.ProblemsLockWait>[]} */
const waitColumns = [
  { title: "Blocker", class: "grow", cell: (w) => [w.blocker, w.blocker_application, w.blocker_state].filter(Boolean).join(", ") },
  { title: "PID", numeric: true, class: "wide", cell: (w) => w.blocker_pid },
  { title: "Transaction age", numeric: true, class: "medium", cell: (w) => format.duration(w.blocker_transaction_seconds) },
  { title: "Table", cell: (w) => w.table },
  { title: "Job", class: "medium", cell: (w) => w.job },
  { title: "Sessions waiting", numeric: true, cell: (w) => w.waiting },
];

function Activity({ name }) {
  const { data, error } = useGet("v1/databases");
  const load = data?.databases.find((d) => d.name === name);
  // A standby has its own sample, so these come from all servers of the database.
  const servers = data?.databases.filter((d) => d.name === name) ?? [];
  const statements = servers.flatMap((d) => d.slow_statements ?? []);
  const waits = servers.flatMap((d) => d.lock_waits ?? []);
  const standby = data?.standbys?.find((s) => s.service === name);
  return html`
    <${Stale} error=${error}>The standby, replicas and clients<//>
    ${waits.length > 0 && html`<${Panel} title="Lock waits"><${Table} label="Lock waits" columns=${waitColumns} rows=${waits} rowKey=${(/** @type {api.ProblemsLockWait} */ w) => w.blocker_pid} /><//>`}
    ${statements.length > 0 && html`<${Panel} title="Slow statements"><${Table} label="Slow statements" columns=${statementColumns} rows=${statements} rowKey=${(/** @type {api.ExchangeSlowStatement} */ s) => s.pid} /><//>`}
    ${standby && html`<${Standby} standby=${standby} />`}
    ${load?.replicas && html`<${Panel} title="Replicas"><${Table} label="Replicas" columns=${replicaColumns} rows=${load.replicas} rowKey=${(/** @type {api.ExchangeDatabaseReplica} */ r) => r.address} /><//>`}
    ${load?.clients && html`<${Panel} title="Clients"><${Table} label="Clients" columns=${clientColumns} rows=${load.clients} limit=${15} rowKey=${(/** @type {api.ExchangeDatabaseClient} */ c) => clientName(c) + c.address} /><//>`}`;
}

export function Database({ name }) {
  const status = useStatus();
  const parent = [["databases"], "Databases"];
  const store = storesOf(status).find((s) => s.name === name);
  if (!store) return html`<${NotFound} title=${name} parent=${parent}>No database or backup has this name.<//>`;
  const { backup, service } = store;
  const load = measured(store);
  const detail = html`<span>${engineOf(store)}</span>${service ? html`<${Link} to=${["services", name]}>Service metrics and logs<//>` : html`<span>External</span>`}`;
  return html`
    <${Header} title=${name} parent=${parent} state=${html`<${StoreState} store=${store} pill />`} detail=${detail}>
      ${backup && html`<${ActionButton} action=${backUp(name)} primary />`}
    <//>
    <${Problems} problems=${status.problems.filter((p) => p.service === name || p.subject === "backups of " + name)} limit=${1} />
    <${Exposure} service=${service} />
    ${store.load?.error && html`<${Notice} tone="warn">The database cannot be queried: ${store.load.error}<//>`}
    ${backup?.task && html`<${Notice} tone="busy">${format.capitalize(backup.task.kind.replace("drill", "restore test"))} in progress, started by ${backup.task.by} <${Ago} at=${backup.task.began} />.<//>`}
    <${Stats}>
      ${store.load && html`
        <${Stat} label="Connections">${connections(load)}<//>
        <${Stat} label="Size" note=${load?.max_size_bytes && "of " + format.bytes(load.max_size_bytes)}>${format.bytes(load?.size_bytes)}<//>
        <${Stat} label="Slow queries" note="longer than 5s">${format.integer(load?.slow_queries)}<//>`}
      ${format.known(load?.replication_lag_seconds) && html`<${Stat} label="Replication lag">${format.latency(load.replication_lag_seconds)}<//>`}
      ${backup && html`
        <${Stat} label="Last backup" note=${backup.next && "next due " + format.relative(backup.next)}><${Ago} at=${backup.last?.began} /><//>
        <${Stat} label="Last verified" note=${backup.next_drill && "next due " + format.relative(backup.next_drill)}><${Ago} at=${backup.known_to_restore?.began} /><//>`}
    <//>
    ${backup?.continuous && html`<${Archive} archive=${backup.continuous} />`}
    <${Panel} title="Backups" note=${backup?.count || undefined}>
      ${backup ? html`<${Backups} name=${name} />` : html`<${Empty} title="This database has no backups">Add <code>x-backup</code> to its service.<//>`}
    <//>
    <${Activity} name=${name} />`;
}
