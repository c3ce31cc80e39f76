// The frame around all views: navigation, the cluster's state, banners and shortcuts.
import { ActionButton } from "../actions/button.js";
import { signIn, signOut } from "../actions/catalog.js";
import { ActionDialog } from "../actions/dialog.js";
import { Tray } from "../actions/progress.js";
import { cluster, verdict } from "../core/cluster.js";
import * as format from "../core/format.js";
import { classes, html, useEffect, useErrorBoundary, useRef, useState } from "../core/html.js";
import { route } from "../core/router.js";
import { session, sessionNotice, useRole } from "../core/session.js";
import { useStore } from "../core/store.js";
import { setFavicon, setTheme, theme, themes } from "../core/theme.js";
import { Empty, IconButton, Link, NotFound, Notice, pageTitle, Panel, State } from "../parts/basics.js";
import { Icon } from "../parts/icon.js";
import { Palette } from "../parts/palette.js";
import { ProjectNotice, ProjectSwitcher } from "../parts/projects.js";
import { AllEvents, AllLogs, Audit } from "./activity.js";
import { Alerts } from "./alerts.js";
import { Certificates } from "./certificates.js";
import { Database, Databases } from "./databases.js";
import { Host, Hosts } from "./hosts.js";
import { Instance, Instances } from "./instances.js";
import { Job, Jobs } from "./jobs.js";
import { Overview } from "./overview.js";
import { Revision, Revisions } from "./revisions.js";
import { Service } from "./service.js";

// A section shows list at #/NAME, and item at #/NAME/ITEM/TAB.
const sections = [
  { name: "services", title: "Overview", icon: "overview", list: Overview, item: Service },
  { name: "instances", title: "Instances", list: Instances, item: Instance },
  { name: "hosts", title: "Hosts", list: Hosts, item: Host },
  { name: "jobs", title: "Jobs", list: Jobs, item: Job },
  { name: "databases", title: "Databases", list: Databases, item: Database },
  { name: "certificates", title: "Certificates", list: Certificates },
  { name: "revisions", title: "Revisions", list: Revisions, item: Revision, group: true },
  { name: "alerts", title: "Alerts", list: Alerts },
  { name: "logs", title: "Logs", list: AllLogs, item: AllLogs },
  { name: "events", title: "Events", list: AllEvents },
  { name: "audit", title: "Audit trail", list: Audit, admin: true },
].map((section) => ({ icon: section.name, ...section }));

function View({ section, name, tab }) {
  const [error] = useErrorBoundary((err) => console.error(err));
  if (error) return html`<${Notice} tone="bad">This view cannot be shown: ${error.message}. Reload the page to try again.<//>`;
  if (!section) return html`<${NotFound} title="Unknown page">Return to the <a href="#/">overview</a>.<//>`;
  return html`<${name && section.item ? section.item : section.list} name=${name} tab=${tab} />`;
}

function Account() {
  const who = useStore(session);
  const { choice } = useStore(theme);
  const next = themes[(themes.indexOf(choice) + 1) % themes.length];
  const signedIn = who && who.role !== "none";
  return html`
    <div class="account">
      <p title=${who?.expires && "Until " + format.time(who.expires)}>${signedIn ? who.name?.replace(/ via the web UI$/, "") : "Not signed in"}<span class="muted">${signedIn ? `Role: ${who.role}` : who?.require_token ? "No access" : "View only"}</span></p>
      <div class="buttons">
        <${ActionButton} action=${signedIn ? signOut() : signIn()} />
        <${IconButton} icon="theme" label=${`Theme: ${choice}. Switch to ${next}`} onClick=${() => setTheme(next)} />
      </div>
    </div>`;
}

/** @param {Props<{status: api.Status, shown: typeof sections}>} props */
function Sidebar({ status, state, current, shown, onSearch }) {
  const [open, setOpen] = useState(false);
  return html`
    <aside class=${classes("sidebar", open && "open")}>
      <div class="brand">
        <a href="#/" class="logo"><${Icon} name="logo" /><span>${status?.spec.project || "supervisord"}</span></a>
        ${state && html`<a href="#/" id="verdict" aria-live="polite"><${State} tone=${state.tone} pill>${state.label}<//></a>`}
        <${IconButton} icon=${open ? "close" : "menu"} label="Menu" aria-expanded=${open} onClick=${() => setOpen(!open)} />
      </div>
      <div class="menu" onClick=${(event) => event.target.closest("a, button") && setOpen(false)}>
        <${ProjectSwitcher} />
        <button type="button" class="find" disabled=${!status} onClick=${onSearch}><${Icon} name="search" />Search<kbd>Ctrl K</kbd></button>
        <nav aria-label="Main">
          ${shown.map((s) => html`
            <${Link} to=${s === sections[0] ? [] : [s.name]} class=${classes(s.group && "group")} aria-current=${s === current ? "page" : undefined}><${Icon} name=${s.icon} />${s.title}<//>`)}
        </nav>
        <${Account} />
        ${status && html`<p class="muted version">supervisord ${status.version} on ${status.host}</p>`}
      </div>
    </aside>`;
}

/** @param {Props<{status: api.Status}>} props */
function Banners({ status, error }) {
  const notice = useStore(sessionNotice);
  const canary = useStore(route).section !== "revisions" && status?.canary;
  return html`
    ${error && html`
      <${Notice} tone="bad">
        <b>No connection.</b> ${format.errorText(error)} ${status && `The data below is from ${format.time(status.at)}. `}Retrying…
      <//>`}
    ${!error && status && !status.connected && html`
      <${Notice} tone="bad"><b>This host cannot reach a leader.</b> The data may be out of date, and changes are not possible here.<//>`}
    ${notice && html`<${Notice} tone="warn" tools=${html`<${IconButton} icon="close" label="Dismiss" onClick=${() => sessionNotice.set("")} />`}>${notice}<//>`}
    ${status?.project && html`<${ProjectNotice} project=${status.project} />`}
    ${canary && html`
      <${Notice} tools=${html`<${Link} to=${["revisions"]}>Review the canary<//>`}>A canary receives ${format.percent(canary.share)} of the requests to ${canary.services.join(", ")}.<//>`}`;
}

// useShortcuts opens the search on Ctrl+K. "/" focuses the view's filter if it has one.
function useShortcuts(search) {
  useEffect(() => {
    function pressed(event) {
      const slash = event.key === "/" && !event.target.closest("input, select");
      if (document.querySelector("dialog[open]") || !(slash || (event.key === "k" && (event.ctrlKey || event.metaKey)))) return;
      event.preventDefault();
      /** @type {HTMLElement} */
      const filter = slash && document.querySelector("[data-search]");
      if (filter) filter.focus();
      else search();
    }
    addEventListener("keydown", pressed);
    return () => removeEventListener("keydown", pressed);
  }, []);
}

export function App() {
  const { status, error, missing } = useStore(cluster);
  const { section: sectionName, rest: [name, tab = ""] } = useStore(route);
  const who = useStore(session);
  const title = useStore(pageTitle);
  const admin = useRole("admin");
  const [searching, setSearching] = useState(false);
  const main = useRef();
  const first = useRef(true);
  const permitted = sections.filter((s) => !(who?.projects && s.name === "hosts"));
  const section = permitted.find((s) => s.name === (sectionName || "services"));
  const shown = permitted.filter((s) => admin || !s.admin);
  const state = (status || error) && verdict({ status, error });
  const locked = who?.require_token && who.role === "none";

  useShortcuts(() => setSearching(true));
  useEffect(() => setFavicon(state?.tone), [state?.tone]);
  useEffect(() => {
    document.title = [state && state.tone !== "good" && state.label, status && title, status?.spec.project, "supervisord"].filter(Boolean).join(" · ");
  });
  useEffect(() => {
    if (!first.current) main.current.focus({ preventScroll: true });
    first.current = false;
    scrollTo(0, 0);
  }, [section, name]);

  return html`
    <button type="button" class="skip" onClick=${() => main.current.focus()}>Skip to content</button>
    <${Sidebar} status=${status} state=${state} current=${section} shown=${shown} onSearch=${() => setSearching(true)} />
    <main ref=${main} tabindex="-1">
      <${Banners} status=${status} error=${error} />
      <div class=${classes("view", error && "stale")}>
        ${locked
          ? html`<${Panel}><${Empty} title="Sign in to view this cluster"><${ActionButton} action=${signIn()} primary /><//><//>`
          : missing ? html`<${Panel}><${Empty} title="Choose another project">${missing}<//><//>`
          : status ? html`<${View} key=${`${sectionName}/${name}`} section=${section} name=${name} tab=${tab} />` : !error && html`<div class="loading" role="status">Loading…</div>`}
      </div>
    </main>
    ${searching && status && html`<${Palette} sections=${shown} onClose=${() => setSearching(false)} />`}
    <${ActionDialog} />
    <${Tray} />`;
}
