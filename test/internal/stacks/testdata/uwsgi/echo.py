def application(environ, start_response):
    start_response("200 OK", [])
    return [environ["wsgi.input"].read()]
