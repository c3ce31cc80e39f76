// The status of the cluster, which every view shows.
import { get } from "./api.js";
import { errorText, plural } from "./format.js";
import { setClock } from "./clock.js";
import { poll } from "./poll.js";
import { project } from "./project.js";
import { identify, session } from "./session.js";
import { createStore, useStore } from "./store.js";

// cluster has the last status, and the error if the latest request failed. missing is the
// reason why the project cannot be shown.
/** @type {Store<{status?: api.Status, error?: Failure, missing?: string}>} */
export const cluster = createStore({});

export const useStatus = () => useStore(cluster).status;

export function watchCluster() {
  poll(async () => {
    try {
      const { status: before, error } = cluster.get();
      if (!session.get() || error?.status === 0) await identify();
      if (session.get()?.require_token && session.get().role === "none") {
        cluster.set({});
        return;
      }
      if (session.get()?.projects && !project) {
        cluster.set({ missing: `This token is limited to the projects ${session.get().projects}` });
        return;
      }
      const status = await get("v1/status", 10_000);
      setClock(status.at);
      cluster.set({ status });
      // A restart of the daemon ends all sessions.
      if (before && before.started_at !== status.started_at) await identify();
    } catch (error) {
      const missing = project && [400, 403, 404].includes(error.status);
      cluster.set(missing ? { missing: errorText(error) } : { ...cluster.get(), error });
    }
  }, 2000, 15_000);
}

/** @param {api.Service} service */
export const isJob = (service) => Boolean(service.schedule) || ["scheduled", "pending", "running", "completed", "failed"].includes(service.state);

// rootProblems returns the problems that have no other cause, each with its symptoms.
/** @param {api.ProblemsProblem[]} problems */
export function rootProblems(problems) {
  const ids = new Set(problems.map((p) => p.id));
  return problems.filter((p) => !ids.has(p.cause)).map((p) => ({ ...p, symptoms: problems.filter((other) => other.cause === p.id) }));
}

// outageCause returns a headline for the first problem, which the daemon ranks as the cause, or "" if no problem is an error
// or a lost host.
/** @param {api.Status} status */
function outageCause({ problems, services }) {
  if (!problems.some((p) => p.severity === "error" || (p.key === "host_lost" && p.severity !== "info"))) return "";
  const [cause] = rootProblems(problems);
  // The list of problems has the details that follow the colon.
  if (cause.key !== "service_down") return cause.summary.split(": ")[0];
  return services.some((s) => s.name === cause.service && s.state === "down") ? `${cause.service} is down` : "";
}

// verdict summarizes the cluster as {tone, label, headline}.
/** @param {Props<{status: api.Status, error: Failure}>} props */
export function verdict({ status, error }) {
  const say = (tone, label, headline = label) => ({ tone, label, headline });
  if (error || !status) return say("unknown", "No connection", "The cluster's state is unknown");
  if (!status.connected) return say("bad", "No leader", "This host cannot reach a leader");
  const services = status.services.filter((s) => !isJob(s));
  const named = (state, text = state) => {
    const found = services.filter((s) => s.state === state);
    return found.length > 0 && (found.length === 1 ? `${found[0].name} is ${text}` : `${found.length} services are ${text}`);
  };
  const problems = status.problems.filter((p) => p.severity !== "info");
  const count = problems.length > 0 && plural(rootProblems(problems).length, "problem");
  const worst = outageCause(status) || named("down") || named("degraded");
  if (count || worst) {
    const tone = named("down") || problems.some((p) => p.severity === "error") ? "bad" : "warn";
    return say(tone, count || (named("down") ? "Outage" : "Degraded"), worst || `${count} ${count === "1 problem" ? "needs" : "need"} attention`);
  }
  const { overall } = status.health;
  if (overall === "unknown") return say("unknown", "Unknown", "This host's health is unknown");
  if (overall !== "healthy") return say(overall === "degraded" ? "warn" : "bad", "Host " + overall, `Host ${status.host} is ${overall}`);
  const changing = named("starting") || named("updating");
  if (changing) return say("busy", named("starting") ? "Starting" : "Updating", changing);
  if (status.services.length === 0) return say("idle", "No services", "Nothing is deployed");
  if (status.project?.state === "asleep") return say("idle", "Asleep", `${status.project.name} is asleep`);
  if (named("stopped")) return say("good", "Healthy", `No problems, but ${named("stopped")}`);
  return say("good", "Healthy", "Everything is healthy");
}
