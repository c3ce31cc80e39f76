// The daemon's clock. Ages and time ranges use it, because the browser's may be wrong.
let ahead = 0;

export function setClock(at) {
  ahead = Date.parse(at) - Date.now();
}

// now returns the daemon's time in milliseconds.
export const now = () => Date.now() + ahead;
