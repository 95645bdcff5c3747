"""Optional librdkafka debug logging for the clients of the harness."""
import os
import sys


def log_settings(arguments, debug):
    """Returns client settings that enable logging, if the arguments name a log file."""
    if not arguments:
        return {"log_level": 0}
    # librdkafka logs directly to descriptor 2 from any thread. Keep Python's output on the original stderr.
    sys.stderr = os.fdopen(os.dup(2), "w")
    with open(arguments[0], "w") as file:
        os.dup2(file.fileno(), 2)
    return {"debug": debug}
