"""The requests of package testlake: a line of JSON on standard input gets one on standard output."""

import json
import os
import sys
import traceback
from collections.abc import Callable
from typing import TypedDict


class S3(TypedDict):
    address: str
    region: str
    key_id: str
    secret: str


class Catalog(TypedDict):
    uri: str
    ca_file: str
    token: str
    exchange: bool
    table: str
    trino_file: str


class Filter(TypedDict):
    column: str
    type: str
    operator: str
    value: str


class Request(TypedDict, total=False):
    location: str
    s3: S3
    snapshot: int
    filter: Filter
    columns: list[str]
    sql: str
    catalog: Catalog
    browse: bool
    find: str


def catalog_properties(catalog: Catalog) -> dict[str, str]:
    """Returns the settings that PyIceberg and Iceberg's Java client have in common."""
    addresses = {"uri": catalog["uri"], "oauth2-server-uri": catalog["uri"] + "/v1/oauth/tokens"}
    if catalog["exchange"]:
        return addresses | {"credential": "reader:" + catalog["token"]}
    return addresses | {"token": catalog["token"]}


def error_of(action: Callable[[], object]) -> str:
    try:
        action()
    except Exception as error:
        return str(error)[:1000]
    return ""


def serve(handle: Callable[[Request], object]) -> None:
    """Responds to requests until standard input ends."""
    # Whatever a library prints must not get between the responses.
    responses = os.fdopen(os.dup(sys.stdout.fileno()), "w")
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())

    for line in sys.stdin:
        try:
            response = {"result": handle(json.loads(line))}
        except Exception:
            response = {"error": traceback.format_exc(limit=-3)[:3000]}
        print(json.dumps(response, ensure_ascii=False), file=responses, flush=True)
