// Runs $QUERY for each request, on a pool of four connections. It speaks just enough of
// PostgreSQL's protocol to need no driver. $TASK_AT adds a periodic task; see runtimesDay.
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");

const ready = Buffer.from("Z\0\0\0\x05I");
const idle = [];
const waiting = [];

function message(type, body) {
  const length = Buffer.alloc(4);
  length.writeInt32BE(body.length + 4);
  return Buffer.concat([Buffer.from(type), length, Buffer.from(body)]);
}

function dispatch() {
  while (idle.length > 0 && waiting.length > 0) {
    const db = idle.pop();
    db.response = waiting.shift();
    db.write(message("Q", process.env.QUERY + "\0"));
  }
}

for (let n = 0; n < 4; n++) {
  const db = net.connect(5432, process.env.PGHOST);
  let received = Buffer.alloc(0);
  db.write(message("", "\0\x03\0\0user\0postgres\0\0"));
  db.on("end", () => process.exit(1));
  db.on("data", (data) => {
    received = Buffer.concat([received, data]);
    if (!received.includes(ready)) return;
    db.response?.writeHead(received.includes("SELECT 1") ? 200 : 500).end();
    received = Buffer.alloc(0);
    idle.push(db);
    dispatch();
  });
}

if (process.env.TASK_AT) {
  setInterval(() => {
    const isDue = () => (Date.now() / 1000 - process.env.TASK_AT) % 60 < 5;
    if (fs.existsSync("/app/task")) while (isDue());
  }, 200);
}

process.on("SIGTERM", () => process.exit(0));
http.createServer((request, response) => {
  if (request.url !== "/") return response.end();
  waiting.push(response);
  dispatch();
}).listen(4000);
