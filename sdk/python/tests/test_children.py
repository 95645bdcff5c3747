"""The parent's side of the process pool. Tests with real child processes need a broker, and are not here."""

import time
from unittest.mock import Mock

from millrace._children import _Child


async def test_the_guard_has_its_deadline_before_the_child_has_its_task() -> None:
    """Otherwise, a parent that is suspended between the two writes leaves a task that outlives its lease."""
    streams = Mock()
    child = _Child(Mock(), streams.child, streams.guard)
    attempt = Mock(body={}, lease=Mock(lost_at=time.monotonic() + 20, duration=30))

    child.run(attempt, ("mail", 1, "send"))

    assert [name for name, _, _ in streams.mock_calls] == ["guard.send", "child.write"]
    assert 3 <= float(streams.guard.send.call_args.args[0]) <= 23
