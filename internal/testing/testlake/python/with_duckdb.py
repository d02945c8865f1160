"""Reads tables with DuckDB."""

import importlib.resources

import duckdb

import canonical
from protocol import S3, Catalog, Filter, Request, error_of, serve


def connect() -> duckdb.DuckDBPyConnection:
    database = duckdb.connect(
        config={
            "autoinstall_known_extensions": False,
            "autoload_known_extensions": False,
            "allow_persistent_secrets": False,
        }
    )

    for name in ["httpfs", "avro", "iceberg"]:
        package = importlib.resources.files(f"duckdb_extension_{name}")
        database.load_extension(f"{package}/extensions/v{duckdb.__version__}/{name}.duckdb_extension")

    database.execute("SET GLOBAL TimeZone = 'UTC'")
    return database


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def secret(s3: S3) -> str:
    return f"""CREATE OR REPLACE SECRET lake (TYPE s3, KEY_ID '{s3["key_id"]}', SECRET '{s3["secret"]}',
        REGION '{s3["region"]}', ENDPOINT '{s3["address"]}', URL_STYLE 'path', USE_SSL false)"""


def condition(where: Filter) -> str:
    start = f"{where['column']} {where['operator']}"
    if not where["value"]:
        return start

    text = quoted(canonical.bare(where["value"]))
    if where["type"] == "binary":
        return f"{start} unhex({text})"
    return f"{start} CAST({text} AS {where['type']})"


def attach(database: duckdb.DuckDBPyConnection, catalog: Catalog) -> str:
    """Attaches a catalog, and returns the name of its table."""
    token = quoted(catalog["token"])
    login = f"CLIENT_ID 'reader', CLIENT_SECRET {token}" if catalog["exchange"] else f"TOKEN {token}"

    if catalog["ca_file"]:
        database.execute(f"SET ca_cert_file = {quoted(catalog['ca_file'])}")
    database.execute("DETACH DATABASE IF EXISTS lake")
    database.execute(f"""ATTACH 'lake' (TYPE iceberg, ENDPOINT {quoted(catalog["uri"])}, {login},
        ACCESS_DELEGATION_MODE 'none')""")
    return f'lake.millrace."{catalog["table"]}"'


def browse(database: duckdb.DuckDBPyConnection, catalog: Catalog) -> object:
    table = attach(database, catalog)
    listed = database.execute("SELECT schema, name FROM (SHOW ALL TABLES) WHERE database = 'lake'").fetchall()
    return {
        "tables": [".".join(row) for row in listed],
        "refusal": error_of(lambda: database.execute(f"DROP TABLE {table}")),
        "rows": len(database.sql(f"FROM {table}").to_arrow_table()),
    }


def source(database: duckdb.DuckDBPyConnection, request: Request) -> str:
    """Returns what follows FROM."""
    if "catalog" in request:
        table = attach(database, request["catalog"])
        return f"{table} AT (VERSION => {request['snapshot']})" if "snapshot" in request else table

    arguments = quoted(request["location"])
    if "snapshot" in request:
        arguments += f", snapshot_from_id = {request['snapshot']}"
    return f"iceberg_scan({arguments})"


def read(database: duckdb.DuckDBPyConnection, request: Request) -> object:
    if "s3" in request:
        database.execute(secret(request["s3"]))

    if "browse" in request:
        return browse(database, request["catalog"])

    columns = ", ".join(request.get("columns", ["*"]))
    query = f"SELECT {columns} FROM {source(database, request)}"
    if "filter" in request:
        query += " WHERE " + condition(request["filter"])

    return canonical.result(database.execute(request.get("sql", query)).to_arrow_table())


def read_anew(database: duckdb.DuckDBPyConnection, request: Request) -> object:
    """Reads on a connection of its own. An old one can ask the catalog that was attached before."""
    with database.cursor() as connection:
        return read(connection, request)


if __name__ == "__main__":
    shared = connect()
    serve(lambda request: read_anew(shared, request))
