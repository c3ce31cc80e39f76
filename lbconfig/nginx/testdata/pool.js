// An application with a pool of database connections. It takes its port and the size of the pool.
// A request keeps a connection for the seconds of "work" in its query, and then waits for those of "wait".
const http = require("http");
const { setTimeout: sleep } = require("timers/promises");

const [port, size] = process.argv.slice(2).map(Number);
const waiting = [];
let free = size;

http.createServer(async (request, response) => {
  const query = new URL(request.url, "http://app").searchParams;
  if (free-- <= 0) {
    await new Promise((resume) => waiting.push(resume));
  }
  await sleep(1000 * query.get("work"));
  free++;
  waiting.shift()?.();
  await sleep(1000 * query.get("wait"));
  response.end();
}).listen(port, "127.0.0.1");
