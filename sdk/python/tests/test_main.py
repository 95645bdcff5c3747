"""The options of `millrace-worker`."""

import pytest

from millrace.__main__ import _parser


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("1.5", 1.5), ("500ms", 0.5), ("1h30m", 5_400), ("2 min", 120), ("1D", 86_400), ("PT5M", 300)],
)
def test_a_duration_takes_units(text: str, seconds: float) -> None:
    arguments = _parser().parse_args(["--lease", text, "--stop-timeout", text])
    assert (arguments.lease, arguments.stop_timeout) == (seconds, seconds)


@pytest.mark.parametrize(("text", "count"), [("2", 2**21), ("1.5GiB", 3 * 2**29), ("500MB", 5e8)])
def test_a_size_takes_units(text: str, count: float) -> None:
    assert _parser().parse_args(["--max-memory-per-child", text]).max_memory_per_child == count


@pytest.mark.parametrize("option", ["--lease=1M", "--lease=1,5h", "--lease=P", "--max-memory-per-child=20Mb"])
def test_an_ambiguous_value_is_rejected(option: str) -> None:
    with pytest.raises(SystemExit):
        _parser().parse_args([option])
