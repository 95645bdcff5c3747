"""Hangs in each child of the worker, like an import that waits for a lock that the parent holds."""

import os
import time

from millrace import _children

_children.START_SECONDS_MAX, _children.START_FAILURES_MAX = 0.2, 1
if os.getsid(0) == os.getpid():
    time.sleep(600)
