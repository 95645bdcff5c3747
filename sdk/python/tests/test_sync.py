import multiprocessing
import os
import signal
import threading

import pytest
from fake_broker import FakeBroker
from typing_extensions import assert_type

from millrace import LeasedJob, Millrace
from millrace._bridge import frame_working_on
from millrace._failure import current_frames

pytestmark = pytest.mark.skipif(os.name != "posix", reason="needs fork and signals")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_lets_the_running_job_finish(broker: FakeBroker, number: int) -> None:
    broker.waiting = ["a"]
    previous = signal.getsignal(number)
    Millrace("http://a").jobs.worker("mail", lambda _: os.kill(os.getpid(), number)).run()
    assert broker.outcomes["a"]["action"] == "complete"
    assert signal.getsignal(number) == previous


def test_a_second_signal_releases_the_job_of_a_stuck_handler(broker: FakeBroker) -> None:
    test_ended = threading.Event()

    def handler(_: LeasedJob) -> None:
        os.kill(os.getpid(), signal.SIGTERM)
        os.kill(os.getpid(), signal.SIGINT)
        test_ended.wait(60)

    broker.waiting = ["a"]
    Millrace("http://a").jobs.worker("mail", handler, stop_timeout=3600).run()
    assert broker.outcomes["a"]["action"] == "release"
    test_ended.set()


def test_a_timeout_can_read_the_stack_of_a_thread(broker: FakeBroker) -> None:
    def handler(job: LeasedJob) -> str:
        worker.stop()
        return str(current_frames(frame_working_on(job), None))

    broker.waiting = ["a"]
    worker = Millrace("http://a").jobs.worker("mail", handler)
    worker.run()
    assert "'handler')" in broker.outcomes["a"]["result"]


def test_ctrl_c_releases_a_lock(broker: FakeBroker) -> None:
    with pytest.raises(KeyboardInterrupt), Millrace("http://a").locks.acquire("report"):
        raise KeyboardInterrupt
    assert not broker.is_locked


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_forked_child_uses_its_own_idempotency_slots(broker: FakeBroker) -> None:
    broker.always["addToCounters"] = {"value": "1"}
    client = Millrace("http://a")

    def next_slot() -> str:
        assert_type(client.counters.increment("web", "home"), int)
        return broker.received["addToCounters"][-1].request.headers["idempotency-key"].split(":")[1]

    def run_child() -> None:
        assert next_slot() != slot

    slot = next_slot()
    child = multiprocessing.get_context("fork").Process(target=run_child, daemon=True)
    child.start()
    child.join(30)
    assert (child.exitcode, next_slot()) == (0, slot)
