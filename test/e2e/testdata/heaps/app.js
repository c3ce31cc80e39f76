// Computes for 5 ms per request, and caches the last 200 pages of 256 KiB.
const pages = [];
let served = 0;

process.on("SIGTERM", () => process.exit(0));
require("node:http").createServer((request, response) => {
  if (request.url !== "/") return response.end();
  const start = process.cpuUsage();
  const page = Buffer.alloc(256 << 10);
  for (let used = 0; used < 5000; ) {
    page.fill(1);
    const { user, system } = process.cpuUsage(start);
    used = user + system;
  }
  pages[served++ % 200] = page;
  response.end();
}).listen(4000);
