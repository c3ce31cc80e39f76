"""Computes for 5 ms per request, and caches the last 150 pages of 256 KiB in each worker."""
import collections
import time

pages = collections.deque(maxlen=150)


def app(environ, start_response):
    if environ["PATH_INFO"] == "/":
        end = time.process_time() + 0.005
        pages.append(b"x" * (256 << 10))
        while time.process_time() < end:
            pass
    start_response("200 OK", [("Content-Length", "0")])
    return []
