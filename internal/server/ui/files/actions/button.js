// Buttons that open an action's dialog, and content that requires a role.
import { classes, html } from "../core/html.js";
import { session, useRole } from "../core/session.js";
import { createStore, useStore } from "../core/store.js";
import { Empty, Panel } from "../parts/basics.js";
import { signIn } from "./catalog.js";

// opened is the action whose dialog is open, or null.
/** @type {Store<Action>} */
export const opened = createStore(null);

// ActionButton is hidden from callers who lack the action's role.
/** @param {Props<{action: Action}>} props */
export const ActionButton = ({ action, primary, small }) => useRole(action.role ?? "admin") && html`
  <button type="button" class=${classes(primary && "primary", small && "small")} onClick=${() => opened.set(action)}>${action.label}</button>`;

export function Restricted({ role, what, children }) {
  const signedIn = useStore(session)?.role !== "none";
  if (useRole(role)) return children;
  return html`
    <${Panel}>
      <${Empty} title=${signedIn ? `You need the ${role} role to ${what}` : `Sign in to ${what}`}>${!signedIn && html`<${ActionButton} action=${signIn()} primary />`}<//>
    <//>`;
}
