"""The options of clients, workers and jobs."""

import base64
import os
import re
import ssl
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Any, TypedDict, get_args

import httpx
from typing_extensions import is_typeddict

from ._codec import settings_body
from .errors import InvalidRequestError, MillraceError
from .models import EnqueuedJob
from .settings import Duration, Key, Retry


class ClientOptions(TypedDict, total=False):
    token: str | None
    """An API key or a JWT."""
    username: str | None
    password: str | None
    ca_file: str | os.PathLike[str] | None
    """A PEM file with the certificate authorities to trust. Default: those of the system."""
    cert_file: str | os.PathLike[str] | None
    """A PEM file with the client certificate, for mutual TLS."""
    key_file: str | os.PathLike[str] | None
    """A PEM file with the client certificate's key, unless `cert_file` contains it."""
    request_timeout: Duration
    """The timeout of one attempt, in seconds. Default: 5."""
    retry_timeout: Duration
    """How long to retry a call, in seconds. Default: 15."""
    check_timeout: Duration
    """How long a rate limit check may take, including its retries, in seconds. Default: 1."""
    routing: bool
    """Whether calls go directly to the leader of their partition. Default: True."""


class WorkerOptions(TypedDict, total=False):
    concurrency: int
    """The number of jobs that this worker runs at a time. Default: 1."""
    lease: Duration
    """The time in seconds after which the broker retries the jobs of a crashed worker. Default: 30."""
    stop_timeout: Duration
    """How long a stop waits before it cancels and releases the running jobs, in seconds. Default: 30."""
    owner: str | None
    """A name that no other worker process has. Default: the host, the process ID and a random suffix."""
    on_error: Callable[[MillraceError], object] | None
    """Called for an outage, a lost lease or a hung handler. It must not block. Default: log a warning."""


class JobOptions(TypedDict, total=False):
    """The options of `jobs.enqueue` that a task can set."""

    delay: Duration | datetime
    run_at: datetime | None
    priority: int
    deduplication_id: Key | None
    timeout: Duration | None
    retry: Retry | None
    at_most_once: bool
    debounce: bool
    group: Key | None
    depends_on: Sequence[str | EnqueuedJob] | None


def check_names(options: Mapping[str, object], declaration: type) -> None:
    """Rejects keyword arguments that a TypedDict does not declare, as Python does for other arguments."""
    if unknown := options.keys() - declaration.__annotations__.keys():
        raise TypeError(f"unknown option {min(unknown)}: use {', '.join(declaration.__annotations__)}")
    for name, value in options.items():
        hint = declaration.__annotations__[name]
        nested = (get_args(hint) or [hint])[0]
        if is_typeddict(nested) and isinstance(value, Mapping):
            check_names(value, nested)


def checked_body(settings: Mapping[str, object], declaration: type) -> Any:
    check_names(settings, declaration)
    return settings_body(settings)


def broker_urls(urls: str | Sequence[str] | None) -> list[str]:
    """Validates the URLs. Errors do not quote them, because a malformed URL can contain a password."""
    if urls is None:
        urls = os.environ.get("MILLRACE_URL") or "http://127.0.0.1:9644"
    result = [url.strip().rstrip("/") for url in (urls.split(",") if isinstance(urls, str) else urls)]
    if any("@" in url for url in result):
        raise InvalidRequestError(
            "a broker URL contains credentials: pass them as the option token, or username and password"
        )
    if not result or not all(map(_is_base_url, result)):
        raise InvalidRequestError("invalid broker URL: use the form http://HOST:PORT or https://HOST:PORT")
    return result


def _is_base_url(text: str) -> bool:
    try:
        url = httpx.URL(text)
    except httpx.InvalidURL:
        return False
    has_address = url.host != "" and 0 < (url.port or 80) < 65536
    return url.scheme in ("http", "https") and has_address and not url.query and not url.fragment


class _Secret(str):
    """Error trackers and Django's error page show the `repr` of each local variable in a traceback."""

    def __repr__(self) -> str:
        return "<hidden>"


def _variable(name: str, urls: Sequence[str]) -> _Secret | None:
    """Reads a credential or the CA from the environment. They are only for the brokers in `$MILLRACE_URL`."""
    listed = {url.strip().rstrip("/") for url in os.environ.get("MILLRACE_URL", "").split(",")}
    return _Secret(os.environ[name]) if os.environ.get(name) and listed.issuperset(urls) else None


def authorization_headers(options: ClientOptions, urls: Sequence[str]) -> dict[str, str]:
    token, username, password = options.get("token"), options.get("username"), options.get("password")
    if (token, username, password, options.get("cert_file")) == (None, None, None, None):
        token = _variable("MILLRACE_API_KEY", urls)
        if token is None:
            username, password = _variable("MILLRACE_USERNAME", urls), _variable("MILLRACE_PASSWORD", urls)
    if (username is None) != (password is None) or (token is not None and username is not None):
        raise InvalidRequestError("pass either token, or both username and password")
    if username is not None:
        encoded = base64.b64encode(f"{username}:{password}".encode()).decode()
        return {"authorization": _Secret(f"Basic {encoded}")}
    if token is None:
        return {}
    # httpx would quote an invalid header in its error.
    if not re.fullmatch(r"[!-~]+", token.strip()):
        raise InvalidRequestError("the token is empty or contains characters that are not printable ASCII")
    return {"authorization": _Secret(f"Bearer {token.strip()}")}


def tls_context(options: ClientOptions, urls: Sequence[str]) -> ssl.SSLContext:
    ca = None if options.get("ca_file") else _variable("MILLRACE_CA_BASE64", urls)
    try:
        pem = ca and base64.b64decode(ca).decode()
        context = ssl.create_default_context(cafile=options.get("ca_file"), cadata=pem)
        if cert_file := options.get("cert_file"):
            context.load_cert_chain(cert_file, options.get("key_file"))
    except (OSError, ValueError) as error:
        files = [f"{name} {path}" for name, path in options.items() if name.endswith("_file") and path]
        files += ["$MILLRACE_CA_BASE64"] if ca else []
        raise InvalidRequestError(f"cannot load {' or '.join(files)}: {error}") from error
    return context
