"""A pytest plugin and a Celery settings module, which select the transport in Celery's integration suite."""

import pytest

# One test connects to the broker from an application that has none. This registers the URL's scheme.
import millrace.celery  # noqa: F401

broker_transport = "millrace.celery:Transport"


@pytest.fixture(autouse=True, scope="session")
def transport_of_shared_application(celery_config):
    celery_config["broker_transport"] = broker_transport


@pytest.fixture(autouse=True)
def transport_of_own_application(request, monkeypatch):
    """One test builds an application from the broker's URL alone, and not from the suite's settings."""
    if request.node.name == "test_concurrency_auto_sizes_prefork_pool":
        monkeypatch.setenv("CELERY_CONFIG_MODULE", __name__)
