// A modal dialog. The browser traps the focus, and Escape closes it.
import { html, useLayoutEffect, useRef } from "../core/html.js";

export function Dialog({ title, kind = "", onClose, children }) {
  const element = useRef();
  useLayoutEffect(() => {
    const [dialog, opener] = [element.current, /** @type {HTMLElement} */ (document.activeElement)];
    dialog.showModal();
    return () => {
      dialog.close();
      opener?.focus({ preventScroll: true });
    };
  }, []);
  return html`<dialog ref=${element} class=${kind} aria-label=${title} onCancel=${onClose}><h2>${title}</h2>${children}</dialog>`;
}
