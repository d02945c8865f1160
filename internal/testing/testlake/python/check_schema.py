"""The specification's rules for schemas and their evolution."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from findings import Findings, Record

HIGHEST_FIELD_ID = 2_147_483_447
DECIMAL = re.compile(r"decimal\((\d+), ?(\d+)\)")
NESTED = {"struct", "list", "map"}
PLAIN = {"boolean", "int", "long", "float", "double", "string", "binary", "date", "timestamp", "timestamptz"}


@dataclass(frozen=True)
class Field:
    id: int
    path: tuple[str, ...]
    required: bool
    type: str
    repeated: bool  # whether it lies within a list or a map


def children(kind: Record) -> list[tuple[int, str, bool, Any]]:
    """Returns the id, name, requiredness and type of each field of a nested type."""
    match kind["type"]:
        case "list":
            return [(kind["element-id"], "element", kind["element-required"], kind["element"])]
        case "map":
            key = (kind["key-id"], "key", True, kind["key"])
            return [key, (kind["value-id"], "value", kind["value-required"], kind["value"])]
    return [(field["id"], field["name"], field["required"], field["type"]) for field in kind["fields"]]


def walk(kind: Record, path: tuple[str, ...] = (), repeated: bool = False) -> Iterator[Field]:
    """Yields all fields of a schema, depth first."""
    repeated = repeated or kind["type"] != "struct"
    for field_id, name, required, child in children(kind):
        if isinstance(child, str):
            yield Field(field_id, (*path, name), required, child, repeated)
        else:
            yield Field(field_id, (*path, name), required, child["type"], repeated)
            yield from walk(child, (*path, name), repeated)


def is_valid_type(name: str) -> bool:
    decimal = DECIMAL.fullmatch(name)
    if decimal:
        return 1 <= int(decimal[1]) <= 38
    return name in PLAIN | NESTED


def may_become(old: str, new: str) -> bool:
    """Reports whether two types are the same, or the first may be promoted to the second."""
    narrow = DECIMAL.fullmatch(old)
    wide = DECIMAL.fullmatch(new)
    if narrow and wide:
        return int(narrow[1]) <= int(wide[1]) and narrow[2] == wide[2]
    return old == new or (old, new) in {("int", "long"), ("float", "double")}


def check_schema(found: Findings, schema: Record, last_column_id: int) -> None:
    found.shape(schema, {"type": str, "schema-id": int, "fields": list, "identifier-field-ids?": list})
    found.equal("type", schema["type"], "struct")

    fields = list(walk(schema))
    found.unique("field ids", [field.id for field in fields])
    found.unique("full names", [".".join(field.path) for field in fields])
    for field in fields:
        found.require(field.id <= min(last_column_id, HIGHEST_FIELD_ID), f"{field} is above last-column-id")
        found.require(is_valid_type(field.type), f"{field} has an unknown type")


def check_evolution(found: Findings, earlier: Record, later: Record) -> None:
    before = {field.id: field for field in walk(earlier)}
    old_paths = {field.path for field in before.values()} | {()}

    for field in walk(later):
        old = before.get(field.id)
        if old:
            found.require(may_become(old.type, field.type), f"{old} cannot become {field}")
            found.require(old.required or not field.required, f"{field} was optional")
            found.equal(f"the path of field {field.id}", field.path, old.path)
        elif field.path[:-1] in old_paths:
            # Earlier files have its parent, but no value for it.
            found.require(not field.required, f"{field} is new and required")
