"""An application for Gunicorn's sync workers. A request keeps its worker for the seconds in its query."""
import time
from urllib.parse import parse_qs


def app(environ, start_response):
    query = parse_qs(environ["QUERY_STRING"])
    time.sleep(sum(float(query.get(name, ["0"])[0]) for name in ("work", "wait")))
    start_response("200 OK", [("Content-Length", "0")])
    return []
