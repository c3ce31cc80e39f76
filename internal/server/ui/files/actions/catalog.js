// Everything that an operator can do. An action has the label of its button, the title,
// text, fields and details of its dialog, and the role that it needs (admin by default).
// run sends the request, and returns a function from checks.js that follows it.
import { path, post } from "../core/api.js";
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { project } from "../core/project.js";
import { signInWithCode, signInWithToken, signOut as endSession } from "../core/session.js";
import { Changes, FileDiff } from "../parts/diff.js";
import * as checks from "./checks.js";

// The daemon replaces this with the caller's identity.
const by = "the web UI";

/** @param {api.Service} s */
export const deploy = (s) => ({
  label: "Deploy", role: "deploy", pulls: true, title: `Deploy ${s.name}`,
  text: s.stateful
    ? `${s.name} is stateful, so it is unavailable while its instance is replaced.`
    : "New instances replace the current ones as update_config specifies. Services that share this image change too.",
  fields: [
    { name: "image", label: "Image", value: s.image },
    !project && !s.stateful && s.hostnames && { name: "canary", label: "Rollout", options: [["0", "All instances"], ...[5, 10, 25].map((n) => [String(n / 100), `Canary with ${n}% of the requests`])] },
    { name: "pull", type: "checkbox", label: "Pull the tag again, even if the hosts have it" },
  ].filter(Boolean),
  async run({ image, canary, pull }) {
    const deployed = await post("v1/deploy", { images: { [s.name]: image }, canary: Number(canary ?? 0), pull: Boolean(pull), by });
    return deployed.canary ? checks.canaryStart(deployed.canary) : checks.release(deployed);
  },
});

export const rollBack = (revision, active) => ({
  label: "Roll back", danger: true, pulls: true, title: `Roll back to revision ${revision}`,
  text: `Its compose file, variables and images become a new revision. Data is not restored. These are the changes from revision ${active}:`,
  details: html`<${Changes} from=${active} to=${revision} /><${FileDiff} from=${active} to=${revision} />`,
  run: async () => checks.release(await post("v1/rollback", { revision, by })),
});

/** @param {api.Canary} canary */
export const promote = (canary) => ({
  label: "Promote", title: "Promote the canary", text: `The canary becomes a new revision and replaces all instances: ${canary.change}.`,
  fields: canary.judged ? [] : [{ name: "force", type: "checkbox", required: true, label: "Promote although there are too few requests for a verdict" }],
  run: async ({ force }) => checks.release(await post("v1/canary/promote", { canary: canary.id, force: Boolean(force), by })),
});

/** @param {api.Canary} canary */
export const abort = (canary) => ({
  label: "Abort", danger: true, title: "Abort the canary", text: `The canary's instances are removed, and revision ${canary.base} serves all requests.`,
  run: async () => checks.canaryEnd(await post("v1/canary/abort", { canary: canary.id, by })),
});

/** @param {api.Service} s */
export const scale = (s) => ({
  label: "Scale", title: `Scale ${s.name}`,
  text: `The count stays fixed until you release it. ${s.autoscaled ? "Autoscaling is paused meanwhile." : "It overrides deploy.replicas."}`,
  fields: [{ name: "count", label: "Instances", type: "number", min: 0, max: 1000, value: s.desired }],
  async run(/** @type {Record<string, string>} */ values) {
    const count = Number(values.count);
    await post(path("v1/services/{name}/scale", s.name), { count });
    return checks.count(s.name, (now) => (now.stopped ? `${s.name} is stopped.` : now.hold !== count && "The count was changed again."));
  },
});

/** @param {api.Service} s */
export const releaseHold = (s) => ({
  label: s.autoscaled ? "Resume autoscaling" : "Release the count", title: `Release the count of ${s.name}`,
  text: s.autoscaled ? "The instance count follows the load again." : "deploy.replicas sets the instance count again.",
  async run() {
    await post(path("v1/services/{name}/scale", s.name), { count: null });
    return checks.immediately(s.autoscaled ? "Autoscaling has resumed." : "The compose file sets the count.");
  },
});

/** @param {api.Service} s */
export const applyScaling = (s, values, changes) => ({
  label: "Apply", title: `Change the scaling of ${s.name}`,
  text: "This edits x-autoscale in the compose file and deploys it. No instance is replaced. If you deploy from a repository, make the same change there, or your next deploy reverts it.",
  details: html`<ul class="padded plain">${changes.map((change) => html`<li>${change}</li>`)}</ul>`,
  run: async () => checks.release(await post(path("v1/services/{name}/autoscale", s.name), { values, by })),
});

/** @param {api.Service} s */
export const restart = (s) => ({
  label: "Restart", title: `Restart ${s.name}`, danger: s.stateful,
  text: s.stateful ? `${s.name} is stateful, so it is unavailable while its instance restarts.` : "New instances replace the current ones as update_config specifies.",
  run: async () => checks.restart((await post(path("v1/services/{name}/restart", s.name), { by })).service),
});

/** @param {api.Service} s */
export const stop = (s) => ({
  label: "Stop", danger: true, title: `Stop ${s.name}`, text: "All instances stop, and clients get errors until you start the service again. Its data is retained.",
  async run() {
    await post(path("v1/services/{name}/stop", s.name), { by });
    return checks.count(s.name, (now) => !now.stopped && `${s.name} was started again.`);
  },
});

/** @param {api.Service} s */
export const start = (s) => ({
  label: "Start", title: `Start ${s.name}`, text: "The service's instances start again.",
  async run() {
    await post(path("v1/services/{name}/start", s.name), { by });
    return checks.count(s.name, (now) => now.stopped && `${s.name} was stopped again.`);
  },
});

/** @param {api.Service} s */
export const runJob = (s) => ({
  label: "Run now", title: `Run ${s.name}`, text: "The job runs once, in addition to its regular runs.",
  run: async () => checks.job((await post(path("v1/services/{name}/run", s.name), { by })).service),
});

export const backUp = (service) => ({
  label: "Back up now", title: `Back up ${service}`, text: "A backup is taken as x-backup specifies, and written to all its targets.",
  run: async () => checks.task(await post("v1/backups", { service, by }), "The backup is complete"),
});

export const backUpProject = () => ({
  label: "Back up all", title: "Back up the project", text: "The databases are backed up first, and then the files, as one set.",
  run: async () => checks.task(await post("v1/backups", { by }), "The backup is complete"),
});

/** @param {{id: string, began: string}} backup a backup or a set */
export const testRestore = (backup) => ({
  label: "Test", confirm: "Run restore test", title: `Test the backup of ${format.time(backup.began)}`,
  text: "The backup is restored into a temporary container and checked. The live data is not affected.",
  run: async () => checks.task(await post(path("v1/backups/{id}/verify", backup.id), { by }), "The restore test passed"),
});

/** @param {api.Backup} backup */
export const restoreCopy = (backup) => ({
  label: "Restore", confirm: "Restore a copy", title: `Restore the backup of ${format.time(backup.began)}`,
  text: `The backup is restored into a new database in ${backup.service}. The original is not changed.`,
  fields: [
    backup.databases?.length > 1 && { name: "only", label: "Database to restore", options: backup.databases.map((name) => [name, name]) },
    { name: "name", label: "Name of the new database", value: "restored_" + format.inputTime(backup.began).replace(/[-:]/g, "").replace("T", "_") },
  ].filter(Boolean),
  run: async ({ name, only }) => checks.task(await post(path("v1/backups/{id}/restore", backup.id), { to: "database:" + name, only, by }), "The restore is complete"),
});

/** @param {api.Host} host */
export const drain = (host) => ({
  label: "Drain", danger: true, title: `Drain ${host.name}`,
  text: "Its instances move to other hosts, and it gets no new ones. " + (host.pool ? "The host pool then deletes the machine." : "Stateful services stay with their data."),
  run: async () => checks.drain(await post(path("v1/hosts/{name}/drain", host.name))),
});

/** @param {api.Host} host */
export const resume = (host) => ({
  label: "Resume", title: `Resume ${host.name}`, text: "Instances can be placed on this host again.",
  async run() {
    await post(path("v1/hosts/{name}/resume", host.name));
    return checks.immediately(`${host.name} accepts instances again.`);
  },
});

/** @param {api.Cert} cert */
export const renew = (cert) => ({
  label: "Renew", title: `Renew the certificate of ${cert.name}`, text: "The current certificate stays in use until the new one is issued.",
  run: async () => checks.renewal(await post(path("v1/certs/{name}/renew", cert.name))),
});

// silence asks for the subject if it is not given.
export const silence = (subject) => ({
  label: "Silence", title: subject ? `Silence ${subject}` : "Silence notifications",
  text: "No notifications about it are sent during this time, but its effects on other services are still reported. Problems remain visible here.",
  fields: [
    !subject && { name: "subject", label: "Service, host or kind of problem" },
    { name: "seconds", label: "Duration", value: "7200", options: [1800, 7200, 8 * 3600, 86400, 7 * 86400].map((seconds) => [String(seconds), format.duration(seconds)]) },
  ].filter(Boolean),
  async run(/** @type {Record<string, string>} */ values) {
    await post("v1/silences", { subject: subject ?? values.subject, seconds: Number(values.seconds), by });
    return checks.immediately(`Silenced for ${format.duration(Number(values.seconds))}.`);
  },
});

export const endSilence = (subject) => ({
  label: "End silence", title: `End the silence of ${subject}`, text: "Notifications about its problems resume.",
  async run() {
    await post("v1/silences", { subject, seconds: 0, by });
    return checks.immediately("The silence has ended.");
  },
});

export const signIn = () => ({
  label: "Sign in", role: "none", title: "Sign in",
  text: html`Run <code>supervisord ui</code> and open the link that it prints, or paste the link or an API token here.`,
  fields: [{ name: "token", label: "Link or token", type: "password" }],
  run({ token }) {
    const code = token.match(/#sign-in=([\w-]+)$/)?.[1];
    return code ? signInWithCode(code) : signInWithToken(token);
  },
});

export const signOut = () => ({ label: "Sign out", role: "read", title: "Sign out", text: "This signs out all tabs of this browser.", run: endSession });
