"""Reads tables with Trino. The argument is the folder of trino.xml."""

import sys
import tempfile
from pathlib import Path

import canonical
import trino_values
from protocol import Catalog, Filter, Request, error_of, serve
from trino_server import Server

# Trino's names for Iceberg's, where they differ.
TYPE_NAMES = {name: trino for trino, name in trino_values.TYPE_NAMES.items()} | {
    "timestamp": "timestamp(6)",
    "timestamptz": "timestamp(6) with time zone",
}


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def file_settings(request: Request) -> dict[str, str]:
    if "s3" not in request:
        return {"fs.native-local.enabled": "true", "local.location": "/"}

    # Without its own keys and region, Trino would ask the machine's metadata service.
    s3 = request["s3"]
    return {
        "fs.native-s3.enabled": "true",
        "s3.endpoint": "http://" + s3["address"],
        "s3.region": s3["region"],
        "s3.path-style-access": "true",
        "s3.aws-access-key": s3["key_id"],
        "s3.aws-secret-key": s3["secret"],
    }


def rest_settings(catalog: Catalog) -> dict[str, str]:
    settings = {"iceberg.catalog.type": "rest", "iceberg.rest-catalog.uri": catalog["uri"]}
    if not catalog["token"]:
        return settings

    settings["iceberg.rest-catalog.security"] = "OAUTH2"
    if catalog["exchange"]:
        return settings | {"iceberg.rest-catalog.oauth2.credential": "reader:" + catalog["token"]}
    return settings | {"iceberg.rest-catalog.oauth2.token": catalog["token"]}


def condition(where: Filter) -> str:
    start = f"{where['column']} {where['operator']}"
    if not where["value"]:
        return start

    text = canonical.bare(where["value"])
    if where["type"] == "binary":
        return f"{start} X'{text}'"
    if where["type"].startswith("timestamp"):
        text = text.replace("T", " ")
    return f"{start} CAST({quoted(text)} AS {TYPE_NAMES.get(where['type'], where['type'])})"


class Reader:
    def __init__(self, server: Server) -> None:
        self.server = server
        # catalogs has the name for each set of settings, since a new catalog takes a second.
        self.catalogs: dict[str, str] = {}

    def catalog_with(self, settings: dict[str, str]) -> str:
        connector = settings.pop("connector.name")
        listed = ", ".join(f'"{key}" = {quoted(value)}' for key, value in settings.items())

        if listed not in self.catalogs:
            name = f"lake{len(self.catalogs)}"
            self.server.run(f"CREATE CATALOG {name} USING {connector} WITH ({listed})")
            self.catalogs[listed] = name
        return self.catalogs[listed]

    def attach(self, request: Request) -> str:
        """Returns Trino's name for the request's catalog."""
        catalog = request["catalog"]
        if catalog["trino_file"]:
            lines = catalog["trino_file"].splitlines()
            return self.catalog_with(dict(line.split("=", 1) for line in lines))

        settings = {"connector.name": "iceberg"} | rest_settings(catalog) | file_settings(request)
        return self.catalog_with(settings)

    def table(self, request: Request) -> str:
        return f'{self.attach(request)}.millrace."{request["catalog"]["table"]}"'

    def browse(self, request: Request) -> object:
        _, listed = self.server.run(f"SHOW TABLES IN {self.attach(request)}.millrace")
        table = self.table(request)
        return {
            "tables": ["millrace." + name for [name] in listed],
            "refusal": error_of(lambda: self.server.run(f"DROP TABLE {table}")),
            "rows": len(self.server.run(f"TABLE {table}")[1]),
        }

    def statement(self, request: Request) -> str:
        if "sql" in request:
            return request["sql"].replace("lake.millrace.", self.attach(request) + ".millrace.")

        query = f"SELECT {', '.join(request.get('columns', ['*']))} FROM {self.table(request)}"
        if "snapshot" in request:
            query += f" FOR VERSION AS OF {request['snapshot']}"
        if "filter" in request:
            query += " WHERE " + condition(request["filter"])
        return query

    def read(self, request: Request) -> object:
        self.server.await_start()
        if "browse" in request:
            return self.browse(request)
        return trino_values.result(*self.server.run(self.statement(request)))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        trino = Server(Path(sys.argv[1]), Path(folder))
        try:
            serve(Reader(trino).read)
        finally:
            trino.stop()
