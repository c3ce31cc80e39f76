// Shared values that components subscribe to.
import { useLayoutEffect, useState } from "./html.js";

/** @type {<T>(value: T) => Store<T>} */
export function createStore(value) {
  const listeners = new Set();
  return {
    get: () => value,
    set(next) {
      value = next;
      for (const listener of [...listeners]) listener();
    },
    subscribe(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}

// useStore returns a store's value, and renders the component again when it changes.
/** @type {<T>(store: Store<T>) => T} */
export function useStore(store) {
  const [, setSeen] = useState(store.get());
  useLayoutEffect(() => {
    setSeen(store.get());
    return store.subscribe(() => setSeen(store.get()));
  }, [store]);
  return store.get();
}

// visible is false while the tab is in the background.
export const visible = createStore(!document.hidden);
document.addEventListener("visibilitychange", () => visible.set(!document.hidden));

// saved is localStorage, which all tabs share. If the browser blocks it, values last
// until the page is closed.
const unsaved = new Map();
export const saved = {
  get(name) {
    try {
      return localStorage.getItem("supervisord-" + name);
    } catch {
      return unsaved.get(name) ?? null;
    }
  },
  set(name, value) {
    try {
      if (value === null) localStorage.removeItem("supervisord-" + name);
      else localStorage.setItem("supervisord-" + name, value);
    } catch {
      unsaved.set(name, value);
    }
  },
  // watch calls listener when another tab changes a value.
  watch(name, listener) {
    addEventListener("storage", (event) => {
      if (event.key === null || event.key === "supervisord-" + name) listener();
    });
  },
};
