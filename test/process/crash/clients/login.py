"""Authentication settings for harness runs against a secured cluster."""
import os


def login_settings():
    """Returns the settings in the file MILLRACE_COMMAND_CONFIG, without the bootstrap servers."""
    path = os.environ.get("MILLRACE_COMMAND_CONFIG", "")
    if path == "":
        return {}
    with open(path) as file:
        lines = [line.strip() for line in file if "=" in line and not line.startswith("#")]
    settings = dict(line.split("=", 1) for line in lines)
    del settings["bootstrap.servers"]
    return settings
