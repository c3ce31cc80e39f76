// Checks that report how far an action has come. Each returns a function for track in
// progress.js. An action is done only when the requested state is in effect.
import { get, path, withQuery } from "../core/api.js";
import { cluster } from "../core/cluster.js";
import * as format from "../core/format.js";

const running = (text, fraction) => ({ state: "running", text, fraction });
const done = (text) => ({ state: "done", text });
const failed = (text) => ({ state: "failed", text });

// maxFailures is the number of consecutive failed starts after which an action has failed.
const maxFailures = 3;

export const immediately = (text) => async () => done(text);

const withWarnings = (text, warnings = []) => [text, ...warnings.map((warning) => `Warning: ${warning}.`)].join(" ");

/** @param {api.Deployed} response */
export const release = ({ release: { revision }, unchanged, warnings }) => async () => {
  if (unchanged) return done(withWarnings("Nothing changed: this configuration is already active.", warnings));
  const found = (await get("v1/revisions")).releases.find((r) => r.revision === revision);
  switch (found?.state) {
    case "healthy": return done(withWarnings(`Revision ${revision} is healthy.`, warnings));
    case "failed": return failed(`Revision ${revision} failed: ${found.why}`);
    case "paused": return failed(`Revision ${revision} is paused: ${found.why}`);
    case "rolling": break;
    default: return failed(`Revision ${revision} was replaced by a newer one.`);
  }
  const changing = cluster.get().status.services.filter((s) => s.outdated);
  const left = changing.reduce((sum, s) => sum + s.outdated, 0);
  if (left === 0) return running(`Revision ${revision}: waiting until all instances are healthy.`);
  const total = changing.reduce((sum, s) => sum + Math.max(s.desired, s.outdated), 0);
  return running(`Revision ${revision}: ${format.plural(left, "instance")} left to replace.`, (total - left) / total);
};

/** @param {api.Canary} response */
export const canaryStart = ({ id }) => async () => {
  const k = await get("v1/canary");
  if (k.id !== id) return failed("Another canary has replaced this one.");
  if (k.state !== "serving") return failed(`The canary has ended (${k.state}): ${k.why}`);
  const waiting = k.services.filter((name) => !k.instances.some((i) => i.service === name && i.phase === "ready"));
  return waiting.length > 0 ? running(`Starting ${waiting.join(", ")}.`) : done(`The canary receives ${format.percent(k.share)} of the requests.`);
};

/** @param {api.Canary} response */
export const canaryEnd = ({ id }) => async () => {
  const k = await get("v1/canary");
  return k.id === id && k.instances.length > 0 ? running("Removing the canary's instances.") : done("The canary was aborted.");
};

// count waits until a service runs its desired number of instances. superseded returns a
// reason if another change has replaced the request.
/** @param {(now: api.Service) => string | false} superseded */
export const count = (name, superseded) => async () => {
  const s = await get(path("v1/services/{name}", name));
  const { assigned, starting, ready, draining } = s.phases;
  if (superseded(s)) return failed(superseded(s));
  if (s.serving === s.desired && assigned + starting + ready + draining === s.desired) {
    return done(s.stopped ? `${name} is stopped.` : `${name} has ${format.plural(s.desired, "instance")}.`);
  }
  if (s.desired > 0 && s.failures?.count >= maxFailures) return failed(`${name} keeps failing: ${s.failures.reason}`);
  if (s.desired > 0 && s.exited) return failed(`${name} has exited.`);
  if (s.serving >= s.desired) return running(`Waiting for ${format.plural(assigned + starting + ready + draining - s.desired, "instance")} to stop.`);
  return running(`${s.serving} of ${s.desired} ready${s.pending ? ": " + s.pending : "."}`, s.serving / s.desired);
};

/** @param {api.Service} response */
export const restart = ({ name, restart: { began } }) => async () => {
  const s = await get(path("v1/services/{name}", name));
  if (s.restart?.began !== began) return failed("Another restart has replaced this one.");
  if (s.restart.state === "done") return done(`${name} has restarted.`);
  if (s.restart.state !== "rolling") return failed(`The restart ended early: ${s.restart.why}`);
  const left = s.instances.filter((i) => i.restart).length;
  return running(s.pending ?? `${format.plural(left, "instance")} left to replace.`, Math.max(0, 1 - left / s.desired));
};

/** @param {api.Service} response */
export const job = ({ name, job: { due } }) => async () => {
  const { job: run, pending } = await get(path("v1/services/{name}", name));
  if (run?.due !== due) return failed("Another run or a new definition has replaced this run.");
  if (run.state === "completed") return done(`${name} has completed.`);
  return run.state === "failed" ? failed(`${name} failed: ${run.why}`) : running(pending ?? `${name} is running.`);
};

/** @param {api.TaskAnswer} response */
export const task = ({ task: { id } }, success) => async () => {
  const { ended, result, progress } = await get(path("v1/tasks/{id}", id));
  if (ended) return result.error ? failed(format.capitalize(result.error)) : done(result.detail ? `${success}: ${result.detail}.` : success + ".");
  if (!progress?.phase) return running("Starting…");
  return running(`${format.capitalize(progress.phase)}: ${format.bytes(progress.dumped_bytes)} in ${format.duration(progress.seconds)}.`);
};

/** @param {api.Host} response */
export const drain = ({ name, instances: total, pool }) => async () => {
  const [{ hosts }, { instances }] = await Promise.all([get("v1/hosts"), get(withQuery("v1/instances", { project: "*" }))]);
  const host = hosts.find((h) => h.name === name);
  if (!host) return pool ? done(`${name} has left the cluster. The host pool deletes its machine.`) : failed(`${name} was removed.`);
  if (host.state !== "draining") return failed(`${name} is ${host.state}, not draining.`);
  const left = instances.filter((i) => i.host === name && !host.data?.includes(i.service)).length;
  if (left > 0) return running(`${format.plural(left, "instance")} left to move.`, Math.max(0, 1 - left / total));
  return done(`${name} is drained.${host.data ? ` Stateful services stay on it: ${host.data.join(", ")}.` : ""}`);
};

/** @param {api.Cert} before */
export const renewal = (before) => async () => {
  const cert = (await get("v1/certs")).certs.find((c) => c.name === before.name);
  if (!cert) return failed("This hostname no longer uses TLS.");
  if (cert.fingerprint !== before.fingerprint) return done(`The new certificate expires on ${format.day(cert.not_after)}.`);
  if (cert.error && !cert.ordering && cert.last_attempt !== before.last_attempt) return failed(format.capitalize(cert.error));
  return running(cert.waits ? format.capitalize(cert.waits) : "Ordering a certificate.");
};
