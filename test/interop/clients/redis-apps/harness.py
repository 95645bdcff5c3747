"""Runs the application that the argument names against the URLs in REDIS_URLS, and prints its results as JSON."""

import importlib
import json
import os
import subprocess
import sys
from contextlib import contextmanager

URLS = os.environ["REDIS_URLS"].split()
# In a cluster, an application and its workers use different brokers.
URL = URLS[-1] if "IS_WORKER" in os.environ else URLS[0]


@contextmanager
def worker(*args):
    """Runs a library's own worker command."""
    command = [sys.executable, "-m", *args]
    environment = {**os.environ, "IS_WORKER": "1"}
    process = subprocess.Popen(command, cwd=os.path.dirname(__file__), env=environment, stdout=sys.stderr)
    try:
        yield
    finally:
        process.terminate()
        process.wait()


def error_of(call):
    try:
        call()
    except Exception as error:
        return f"{type(error).__name__}: {error}"


if __name__ == "__main__":
    print(json.dumps(importlib.import_module(sys.argv[1]).run()))
