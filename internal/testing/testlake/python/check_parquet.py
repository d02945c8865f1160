"""Holds what a manifest says of a data file against the file, and the file against the table's schema."""

import math
import struct
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from canonical import MICROSECONDS_PER_DAY, type_text
from check_schema import DECIMAL, NESTED, Field, may_become, walk
from findings import Findings, Record

METRICS = [
    "column_sizes",
    "value_counts",
    "null_value_counts",
    "nan_value_counts",
    "lower_bounds",
    "upper_bounds",
]

# The single-value form of each type with a fixed length, in the notation of the module struct.
LAYOUTS = {
    "boolean": "?",
    "int": "<i",
    "date": "<i",
    "long": "<q",
    "timestamp": "<q",
    "timestamptz": "<q",
    "float": "<f",
    "double": "<d",
}


def check_data_file(found: Findings, data: bytes, described: Record, schema: Record, day: Record) -> None:
    """Checks a file. described is its data_file, and day the field of the partition spec."""
    file = pq.ParquetFile(pa.BufferReader(data), page_checksum_verification=True)
    table = file.read()
    table.validate(full=True)
    groups = [file.metadata.row_group(i) for i in range(file.num_row_groups)]

    want = {
        "content": 0,
        "record_count": table.num_rows,
        "file_size_in_bytes": len(data),
        "split_offsets": [first_page(group.column(0)) for group in groups],
        "equality_ids": None,
    }
    found.values(described, want)
    found.equal("file_format", described["file_format"].lower(), "parquet")

    metrics = {name: {pair["key"]: pair["value"] for pair in described[name] or []} for name in METRICS}
    leaves = check_fields(found, table, schema)
    for name, by_column in metrics.items():
        found.equal(f"the unknown ids of {name}", by_column.keys() - {field.id for field, _ in leaves}, set())

    for index, (field, values) in enumerate(leaves):
        here = found.at(".".join(field.path))
        stated = {name: metrics[name][field.id] for name in METRICS if field.id in metrics[name]}
        check_counts(here, stated, field, values, [group.column(index) for group in groups])
        check_bounds(here, stated, values)
        check_decimal_storage(here, file.schema.column(index))

        if field.id == day["source-id"]:
            days = {time // MICROSECONDS_PER_DAY for time in plain_values(values)}
            found.equal("the partition", {described["partition"][day["name"]]}, days)


def first_page(chunk: pq.ColumnChunkMetaData) -> int:
    return int(chunk.dictionary_page_offset or chunk.data_page_offset)


def descend(field: pa.Field, values: pa.Array) -> Iterator[tuple[pa.Field, pa.Array]]:
    """Yields a field and all that are within it, depth first, each with its values."""
    yield field, values

    match field.type:
        case pa.StructType():
            for member, member_values in zip(field.type, values.flatten(), strict=True):
                yield from descend(member, member_values)
        case pa.MapType():
            yield from descend(field.type.key_field, values.keys)
            yield from descend(field.type.item_field, values.items)
        case pa.ListType():
            yield from descend(field.type.value_field, values.flatten())


def check_fields(found: Findings, table: pa.Table, schema: Record) -> list[tuple[Field, pa.Array]]:
    """Matches a file's fields with the schema's by id. Returns the primitive ones, with their values."""
    unmatched = {field.id: field for field in walk(schema)}
    leaves = []

    for column, chunks in zip(table.schema, table.columns, strict=True):
        for stored, values in descend(column, chunks.combine_chunks()):
            field = unmatched.pop(int(stored.metadata[b"PARQUET:field_id"]))
            kind = type_text(stored.type).partition("<")[0]
            found.require(may_become(kind, field.type), f"{field} is stored as {kind}")
            found.require(not (field.required and stored.nullable), f"{field} is stored as optional")

            if field.type not in NESTED:
                leaves.append((field, values))
    return leaves


def check_decimal_storage(found: Findings, column: pq.ColumnSchema) -> None:
    if column.logical_type.type != "DECIMAL":
        return

    if column.precision <= 9:
        found.equal("the physical type", column.physical_type, "INT32")
    elif column.precision <= 18:
        found.equal("the physical type", column.physical_type, "INT64")
    else:
        found.equal("the physical type", column.physical_type, "FIXED_LEN_BYTE_ARRAY")
        found.equal("the length", column.length, shortest_length(10**column.precision - 1))


def shortest_length(number: int) -> int:
    """Returns the bytes that a number needs in two's complement."""
    return max(number, ~number).bit_length() // 8 + 1


def plain_values(values: pa.Array) -> list[Any]:
    """Returns the values that are not null, with dates and timestamps as numbers."""
    if pa.types.is_temporal(values.type):
        return [value.value for value in values.drop_null()]
    return list(values.drop_null().to_pylist())


def is_nan(value: object) -> bool:
    return isinstance(value, float) and math.isnan(value)


def check_counts(found: Findings, stated: Record, field: Field, values: pa.Array, chunks: list[Any]) -> None:
    present = plain_values(values)
    total = sum(chunk.num_values for chunk in chunks)
    actual = {
        "column_sizes": sum(chunk.total_compressed_size for chunk in chunks),
        "value_counts": total,
        "null_value_counts": total - len(present),
        "nan_value_counts": sum(map(is_nan, present)),
    }
    for name in actual.keys() & stated.keys():
        found.equal(name, stated[name], actual[name])

    # The specification leaves these two to the writer, and Millrace promises them.
    found.equal("the codec", {chunk.compression for chunk in chunks}, {"ZSTD"})
    if field.path == ("kafka_offset",):
        found.equal("what the metrics lack", METRICS - stated.keys(), {"nan_value_counts"})


def check_bounds(found: Findings, stated: Record, values: pa.Array) -> None:
    kind = type_text(values.type)
    ordered = [order_key(value) for value in plain_values(values) if not is_nan(value)]

    if "lower_bounds" in stated:
        lower = decode_bound(found, kind, stated["lower_bounds"])
        found.require(ordered and order_key(lower) <= min(ordered), f"{lower!r} is no lower bound")
    if "upper_bounds" in stated:
        upper = decode_bound(found, kind, stated["upper_bounds"])
        found.require(ordered and order_key(upper) >= max(ordered), f"{upper!r} is no upper bound")


def order_key(value: Any) -> Any:
    """Returns a key by which -0.0 sorts before 0.0."""
    if isinstance(value, float):
        return value, math.copysign(1, value)
    return value


def decode_bound(found: Findings, kind: str, data: bytes) -> Any:
    if kind in LAYOUTS:
        return struct.unpack(LAYOUTS[kind], data)[0]

    decimal = DECIMAL.fullmatch(kind)
    if decimal:
        unscaled = int.from_bytes(data, "big", signed=True)
        found.equal("the length of a bound", len(data), shortest_length(unscaled))
        return Decimal(f"{unscaled}e-{decimal[2]}")

    return data.decode() if kind == "string" else data
