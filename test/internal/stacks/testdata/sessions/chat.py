import uuid

import socketio
from aiohttp import web

import jobs

# Instance names are reused, so each process has its own ID.
ID = uuid.uuid4().hex
print("process", ID, flush=True)

sio = socketio.AsyncServer(async_mode="aiohttp")
app = web.Application()
sio.attach(app)


@sio.event
async def echo(sid, data):
    return data


async def add_id(request, response):
    response.headers["X-Process"] = ID


async def submit(request):
    jobs.store.delete("released")
    jobs.wait.delay(int(request.query["seconds"]))
    return web.Response()


async def release(request):
    jobs.store.set("released", 1)
    return web.Response()


async def count(request):
    return web.Response(text=jobs.store.get(request.match_info["name"]) or "0")


app.on_response_prepare.append(add_id)
app.add_routes([web.post("/jobs", submit), web.post("/release", release), web.get("/count/{name}", count)])
web.run_app(app, port=4000, shutdown_timeout=1)
