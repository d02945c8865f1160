"""Prints what DuckDB and PyIceberg find in a table, given its location and a connection string."""

import importlib.resources
import json
import sys

import duckdb
from pyiceberg.table import StaticTable

import canonical
import with_duckdb


def read_with_duckdb(location: str, connection: str) -> object:
    database = with_duckdb.connect()
    package = importlib.resources.files("duckdb_extension_azure")
    database.load_extension(f"{package}/extensions/v{duckdb.__version__}/azure.duckdb_extension")

    database.execute(f"CREATE SECRET (TYPE azure, CONNECTION_STRING {with_duckdb.quoted(connection)})")
    return with_duckdb.read(database, {"location": location})


def read_with_pyiceberg(location: str, connection: str) -> object:
    table = StaticTable.from_metadata(location, {"adls.connection-string": connection})
    return canonical.result(table.scan().to_arrow())


if __name__ == "__main__":
    readers = {"DuckDB": read_with_duckdb, "PyIceberg": read_with_pyiceberg}
    print(json.dumps({name: read(*sys.argv[1:]) for name, read in readers.items()}))
