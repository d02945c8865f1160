"""Reads tables with Spark. The argument is the folder with the jars of pom.xml."""

import sys

from pyspark.sql import SparkSession

import canonical
from protocol import S3, Filter, Request, serve

# Spark's names for Iceberg's, where they differ.
TYPE_NAMES = {"timestamp": "timestamp_ntz", "timestamptz": "timestamp_ltz"}

SETTINGS = {
    "spark.master": "local[2]",
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
    "spark.driver.extraJavaOptions": "-XX:+UseSerialGC -XX:TieredStopAtLevel=1",
    "spark.sql.session.timeZone": "UTC",
    "spark.sql.catalog.default_iceberg": "org.apache.iceberg.spark.SparkCatalog",
    "spark.sql.catalog.default_iceberg.type": "hadoop",
    "spark.sql.catalog.default_iceberg.warehouse": "unused",
}


def s3_settings(s3: S3) -> dict[str, str]:
    settings = {
        "s3.impl": "org.apache.hadoop.fs.s3a.S3AFileSystem",
        "s3a.endpoint": "http://" + s3["address"],
        "s3a.endpoint.region": s3["region"],
        "s3a.path.style.access": "true",
        "s3a.access.key": s3["key_id"],
        "s3a.secret.key": s3["secret"],
        # The default providers would also ask the machine's metadata service.
        "s3a.aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
    }
    return {"spark.hadoop.fs." + name: value for name, value in settings.items()}


def session_for(s3: S3 | None) -> SparkSession:
    """Returns the running session, or a new one if that does not know the S3 server."""
    needed = s3_settings(s3) if s3 else {}

    running = SparkSession.getActiveSession()
    if running and all(running.conf.get(name, None) == value for name, value in needed.items()):
        return running
    if running:
        # Hadoop keeps a client for each bucket's name, which would still call an earlier server.
        running._jvm.org.apache.hadoop.fs.FileSystem.closeAll()
        running.stop()

    jars = {"spark.driver.extraClassPath": sys.argv[1] + "/*"}
    return SparkSession.builder.config(map=SETTINGS | jars | needed).getOrCreate()


def condition(where: Filter) -> str:
    start = f"{where['column']} {where['operator']}"
    if not where["value"]:
        return start

    text = canonical.bare(where["value"]).replace("\\", "\\\\").replace("'", "\\'")
    if where["type"] == "binary":
        return f"{start} X'{text}'"
    return f"{start} CAST('{text}' AS {TYPE_NAMES.get(where['type'], where['type'])})"


def read(request: Request) -> object:
    reader = session_for(request.get("s3")).read.format("iceberg")
    if "snapshot" in request:
        reader = reader.option("versionAsOf", request["snapshot"])

    frame = reader.load(request["location"])
    if "filter" in request:
        frame = frame.where(condition(request["filter"]))
    if "columns" in request:
        frame = frame.select(request["columns"])

    return canonical.result(frame.toArrow())


if __name__ == "__main__":
    serve(read)
