"""Each request takes 20 ms of CPU time."""
import time


def app(environ, start_response):
    end = time.process_time() + (0 if environ["PATH_INFO"] == "/health" else 0.02)
    while time.process_time() < end:
        pass
    start_response("200 OK", [("Content-Length", "0")])
    return []
