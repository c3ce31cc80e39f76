"""POST /NAME stores a row, a key, a message and a file. GET / counts them."""

import contextlib
import http.server
import os

import amqp
import psycopg2
import redis

UPLOADS = "/app/uploads"


class Handler(http.server.BaseHTTPRequestHandler):
    def respond(self, name):
        database = psycopg2.connect("host=db user=postgres password=secret")
        with contextlib.closing(database), database, amqp.Connection("queue", confirm_publish=True) as broker:
            cursor, keys, channel = database.cursor(), redis.Redis("cache"), broker.channel()
            cursor.execute("CREATE TABLE IF NOT EXISTS orders (name text)")
            channel.queue_declare("orders", durable=True, auto_delete=False)
            if name:
                cursor.execute("INSERT INTO orders VALUES (%s)", [name])
                keys.set(name, name)
                channel.basic_publish(amqp.Message(name, delivery_mode=2), routing_key="orders")
                with open(os.path.join(UPLOADS, name), "w") as file:
                    file.write(name)
            cursor.execute("SELECT count(*) FROM orders")
            messages = channel.queue_declare("orders", passive=True).message_count
            counts = f"rows={cursor.fetchone()[0]} keys={keys.dbsize()} messages={messages} files={len(os.listdir(UPLOADS))}"
        self.send_response(200)
        self.end_headers()
        self.wfile.write(counts.encode())

    def do_GET(self):
        self.respond("")

    def do_POST(self):
        self.respond(self.path.lstrip("/"))


http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
