"""Reads Avro payloads with fastavro, and prints how each differs from the JSON that Millrace shows."""

import base64
import io
import json
import re
import struct
import sys
from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

import fastavro


def nanoseconds(text: str) -> int:
    """Returns the count for a timestamp-nanos, which fastavro leaves as a number."""
    whole, fraction = re.split(r"[.Z]", text)[:2]
    seconds = int(datetime.fromisoformat(whole + "Z").timestamp())
    return seconds * 10**9 + int(fraction.ljust(9, "0"))


CONVERSIONS: dict[str, Callable[[Any], Any]] = {
    "bytes": lambda text: text.encode("latin-1"),
    "fixed": lambda text: text.encode("latin-1"),
    "float": lambda number: struct.unpack("f", struct.pack("f", float(number)))[0],
    "double": float,
    "uuid": UUID,
    "date": date.fromisoformat,
    "time-millis": time.fromisoformat,
    "time-micros": time.fromisoformat,
    "timestamp-millis": datetime.fromisoformat,
    "timestamp-micros": datetime.fromisoformat,
    "timestamp-nanos": nanoseconds,
    "local-timestamp-millis": datetime.fromisoformat,
    "local-timestamp-micros": datetime.fromisoformat,
}


def tag_of(schema: Any) -> str:
    return schema if isinstance(schema, str) else str(schema.get("name", schema["type"]))


def native(schema: Any, shown: Any, records: dict[str, Any]) -> Any:
    """Returns the Python value for which a decoded value stands. records has the enclosing types."""
    if shown is None:
        return None

    if isinstance(schema, list):
        branches = {tag_of(branch): branch for branch in schema if branch != "null"}
        if len(branches) == 1:
            [tag] = branches
        else:
            [(tag, shown)] = shown.items()
        return native(branches[tag], shown, records)

    if isinstance(schema, str):
        schema = records.get(schema, {"type": schema})

    kind = schema.get("logicalType", schema["type"])
    if kind == "record":
        records[schema["name"]] = schema
        return {f["name"]: native(f["type"], shown[f["name"]], records) for f in schema["fields"]}
    if kind == "array":
        return [native(schema["items"], item, records) for item in shown]
    if kind == "map":
        return {key: native(schema["values"], item, records) for key, item in shown.items()}
    return CONVERSIONS[kind](shown) if kind in CONVERSIONS else shown


def comparable(value: Any) -> Any:
    """Replaces floats by their texts, so that NaN equals itself and the two zeros differ."""
    if isinstance(value, dict):
        return {key: comparable(item) for key, item in value.items()}
    if isinstance(value, list):
        return [comparable(item) for item in value]
    return repr(value) if isinstance(value, float) else value


def difference(case: dict[str, Any]) -> str:
    schema = json.loads(case["Schema"])
    shown = native(schema, json.loads(case["Shown"], parse_float=Decimal, parse_int=Decimal), {})

    for payload in case["Payloads"]:
        stream = io.BytesIO(base64.b64decode(payload))
        read = fastavro.schemaless_reader(stream, schema)
        if stream.read():
            return "fastavro leaves bytes over"
        if comparable(read) != comparable(shown):
            return f"fastavro reads {read}, and Millrace {shown}"
    return ""


json.dump([difference(case) for case in json.load(sys.stdin)], sys.stdout)
