"""The Celery application of kills.nightly.test.ts. Tasks append their starts and ends to the file `events`.

As a program, it publishes: for each line "START END" on stdin, the tasks with those numbers. It prints each
number when the broker has acknowledged the task, and exits if a publish fails.
"""

import os
import sys
import time

from celery import Celery

app = Celery("kills")
app.conf.broker_transport = "millrace.celery:Transport"
app.conf.broker_transport_options = {"lease": 5}
events = os.open("events", os.O_WRONLY | os.O_APPEND | os.O_CREAT)


def work(kind, number, seconds):
    os.write(events, f"start {kind} {number}\n".encode())
    time.sleep(seconds)
    os.write(events, f"end {kind} {number}\n".encode())


@app.task(name="late", queue="late", acks_late=True)
def late(number):
    # A few tasks outlast the lease.
    work("late", number, 7 if number % 1000 == 1 else 1 if number % 50 == 1 else 0.02)


@app.task(name="early", queue="early")
def early(number):
    work("early", number, 0.2)


if __name__ == "__main__":
    for line in sys.stdin:
        for number in range(*map(int, line.split())):
            late.apply_async([number], countdown=2 if number % 20 == 2 else None)
            if number % 10 == 0:
                early.delay(number)
            print(number, flush=True)
            time.sleep(0.01)
