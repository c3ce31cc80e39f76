// Reports a module that fails to load. The page's error message is visible unless this script
// hides it, so the message also appears if this script fails too. main.js removes the message.
document.documentElement.classList.add("started");

// The error event of a script element does not bubble.
addEventListener("error", () => document.documentElement.classList.remove("started"), { capture: true });

addEventListener("click", (event) => {
  if (event.target !== document.querySelector("#load-error a")) return;
  // Unlike the link itself, a reload keeps the view and the sign-in code after the "#".
  event.preventDefault();
  location.reload();
});
