"""Runs $QUERY for each request, on one connection per worker, without a driver.

$TASK_AT adds a periodic task; see runtimesDay.
"""
import os
import socket
import threading
import time

db = socket.create_connection((os.environ["PGHOST"], 5432))


def exchange(kind, body):
    db.sendall(kind + (len(body) + 4).to_bytes(4, "big") + body)
    received = b""
    while not received.endswith(b"Z\0\0\0\5I"):
        data = db.recv(4096)
        if not data:
            raise ConnectionError(received)
        received += data
    return received


exchange(b"", b"\0\3\0\0user\0postgres\0\0")


def task():
    while True:
        time.sleep(0.2)
        if os.path.exists("/app/task"):
            while (time.time() - int(os.environ["TASK_AT"])) % 60 < 5:
                pass


if "TASK_AT" in os.environ:
    threading.Thread(target=task, daemon=True).start()


def app(environ, start_response):
    ok = environ["PATH_INFO"] != "/" or b"SELECT 1" in exchange(b"Q", os.environb[b"QUERY"] + b"\0")
    start_response("200 OK" if ok else "500 Internal Server Error", [("Content-Length", "0")])
    return []
