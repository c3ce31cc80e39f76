// The definition of a service or job.
import * as format from "../core/format.js";
import { html } from "../core/html.js";
import { Facts, Panel } from "../parts/basics.js";

/** @param {Props<{detail: api.ServiceDetail}>} props */
export function Configuration({ detail: { image, ingress, definition: d } }) {
  const list = (items) => items?.length > 0 && html`<ul class="plain">${items.map((item) => html`<li><code>${item}</code></li>`)}</ul>`;
  const { cpu_limit: cpu, memory_limit: memory, cpu_reservation: cpuReserved, memory_reservation: memoryReserved } = d.resources;
  return html`
    <${Panel} title="Configuration" padded>
      <${Facts} of=${[
        ["Image", html`<code>${image}</code>`],
        ["Hostnames", list(ingress?.hosts)],
        ["Calls by name", ingress?.internal && "Balanced by request"],
        ["Container port", ingress?.port],
        ["Health check", ingress?.health_path && html`<code>${ingress.health_path}</code>`],
        ["Load balancing", ingress?.balance],
        ["CPU limit", cpu ? format.cores(cpu) : "None"],
        ["CPU reservation", cpuReserved && format.cores(cpuReserved)],
        ["Memory limit", memory ? format.bytes(memory) : "None"],
        ["Memory reservation", memoryReserved && format.bytes(memoryReserved)],
        ["User", d.user],
        ["Root file system", d.read_only ? "Read-only" : "Writable"],
        ["Drain time", format.duration(d.drain_seconds)],
        ["Stop grace period", format.duration(d.stop_grace_seconds)],
        ["Published ports", list(d.ports?.map((p) => `${[p.host_ip, p.published, p.target].filter(Boolean).join(":")}/${p.protocol}`))],
        ["Mounts", list(d.mounts?.map((m) => `${m.source || m.type} → ${m.target}${m.read_only ? " (read-only)" : ""}`))],
        ["Variables", list(d.environment?.map((variable) => variable.split("=")[0]))],
      ]} />
    <//>`;
}
