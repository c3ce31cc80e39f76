// The list of jobs, and the page of one.
import { ActionButton } from "../actions/button.js";
import { deploy, runJob, start } from "../actions/catalog.js";
import { path } from "../core/api.js";
import { isJob, useStatus } from "../core/cluster.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { useGet } from "../core/poll.js";
import { Ago, Empty, Header, Link, Loaded, NotFound, Notice, Panel, Stat, State, Stats, Tabs, toneOf } from "../parts/basics.js";
import { Events } from "../parts/events.js";
import { Logs } from "../parts/logs.js";
import { Problems } from "../parts/problems.js";
import { Table } from "../parts/table.js";
import { Configuration } from "./configuration.js";

/** @param {api.JobRun} run */
const took = (run) => (run?.started && run.ended ? format.between(run.started, run.ended) : format.none);
/** @param {api.Service} job */
const lastRun = (job) => job.last_run?.ended ?? job.last_run?.started;
/** @param {Props<{job: api.Service}>} props */
const Run = ({ job, ...rest }) => html`<${ActionButton} action=${job.stopped ? start(job) : runJob(job)} ...${rest} />`;

/** @type {Column<api.Service>[]} */
const columns = [
  { title: "Job", class: "name", sort: (j) => j.name, cell: (j) => html`<${Link} to=${["jobs", j.name]} />` },
  { title: "State", sort: (j) => j.state, cell: (j) => html`<${State} state=${j.state} title=${j.last_run?.reason} />` },
  { title: "Schedule", class: "medium grow", cell: (j) => (j.schedule ? html`<code>${j.schedule.cron}</code> <span class="muted">${j.schedule.timezone}</span>` : html`<span class="muted">On deploy</span>`) },
  { title: "Last run", class: "medium", sort: (j) => Date.parse(lastRun(j)), cell: (j) => (j.last_run ? html`<${Ago} at=${lastRun(j)} />` : html`<span class="muted">Never</span>`) },
  { title: "Duration", numeric: true, class: "wide", cell: (j) => took(j.last_run) },
  { title: "Next run", class: "medium", sort: (j) => Date.parse(j.schedule?.next), cell: (j) => html`<${Ago} at=${j.schedule?.next} />` },
  { title: "", class: "tools", cell: (j) => html`<${Run} job=${j} small />` },
];

export const JobTable = ({ jobs, limit }) => html`
  <${Table} label="Jobs" columns=${columns} rows=${jobs} sortBy="Job" limit=${limit} rowClass=${(/** @type {api.Service} */ j) => "row-" + toneOf(j.state)}
    empty=${html`<${Empty} title="No jobs">Add <code>x-schedule</code> to a service to run it on a schedule.<//>`} />`;

export const Jobs = () => html`<${Header} title="Jobs" /><${Panel}><${JobTable} jobs=${useStatus().services.filter(isJob)} /><//>`;

const JobConfiguration = ({ name }) => html`<${Loaded} result=${useGet(path("v1/services/{name}", name))}>${(detail) => html`<${Configuration} detail=${detail} />`}<//>`;

const tabs = [["", "Runs"], ["logs", "Logs"], ["configuration", "Configuration"]];

export function Job({ name, tab }) {
  const status = useStatus();
  const parent = [["jobs"], "Jobs"];
  const job = status.services.find((s) => s.name === name);
  if (!job) return html`<${NotFound} title=${name} parent=${parent}>This job is not in the active revision.<//>`;
  const { schedule, last_run: run } = job;
  const body = {
    logs: html`<${Logs} service=${name} />`,
    configuration: html`<${JobConfiguration} name=${name} />`,
  }[tab] ?? html`
    <${Stats}>
      <${Stat} label="Last run" note=${lastRun(job) && format.time(lastRun(job))}>${run ? html`<${Ago} at=${lastRun(job)} />` : "Never"}<//>
      <${Stat} label="Duration" note=${run?.state}>${took(run)}<//>
      <${Stat} label="Next run" note=${schedule?.next && format.time(schedule.next)}><${Ago} at=${schedule?.next} /><//>
      <${Stat} label="Schedule" note=${schedule?.timezone}>${schedule?.cron ?? "On deploy"}<//>
    <//>
    <${Panel} title="History"><${Events} filter=${{ service: name, limit: 1000 }} keep=${(/** @type {api.StateEvent} */ e) => !["instance_ready", "instance_gone"].includes(e.kind)} empty="No runs among the recent events" /><//>`;
  return html`
    <${Header} title=${name} parent=${parent} state=${html`<${State} state=${job.state} pill />`} detail=${html`<code>${job.image}</code>`}>
      <${ActionButton} action=${deploy(job)} />
      <${Run} job=${job} primary />
    <//>
    <${Problems} problems=${status.problems.filter((p) => p.service === name)} limit=${1} />
    ${job.pending && html`<${Notice}>Waiting: ${format.localTimes(job.pending)}<//>`}
    <${Tabs} base=${["jobs", name]} tabs=${tabs} current=${tab} />
    ${body}`;
}
