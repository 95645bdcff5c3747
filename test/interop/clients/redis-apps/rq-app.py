import inspect
from datetime import timedelta

import redis
import rq
from harness import URL, error_of


def run():
    client = redis.from_url(URL)
    queue = rq.Queue(connection=client)
    attempts = {
        "enqueue": lambda: queue.enqueue("os.getpid"),
        "schedule": lambda: queue.enqueue_in(timedelta(hours=1), "os.getpid"),
        "work": lambda: rq.Worker([queue], connection=client).work(burst=True),
    }
    if "unique" in inspect.signature(queue.enqueue_job).parameters:
        attempts["unique"] = lambda: queue.enqueue("os.getpid", job_id="once", unique=True)
    errors = {name: error_of(attempt) for name, attempt in attempts.items()}
    return {"errors": errors, "jobs": queue.count + len(client.keys("rq:job:*"))}
