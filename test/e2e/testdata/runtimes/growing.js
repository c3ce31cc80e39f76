// Runs a query for each request, on a pool that opens up to ten connections on demand. /report takes 50 s instead.
const http = require("node:http");
const net = require("node:net");

const ready = Buffer.from("Z\0\0\0\x05I");
const idle = [];
const waiting = [];
let size = 0;

function message(type, body) {
  const length = Buffer.alloc(4);
  length.writeInt32BE(body.length + 4);
  return Buffer.concat([Buffer.from(type), length, Buffer.from(body)]);
}

function connect(response) {
  const db = net.connect(5432, process.env.PGHOST);
  let received = Buffer.alloc(0);
  size++;
  db.first = response;
  db.write(message("", "\0\x03\0\0user\0postgres\0\0"));
  db.on("error", console.error);
  db.on("close", () => {
    size--;
    (db.first ?? db.response)?.writeHead(500).end();
  });
  db.on("data", (data) => {
    received = Buffer.concat([received, data]);
    if (!received.includes(ready)) return;
    db.response?.end();
    if (db.first) waiting.unshift(db.first);
    received = Buffer.alloc(0);
    db.first = db.response = undefined;
    idle.push(db);
    dispatch();
  });
}

function dispatch() {
  while (idle.length > 0 && waiting.length > 0) {
    const db = idle.pop();
    db.response = waiting.shift();
    db.write(message("Q", "SELECT pg_sleep(0.5)\0"));
  }
  while (size < 10 && waiting.length > 0) connect(waiting.shift());
}

process.on("SIGTERM", () => process.exit(0));
http.createServer((request, response) => {
  if (request.url === "/report") return setTimeout(() => response.end(), 50000);
  if (request.url !== "/") return response.end();
  waiting.push(response);
  dispatch();
}).listen(4000);
