// Each request takes 20 ms of CPU time.
const http = require("node:http");

process.on("SIGTERM", () => process.exit(0));
http.createServer((request, response) => {
  if (request.url !== "/health") {
    const start = process.cpuUsage();
    for (let used = start; used.user + used.system < start.user + start.system + 20000; ) used = process.cpuUsage();
  }
  response.end();
}).listen(4000);
