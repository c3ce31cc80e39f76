// The side project that the web UI shows is in the URL, before the "#". Switching loads the
// page again, so no data, dialog or request of one project carries over to another.

// project is "" for the main project.
export const project = new URLSearchParams(location.search).get("project") ?? "";

// projectHref returns the link to a project's overview, or to another of its views.
export function projectHref(name, hash = "#/") {
  const url = new URL(location.href);
  url.search = name && "project=" + encodeURIComponent(name);
  url.hash = hash;
  return url.href;
}

// inProject adds the project to the URL of a request, unless the URL already names one.
export function inProject(url) {
  if (!project || /[?&]project=/.test(url)) return url;
  return `${url}${url.includes("?") ? "&" : "?"}project=${encodeURIComponent(project)}`;
}
