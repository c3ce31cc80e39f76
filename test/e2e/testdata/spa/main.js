// A single-page application with lazily loaded views. BUILD is set by the bundler.
const views = [() => import("./first.js"), () => import("./second.js"), () => import("./third.js"), () => import("./fourth.js")];

window.openView = async (n) => {
  const view = await views[n]();
  document.querySelector("main").textContent = `${view.title} in ${BUILD}`;
};

// A visitor navigates soon after the page has loaded.
setTimeout(() => window.openView(0), 200);
