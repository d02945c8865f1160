"""The specification's rules for a metadata file."""

import uuid
from itertools import pairwise

from check_schema import check_evolution, check_schema, walk
from findings import Findings, Record

METADATA: dict[str, type] = {
    "format-version": int,
    "table-uuid": str,
    "location": str,
    "last-sequence-number": int,
    "last-updated-ms": int,
    "last-column-id": int,
    "schemas": list,
    "current-schema-id": int,
    "partition-specs": list,
    "default-spec-id": int,
    "last-partition-id": int,
    "sort-orders": list,
    "default-sort-order-id": int,
    "properties?": dict,
    "current-snapshot-id?": int,
    "snapshots?": list,
    "snapshot-log?": list,
    "metadata-log?": list,
    "refs?": dict,
    "statistics?": list,
    "partition-statistics?": list,
}

SNAPSHOT: dict[str, type] = {
    "snapshot-id": int,
    "parent-snapshot-id?": int,
    "sequence-number": int,
    "timestamp-ms": int,
    "manifest-list": str,
    "summary": dict,
    "schema-id?": int,
}

NO_SNAPSHOT = -1


def schemas_by_id(metadata: Record) -> dict[int, Record]:
    return {schema["schema-id"]: schema for schema in metadata["schemas"]}


def snapshots_in_order(metadata: Record) -> list[Record]:
    return sorted(metadata.get("snapshots", []), key=lambda snapshot: snapshot["sequence-number"])


def check_metadata(found: Findings, metadata: Record, location: str) -> None:
    found.shape(metadata, METADATA)
    found.values(metadata, {"format-version": 2, "location": location})
    found.equal("table-uuid", metadata["table-uuid"], str(uuid.UUID(metadata["table-uuid"])))
    found.values(metadata, {"sort-orders": [{"order-id": 0, "fields": []}], "default-sort-order-id": 0})
    check_strings(found.at("properties"), metadata.get("properties", {}))

    check_schemas(found, metadata)
    check_partitioning(found, metadata)
    check_snapshots(found, metadata)
    check_current_snapshot(found, metadata)
    check_log(found, metadata, "snapshot-log", {"timestamp-ms": int, "snapshot-id": int})
    check_log(found, metadata, "metadata-log", {"timestamp-ms": int, "metadata-file": str})


def check_strings(found: Findings, record: Record) -> None:
    found.shape(record, dict.fromkeys(record, str))


def check_schemas(found: Findings, metadata: Record) -> None:
    schemas = metadata["schemas"]
    found.unique("schema ids", [schema["schema-id"] for schema in schemas])

    for schema in schemas:
        check_schema(found.at(f"schema {schema['schema-id']}"), schema, metadata["last-column-id"])
    for earlier, later in pairwise(schemas):
        check_evolution(found.at(f"schema {later['schema-id']}"), earlier, later)


def check_partitioning(found: Findings, metadata: Record) -> None:
    """Requires the only partitioning that these checks know: by the day of one timestamp."""
    [spec] = metadata["partition-specs"]
    found.shape(spec, {"spec-id": int, "fields": list})

    [day] = spec["fields"]
    found.shape(day, {"source-id": int, "field-id": int, "name": str, "transform": str})
    found.equal("transform", day["transform"], "day")
    found.values(metadata, {"default-spec-id": spec["spec-id"], "last-partition-id": day["field-id"]})

    fields = list(walk(schemas_by_id(metadata)[metadata["current-schema-id"]]))
    sources = [field.type for field in fields if field.id == day["source-id"]]
    found.equal("the type of source-id", sources, ["timestamptz"])
    found.require(all(field.path != (day["name"],) for field in fields), "a column has the partition's name")


def check_snapshots(found: Findings, metadata: Record) -> None:
    snapshots = snapshots_in_order(metadata)
    for name in ["snapshot-id", "sequence-number", "manifest-list"]:
        found.unique(f"the values of {name}", [snapshot[name] for snapshot in snapshots])

    for snapshot in snapshots:
        here = found.at(f"snapshot {snapshot['sequence-number']}")
        here.shape(snapshot, SNAPSHOT)
        here.require(0 < snapshot["snapshot-id"] < 2**63, "snapshot-id is no positive long")
        here.require(snapshot["sequence-number"] > 0, "sequence-number is not positive")
        here.require(snapshot["schema-id"] in schemas_by_id(metadata), "schema-id is unknown")
        here.require(snapshot["timestamp-ms"] <= metadata["last-updated-ms"], "is after last-updated-ms")
        check_strings(here, snapshot["summary"])

    for parent, child in pairwise(snapshots):
        found.values(child, {"parent-snapshot-id": parent["snapshot-id"]})

    logged = [(entry["snapshot-id"], entry["timestamp-ms"]) for entry in metadata.get("snapshot-log", [])]
    retained = [(snapshot["snapshot-id"], snapshot["timestamp-ms"]) for snapshot in snapshots]
    found.equal("snapshot-log", logged, retained)


def check_current_snapshot(found: Findings, metadata: Record) -> None:
    snapshots = snapshots_in_order(metadata)
    if not snapshots:
        found.equal("current-snapshot-id", metadata.get("current-snapshot-id", NO_SNAPSHOT), NO_SNAPSHOT)
        found.equal("refs", metadata.get("refs", {}), {})
        return

    newest = snapshots[-1]
    want = {
        "current-snapshot-id": newest["snapshot-id"],
        "last-sequence-number": newest["sequence-number"],
        "refs": {"main": {"snapshot-id": newest["snapshot-id"], "type": "branch"}},
    }
    found.values(metadata, want)


def check_log(found: Findings, metadata: Record, name: str, shape: dict[str, type]) -> None:
    entries = metadata.get(name, [])
    for entry in entries:
        found.at(name).shape(entry, shape)

    times = [entry["timestamp-ms"] for entry in entries] + [metadata["last-updated-ms"]]
    found.require(times == sorted(times), f"{name} is not in the order of time")
