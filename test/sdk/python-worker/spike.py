"""The parent uses much memory for a moment, as a worker in a variable can."""

import os

if os.getsid(0) != os.getpid():
    spike = b"x" * (300 << 20)
    del spike
