"""A Celery application with default settings, and the load of the suite `celery`.

Usage: python celery-load.py TASK_COUNT LATENCY_TASK_COUNT. Prints the figures as JSON.
$CELERY_BROKER_URL selects the broker. Each task appends its times to the file $TIMES_FILE, so that no result
backend is involved.
"""

import json
import os
import signal
import struct
import subprocess
import sys
import time
from pathlib import Path

from celery import Celery

CONCURRENCY = 4
LATENCY_TASKS_PER_SECOND = 50
WAIT_SECONDS_MAX = 120
PAYLOAD = "x" * 200
# When a task was published, and when it ran. All processes share the monotonic clock.
TIMES = struct.Struct("dd")

app = Celery("celery-load")
if app.conf.broker_url.startswith("http"):
    app.conf.broker_transport = "millrace.celery:Transport"
times_file = os.open(os.environ["TIMES_FILE"], os.O_RDWR | os.O_APPEND | os.O_CREAT)


@app.task(name="record")
def record(published_at, payload):
    os.write(times_file, TIMES.pack(published_at, time.monotonic()))


def publish(count, interval=0):
    """Publishes tasks one at a time, and returns when it began."""
    began_at = time.monotonic()
    for index in range(count):
        if interval:
            time.sleep(max(0, began_at + (index + 1) * interval - time.monotonic()))
        record.delay(time.monotonic(), PAYLOAD)
    return began_at


def collect(count):
    """Waits for `count` tasks, and removes and returns their times."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while (size := os.fstat(times_file).st_size) < count * TIMES.size:
        if time.monotonic() > deadline:
            break
        time.sleep(0.05)
    times = list(TIMES.iter_unpack(os.pread(times_file, size, 0)))
    distinct_count = len({published_at for published_at, _ in times})
    if not len(times) == distinct_count == count:
        sys.exit(f"expected {count} tasks to run once, but {distinct_count} ran {len(times)} times")
    os.ftruncate(times_file, 0)
    return times


def measure(count, latency_count):
    # The first publish connects, and declares the queue.
    publish(1)
    began_at = publish(count)
    figures = {"publish": count / (time.monotonic() - began_at)}

    command = f"-m celery -A celery-load worker --pool prefork --concurrency {CONCURRENCY} --without-mingle"
    worker = subprocess.Popen(
        [sys.executable, *command.split()], cwd=Path(__file__).parent, stdout=sys.stderr, start_new_session=True
    )
    try:
        ran_at = [at for _, at in collect(count + 1)]
        figures["drain"] = count / (max(ran_at) - min(ran_at))

        began_at = publish(count)
        figures["together"] = count / (max(at for _, at in collect(count)) - began_at)

        began_at = publish(latency_count, 1 / LATENCY_TASKS_PER_SECOND)
        times = sorted(collect(latency_count))
        figures["latenciesMs"] = [1000 * (at - published_at) for published_at, at in times]
        figures["seconds"] = max(at for _, at in times) - began_at
    finally:
        os.killpg(worker.pid, signal.SIGKILL)
    return figures


if __name__ == "__main__":
    print(json.dumps(measure(*map(int, sys.argv[1:]))))
