"""One form of types and values for all readers. testlake.Row describes it."""

import datetime
import json
from typing import Any

import pyarrow as pa

MICROSECONDS_PER_DAY = 86_400_000_000
DAYS_IN_400_YEARS = 146_097

# Iceberg's names for Arrow's, where they differ.
TYPE_NAMES = {
    "bool": "boolean",
    "int32": "int",
    "int64": "long",
    "large_string": "string",
    "large_binary": "binary",
    "date32[day]": "date",
    "timestamp[us]": "timestamp",
    "timestamp[us, tz=UTC]": "timestamptz",
}


def result(table: pa.Table) -> dict[str, Any]:
    """Returns the columns and the rows of a table."""
    rows: list[dict[str, str]] = [{} for _ in range(table.num_rows)]
    for name, column in zip(table.column_names, table.columns, strict=True):
        for row, value in zip(rows, column, strict=True):
            if value.is_valid:
                row[name] = value_text(value)

    return {"columns": {field.name: type_text(field.type) for field in table.schema}, "rows": rows}


def type_text(kind: pa.DataType) -> str:
    match kind:
        case pa.StructType():
            members = sorted((field.name, type_text(field.type)) for field in kind)
            return f"struct<{pairs_text(members)}>"
        case pa.MapType():
            return f"map<{type_text(kind.key_type)}, {type_text(kind.item_type)}>"
        case pa.ListType() | pa.LargeListType():
            return f"list<{type_text(kind.value_type)}>"
        case pa.Decimal128Type():
            return f"decimal({kind.precision},{kind.scale})"
    return TYPE_NAMES.get(str(kind), str(kind))


def value_text(value: pa.Scalar) -> str:
    if not value.is_valid:
        return "null"

    match value:
        case pa.StructScalar():
            members = sorted((name, value_text(member)) for name, member in value.items() if member.is_valid)
            return "{" + pairs_text(members) + "}"
        case pa.MapScalar():
            entries = sorted((value_text(entry[0]), value_text(entry[1])) for entry in value.values)
            return "{" + pairs_text(entries) + "}"
        case pa.ListScalar():
            return "[" + ", ".join(value_text(element) for element in value.values) + "]"
        case pa.StringScalar():
            return "'" + str(value.as_py()).replace("'", "''") + "'"
        case pa.BinaryScalar():
            return f"0x{value.as_py().hex()}"
        case pa.Decimal128Scalar():
            return format(value.as_py(), "f")
        case pa.Date32Scalar():
            return date_text(value.value)
        case pa.TimestampScalar():
            zone = "Z" if value.type.tz else ""
            return timestamp_text(value.value) + zone
    return json.dumps(value.as_py())


def pairs_text(pairs: list[tuple[str, str]]) -> str:
    return ", ".join(f"{key}: {value}" for key, value in pairs)


def date_text(days: int) -> str:
    # Python has only the years 1 to 9999, but the calendar repeats.
    cycles, rest = divmod(days, DAYS_IN_400_YEARS)
    date = datetime.date(1970, 1, 1) + datetime.timedelta(days=rest)
    return f"{date.year + 400 * cycles:04}-{date:%m-%d}"


def timestamp_text(microseconds: int) -> str:
    days, rest = divmod(microseconds, MICROSECONDS_PER_DAY)
    time = datetime.datetime.min + datetime.timedelta(microseconds=rest)
    fraction = f".{time:%f}".rstrip("0").rstrip(".")
    return f"{date_text(days)}T{time:%H:%M:%S}{fraction}"


def bare(text: str) -> str:
    """Returns a primitive value's text without the quotes of a string, or the 0x of a binary."""
    if text.startswith("'"):
        return text[1:-1].replace("''", "'")
    return text.removeprefix("0x")
