"""Lookups in the broker's OpenAPI document."""

import json
import re
from pathlib import Path
from typing import Any

import httpx
from jsonschema import Draft202012Validator

DOCUMENT = json.loads((Path(__file__).parents[3] / "docs/reference/openapi.json").read_bytes())
SCHEMAS = DOCUMENT["components"]["schemas"]


def resolve(schema: Any) -> Any:
    return SCHEMAS[schema["$ref"].split("/")[-1]] if "$ref" in schema else schema


def validate(request: httpx.Request) -> Any:
    """Checks a request's method, path, parameters and body, and returns its operation."""
    path = request.url.raw_path.decode().partition("?")[0]
    [template] = [name for name in DOCUMENT["paths"] if re.fullmatch(re.sub(r"{\w+}", "[^/]+", name), path)]
    operation = DOCUMENT["paths"][template][request.method.lower()]
    parameters = {parameter["name"] for parameter in operation.get("parameters", ())}
    assert set(request.url.params) <= parameters
    assert "Idempotency-Key" in parameters or "Idempotency-Key" not in request.headers
    assert bool(request.content) == ("requestBody" in operation)
    if request.content:
        schema = operation["requestBody"]["content"][request.headers["content-type"]]["schema"]
        Draft202012Validator({**schema, "components": DOCUMENT["components"]}).validate(
            json.loads(request.content)
        )
    return operation
