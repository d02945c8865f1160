"""Reads tables with PyIceberg."""

from collections.abc import Callable
from decimal import Decimal
from typing import Any

from pyiceberg import expressions
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.table import StaticTable, Table

import canonical
from protocol import S3, Filter, Request, catalog_properties, error_of, serve

OPERATORS: dict[str, Callable[..., expressions.BooleanExpression]] = {
    "=": expressions.EqualTo,
    "<=": expressions.LessThanOrEqual,
    ">=": expressions.GreaterThanOrEqual,
    "is null": expressions.IsNull,
    "is not null": expressions.NotNull,
}


def properties(s3: S3) -> dict[str, str]:
    return {
        "s3.endpoint": "http://" + s3["address"],
        "s3.region": s3["region"],  # without it, PyIceberg would ask Amazon for the bucket's
        "s3.access-key-id": s3["key_id"],
        "s3.secret-access-key": s3["secret"],
    }


def literal(kind: str, text: str) -> object:
    match kind.partition("(")[0]:
        case "boolean":
            return text == "true"
        case "int" | "long":
            return int(text)
        case "float" | "double":
            return float(text)
        case "decimal":
            return Decimal(text)
        case "binary":
            return bytes.fromhex(text)
        case "timestamptz":
            return text.replace("Z", "+00:00")
    return text


def condition(where: Filter) -> expressions.BooleanExpression:
    operator = OPERATORS[where["operator"]]
    if where["value"] == "NaN":
        operator = expressions.IsNaN

    if where["value"] in ("", "NaN"):
        return operator(where["column"])
    return operator(where["column"], literal(where["type"], canonical.bare(where["value"])))


def store_settings(request: Request) -> dict[str, str]:
    return properties(request["s3"]) if "s3" in request else {}


def open_catalog(request: Request) -> RestCatalog:
    settings: dict[str, Any] = store_settings(request) | catalog_properties(request["catalog"])
    settings["ssl"] = {"cabundle": request["catalog"]["ca_file"]}
    return RestCatalog("lake", **settings)


def open_table(request: Request) -> Table:
    if "catalog" in request:
        table: Table = open_catalog(request).load_table(("millrace", request["catalog"]["table"]))
        return table
    return StaticTable.from_metadata(request["location"], store_settings(request))


def browse(request: Request) -> object:
    catalog = open_catalog(request)
    name = ("millrace", request["catalog"]["table"])
    assert catalog.table_exists(name)
    assert not catalog.table_exists("millrace.missing")

    tables = [table for space in catalog.list_namespaces() for table in catalog.list_tables(space)]
    return {
        "tables": [".".join(table) for table in tables],
        "refusal": error_of(lambda: catalog.purge_table(name)),
        "rows": len(catalog.load_table(name).scan().to_arrow()),
    }


def read(request: Request) -> object:
    if "browse" in request:
        return browse(request)

    table = open_table(request)

    columns = tuple(request.get("columns", ["*"]))
    scan = table.scan(selected_fields=columns, snapshot_id=request.get("snapshot"))
    if "filter" in request:
        scan = scan.filter(condition(request["filter"]))

    return canonical.result(scan.to_arrow())


if __name__ == "__main__":
    serve(read)
