"""The Celery application of the transport's tests. `SETTINGS` holds its settings as JSON."""

import ctypes
import json
import os
import sys
import time
from contextlib import suppress
from pathlib import Path

from celery import Celery
from celery.exceptions import Reject
from kombu import Exchange, Queue
from kombu.common import Broadcast


def create_app(settings):
    app = Celery("shop", set_as_current=False)
    app.conf.update(broker_transport="millrace.celery:Transport", accept_content=["json", "pickle"])
    app.conf.update(settings)
    app.conf.task_queues = [
        Queue("celery"),
        Queue("feeds", Exchange("topics", type="topic"), routing_key="feed.#"),
        Queue("mail:high priority"),
        Broadcast("everyone"),
    ]

    @app.task(shared=False, name="echo")
    def echo(value=None):
        return value

    @app.task(shared=False, name="explode")
    def explode():
        raise ValueError("out of tea")

    @app.task(shared=False, name="leave")
    def leave():
        raise SystemExit(3)

    @app.task(shared=False, name="flaky", bind=True)
    def flaky(self, countdown):
        if self.request.retries < 2:
            raise self.retry(countdown=countdown, exc=KeyError("busy"))
        return self.request.retries

    @app.task(shared=False, name="requeue", bind=True, acks_late=True)
    def requeue(self):
        if not self.request.delivery_info["redelivered"]:
            raise Reject(requeue=True)
        return "redelivered"

    def hold(log, label, until=None):
        """Appends `label` to a file, and then waits for the file `until` to exist."""
        with open(log, "a") as file:
            file.write(f"{label}\n")
        while until and not Path(until).exists():
            time.sleep(0.02)

    @app.task(shared=False, name="hold_and_retry", bind=True)
    def hold_and_retry(self, *args):
        hold(*args)
        raise self.retry(countdown=86_400)

    @app.task(shared=False, name="connect")
    def connect(url):
        app.connection(url, connect_timeout=0.1).ensure_connection(max_retries=0)

    @app.task(shared=False, name="end_greenlet")
    def end_greenlet():
        raise sys.modules["greenlet"].GreenletExit

    app.task(shared=False, name="hold")(hold)
    app.task(shared=False, name="hold_late", acks_late=True)(hold)

    @app.task(shared=False, name="hold_gil", acks_late=True)
    def hold_gil(seconds):
        ctypes.PyDLL(None).sleep(seconds)

    @app.task(shared=False, name="secret", ignore_result=True)
    def secret(is_failing=False):
        if is_failing:
            raise ValueError("out of tea")
        return "hunter2"

    @app.task(shared=False, name="needs")
    def needs(file, value):
        Path(file).read_text()
        return value

    with suppress(ImportError):
        from celery_batches import Batches

        @app.task(shared=False, name="batch", base=Batches, flush_every=2, flush_interval=60)
        def batch(requests):
            for request in requests:
                hold(*request.args)

    return app


if "SETTINGS" in os.environ:
    app = create_app(json.loads(os.environ["SETTINGS"]))
    app.set_default()
