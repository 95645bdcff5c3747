"""Each test has its own queues and topics. `CELERY_TEST` holds `url`, `options`, `backend` and `pool` as JSON."""

import json
import os
import signal
import subprocess
import sys
import time
import uuid
from contextlib import suppress
from pathlib import Path

import pytest
from shop import create_app

from millrace import Millrace

CONFIG = json.loads(os.environ["CELERY_TEST"])
LEASE_SECONDS = 5


def eventually(condition):
    """Returns the first true value of `condition`."""
    deadline = time.monotonic() + 60
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition was not met within 60 s"
        time.sleep(0.05)
    return value


class Shop:
    """A Celery application, its workers, and a client that sees its jobs."""

    def __init__(self, directory):
        self.directory = directory
        self.log = directory / "starts"
        self.log.touch()
        self.prefix = f"shop-{uuid.uuid4().hex[:8]}."
        self.client = Millrace(CONFIG["url"], **CONFIG["options"])
        self.processes = []
        self.configure()

    def configure(self, options=None, **settings):
        own = {"queue_name_prefix": self.prefix, "lease": LEASE_SECONDS, "visibility_timeout": 1}
        self.settings = {
            "broker_url": CONFIG["url"],
            "broker_transport_options": {**CONFIG["options"], **own, **(options or {})},
            "result_backend": CONFIG["backend"],
            **settings,
        }
        self.app = create_app(self.settings)

    def send(self, name, *args, **options):
        return self.app.tasks[name].apply_async(args, **options)

    def hold(self, label, name="hold", is_held=True, **options):
        """Sends a task that logs its label, and runs until `let_go`."""
        return self.send(name, str(self.log), label, is_held and str(self.directory / "go"), **options)

    def let_go(self):
        (self.directory / "go").touch()

    def starts(self):
        return self.log.read_text().split()

    def jobs(self, queue="celery", **filters):
        """Returns the jobs, oldest first."""
        return list(self.client.jobs.list(self.prefix + queue, **filters))[::-1]

    def states(self):
        return [job.state for job in self.jobs()]

    def celery(self, *args, **options):
        environment = {**os.environ, "SETTINGS": json.dumps(self.settings), "C_FORCE_ROOT": "1"}
        command = [sys.executable, "-m", "celery", "--quiet", "--app", "shop", *args]
        directory = Path(__file__).parent
        process = subprocess.Popen(command, env=environment, cwd=directory, start_new_session=True, **options)
        self.processes.append(process)
        return process

    def worker(self, *args, concurrency=1, has_mingle=False):
        name = f"worker{len(self.processes)}@test"
        options = ["--pool", CONFIG["pool"], "--concurrency", str(concurrency), "--hostname", name]
        return self.celery("worker", *options, *([] if has_mingle else ["--without-mingle"]), *args)

    def wait_for_workers(self, count):
        eventually(lambda: len(self.app.control.ping(timeout=0.5, limit=count)) == count)


def relay_of(worker):
    """Returns the ID of the process that renews a worker's leases."""
    return int(subprocess.check_output(["pgrep", "--parent", str(worker.pid), "--full", "_celery_relay"]))


@pytest.fixture
def shop(tmp_path):
    shop = Shop(tmp_path)
    yield shop
    for process in shop.processes:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    shop.app.close()
    shop.client.close()
