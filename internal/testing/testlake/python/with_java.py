"""Browses a catalog with Iceberg's Java client. The argument is the folder with the jars of pom.xml."""

import importlib.resources
import sys
from typing import Any

from py4j.java_gateway import GatewayParameters, JavaGateway, launch_gateway

from protocol import Request, error_of, serve
from with_spark import java_properties, s3_settings, trust


def start_java() -> Any:
    """Returns a virtual machine that runs no Spark, but has Hadoop from among Spark's jars."""
    jars = importlib.resources.files("pyspark") / "jars"
    bridge = next(jar for jar in jars.iterdir() if jar.name.startswith("py4j"))
    port, key = launch_gateway(
        jarpath=str(bridge),
        classpath=f"{sys.argv[1]}/*:{jars}/*",
        javaopts=["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"],
        java_path=None,  # JAVA_HOME decides
        die_on_exit=True,
        enable_auth=True,
    )
    return JavaGateway(gateway_parameters=GatewayParameters(port=port, auth_token=key, auto_convert=True)).jvm


def open_catalog(jvm: Any, request: Request) -> Any:
    hadoop = jvm.org.apache.hadoop.conf.Configuration()
    if "s3" in request:
        for name, value in s3_settings(request["s3"]).items():
            hadoop.set(name.removeprefix("spark.hadoop."), value)

    trust(jvm, request["catalog"]["ca_file"])
    catalog = jvm.org.apache.iceberg.rest.RESTCatalog()
    catalog.setConf(hadoop)
    catalog.initialize("lake", java_properties(request))
    return catalog


def browse(jvm: Any, request: Request) -> object:
    iceberg = jvm.org.apache.iceberg
    catalog = open_catalog(jvm, request)
    name = iceberg.catalog.TableIdentifier.parse("millrace." + request["catalog"]["table"])
    assert catalog.tableExists(name)
    assert not catalog.tableExists(iceberg.catalog.TableIdentifier.parse("millrace.missing"))
    assert not catalog.viewExists(name)

    tables = [str(table) for space in catalog.listNamespaces() for table in catalog.listTables(space)]
    refusal = error_of(lambda: catalog.dropTable(name))
    records = iceberg.data.IcebergGenerics.read(catalog.loadTable(name)).build()
    rows = len(list(records.iterator()))

    catalog.close()
    return {"tables": tables, "refusal": refusal, "rows": rows}


if __name__ == "__main__":
    machine = start_java()
    serve(lambda request: browse(machine, request))
