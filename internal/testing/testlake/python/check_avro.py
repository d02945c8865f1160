"""The specification's Avro schemas of manifest lists and manifests."""

import io
import json
from dataclasses import dataclass
from typing import Any, cast

import fastavro

from findings import Findings, Record

# The id and the type of each field. The name of an optional one ends with "?".
Fields = dict[str, tuple[int, Any]]


@dataclass
class Array:
    element_id: int
    element: Any


@dataclass
class ByColumn:
    """A map with column ids as keys, which Avro has as an array of records."""

    key_id: int
    value_id: int
    value: str


FIELD_SUMMARY: Fields = {
    "contains_null": (509, "boolean"),
    "contains_nan?": (518, "boolean"),
    "lower_bound?": (510, "bytes"),
    "upper_bound?": (511, "bytes"),
}

MANIFEST_FILE: Fields = {
    "manifest_path": (500, "string"),
    "manifest_length": (501, "long"),
    "partition_spec_id": (502, "int"),
    "content": (517, "int"),
    "sequence_number": (515, "long"),
    "min_sequence_number": (516, "long"),
    "added_snapshot_id": (503, "long"),
    "added_files_count": (504, "int"),
    "existing_files_count": (505, "int"),
    "deleted_files_count": (506, "int"),
    "added_rows_count": (512, "long"),
    "existing_rows_count": (513, "long"),
    "deleted_rows_count": (514, "long"),
    "partitions?": (507, Array(508, FIELD_SUMMARY)),
    "key_metadata?": (519, "bytes"),
}


def manifest_entry(partition: Record) -> Fields:
    data_file: Fields = {
        "content": (134, "int"),
        "file_path": (100, "string"),
        "file_format": (101, "string"),
        "partition": (102, {partition["name"] + "?": (partition["field-id"], "int")}),
        "record_count": (103, "long"),
        "file_size_in_bytes": (104, "long"),
        "column_sizes?": (108, ByColumn(117, 118, "long")),
        "value_counts?": (109, ByColumn(119, 120, "long")),
        "null_value_counts?": (110, ByColumn(121, 122, "long")),
        "nan_value_counts?": (137, ByColumn(138, 139, "long")),
        "lower_bounds?": (125, ByColumn(126, 127, "bytes")),
        "upper_bounds?": (128, ByColumn(129, 130, "bytes")),
        "key_metadata?": (131, "bytes"),
        "split_offsets?": (132, Array(133, "long")),
        "equality_ids?": (135, Array(136, "int")),
        "sort_order_id?": (140, "int"),
    }
    return {
        "status": (0, "int"),
        "snapshot_id?": (1, "long"),
        "sequence_number?": (3, "long"),
        "file_sequence_number?": (4, "long"),
        "data_file": (2, data_file),
    }


# A day stays a number, since Python's dates end with the year 9999.
del fastavro.read.LOGICAL_READERS["int-date"]


def read_avro(found: Findings, data: bytes, want: Fields) -> tuple[Record, list[Record]]:
    """Checks the schema of an Avro file, and returns its header's properties and its records."""
    reader = fastavro.reader(io.BytesIO(data))
    check_record(found, json.loads(reader.metadata["avro.schema"]), want)
    return reader.metadata, cast(list[Record], list(reader))


def check_record(found: Findings, schema: Record, want: Fields) -> None:
    fields = {field["name"]: field for field in schema["fields"]}
    found.shape(fields, dict.fromkeys(want, dict))

    for name, (field_id, kind) in want.items():
        field = fields.get(name.removesuffix("?"))
        if field is None:
            continue

        here = found.at(field["name"])
        here.values(field, {"field-id": field_id})
        if name.endswith("?"):
            here.equal("the start of the union", field["type"][:-1], ["null"])
            here.equal("default", field.get("default", "missing"), None)
            check_type(here, field["type"][-1], kind)
        else:
            check_type(here, field["type"], kind)


def check_type(found: Findings, schema: Any, want: Any) -> None:
    match want:
        case Array():
            found.values(schema, {"type": "array", "element-id": want.element_id})
            check_type(found, schema["items"], want.element)
        case ByColumn():
            found.values(schema, {"type": "array", "logicalType": "map"})
            entry: Fields = {"key": (want.key_id, "int"), "value": (want.value_id, want.value)}
            check_record(found, schema["items"], entry)
        case dict():
            check_record(found, schema, want)
        case _:
            name = schema["type"] if isinstance(schema, dict) else schema
            found.equal("type", name, want)
