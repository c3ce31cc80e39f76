// The entry point: signs in with a link's code, starts polling and renders the app.
import { watchCluster } from "./core/cluster.js";
import { errorText } from "./core/format.js";
import { html, render } from "./core/html.js";
import { reroute } from "./core/router.js";
import { sessionNotice, signInWithCode, watchSession } from "./core/session.js";
import { App } from "./views/app.js";

// A link from supervisord ui has its code after the "#", where no server or proxy logs it.
async function navigated() {
  const code = location.hash.match(/^#sign-in=([\w-]+)$/)?.[1];
  if (code) history.replaceState(null, "", "#/");
  reroute();
  if (code) await signInWithCode(code).catch((err) => sessionNotice.set(errorText(err)));
}

document.getElementById("load-error").remove();
addEventListener("hashchange", navigated);
await navigated();
watchSession();
watchCluster();
render(html`<${App} />`, document.getElementById("app"));
