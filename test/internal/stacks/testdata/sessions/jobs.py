import socket
import time

from celery import Celery, Task
from redis import Redis


class Busy(Task):
    def __call__(self, *args, **kwargs):
        with socket.socket(socket.AF_UNIX) as marker:
            marker.bind(f"\0supervisord-busy-{self.request.id}")
            return self.run(*args, **kwargs)


app = Celery(broker="redis://redis", task_cls=Busy)
app.conf.update(task_acks_late=True, worker_prefetch_multiplier=1)
store = Redis("redis", decode_responses=True)


@app.task
def wait(seconds):
    """Waits without using the CPU, until the time is over or the jobs are released."""
    store.incr("started")
    end = time.monotonic() + seconds
    while time.monotonic() < end and not store.exists("released"):
        time.sleep(0.5)
    store.incr("finished")
