"""The synchronous client under gevent, in a process of its own, because patching cannot be undone."""

import subprocess
import sys
from pathlib import Path

import pytest
from socket_server import Server

PROGRAM = """
import asyncio, os, signal, sys
from gevent import monkey

if sys.argv[1] == "before":
    monkey.patch_all()
from millrace import Millrace

client = Millrace(sys.argv[2], request_timeout=60, check_timeout=60)
if sys.argv[1] == "after":
    client.jobs.enqueue("mail", 0)
    monkey.patch_all()
if sys.argv[1] == "without threads":
    monkey.patch_all(thread=False, queue=False)
import gevent


def sees_no_loop():
    gevent.sleep(0)
    return asyncio._get_running_loop() is None


def use(number):
    client.jobs.enqueue("mail", number)
    assert client.limits.check("api").allowed
    with client.locks.acquire("report"):
        assert sees_no_loop()


gevent.joinall([gevent.spawn(use, number) for number in range(40)], raise_error=True)
led = []
client.locks.elect("leader", lambda _: led.append(sees_no_loop())).run()
assert led == [True]

from millrace._bridge import _background_loop

# The child has a copy of this timer, which stands for a renewal. Only the parent may run it.
loop, fired = _background_loop(), []
loop.call_soon_threadsafe(loop.call_later, 0.01, fired.append, 1)
if (child := os.fork()) == 0:
    fired.clear()
    signal.alarm(100)
    gevent.sleep(0.02)
    use(0)
    os._exit(len(fired))
assert os.waitpid(child, 0)[1] == 0
gevent.get_hub().threadpool.apply(client.jobs.enqueue, ("mail", 0))
client.close()
"""


@pytest.mark.parametrize("patched", ["before", "after", "without threads"])
def test_greenlets_share_a_client_and_see_no_event_loop(server: Server, patched: str) -> None:
    source = Path(__file__).parents[1] / "src"
    url = server.url.replace("127.0.0.1", "localhost")
    subprocess.run([sys.executable, "-c", PROGRAM, patched, url], cwd=source, check=True, timeout=120)
    assert not server.upgrades
