from collections.abc import Callable
from typing import Any

import pytest

from millrace import InvalidRequestError, Millrace


@pytest.mark.usefixtures("broker")
@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda jobs: jobs.enqueue("mail", 1, delay="5s"), "number of seconds"),
        (lambda jobs: jobs.find("mail", None), "non-empty string"),
        (lambda jobs: jobs.enqueue_many("mail", [{"to": "ann"}]), "NewJob"),
        (lambda jobs: jobs.get("mail", 17), "17 is not a valid name or ID"),
    ],
)
def test_explains_an_argument_of_the_wrong_type(call: Callable[[Any], object], message: str) -> None:
    with Millrace("http://a") as client, pytest.raises(InvalidRequestError, match=message):
        call(client.jobs)
