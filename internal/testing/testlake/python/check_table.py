"""Holds a table against version 2 of Iceberg's specification, without any Iceberg library.

A table that is too broken to be followed gives an exception instead of a list of faults.
"""

import json
import re
import struct

from pyarrow import fs

from check_avro import MANIFEST_FILE, manifest_entry, read_avro
from check_metadata import check_metadata, schemas_by_id, snapshots_in_order
from check_parquet import check_data_file
from check_schema import check_evolution
from findings import Findings, Record
from protocol import S3, Request, serve

EXISTING, ADDED, DELETED = range(3)
MIN_KEPT_VERSIONS = 20
VERSION_FILE = re.compile(r"metadata/v(\d+)\.metadata\.json")


def file_system(s3: S3 | None) -> fs.FileSystem:
    if s3 is None:
        return fs.LocalFileSystem()
    return fs.S3FileSystem(
        endpoint_override="http://" + s3["address"],
        region=s3["region"],
        access_key=s3["key_id"],
        secret_key=s3["secret"],
    )


class Files:
    """The files below a table's location."""

    def __init__(self, request: Request) -> None:
        self.location = request["location"]
        self.system = file_system(request.get("s3"))
        self.root = self.location.removeprefix("s3://") + "/"
        if self.location.startswith("/"):
            # The specification asks for a scheme in each path.
            self.location = "file://" + self.location

        listed = self.system.get_file_info(fs.FileSelector(self.root, recursive=True))
        self.unread: set[str] = {file.path.removeprefix(self.root) for file in listed if file.is_file}

    def name(self, path: str) -> str:
        """Returns the part of a full path that follows the location."""
        if not path.startswith(self.location + "/"):
            raise ValueError(f"{path} is not below {self.location}")
        return path.removeprefix(self.location + "/")

    def read(self, name: str) -> bytes:
        self.unread.discard(name)
        with self.system.open_input_file(self.root + name) as file:
            return bytes(file.read())


class Inspection:
    """A walk from a metadata file through its snapshots and manifests to the data files."""

    def __init__(self, found: Findings, files: Files, metadata: Record) -> None:
        self.found = found
        self.files = files
        self.schemas = schemas_by_id(metadata)
        self.spec = metadata["partition-specs"][0]
        self.day = self.spec["fields"][0]

        # What has been checked, so that no file is read twice.
        self.entries_by_manifest: dict[str, list[Record]] = {}
        self.first_entries: dict[str, Record] = {}
        self.live_by_snapshot: dict[int | None, set[str]] = {None: set()}

    def check_snapshot(self, snapshot: Record) -> Record:
        """Checks a snapshot, after its parent, and returns a testlake.Snapshot."""
        found = self.found.at(f"snapshot {snapshot['sequence-number']}")
        manifests = self.read_manifest_list(found, snapshot)

        entries = []
        for manifest in manifests:
            key = repr(manifest)
            if key not in self.entries_by_manifest:
                self.entries_by_manifest[key] = self.read_manifest(manifest)
            entries += self.entries_by_manifest[key]

        for entry in entries:
            self.check_entry(entry, self.schemas[snapshot["schema-id"]])

        live = [entry["data_file"] for entry in entries if entry["status"] != DELETED]
        own = [entry for entry in entries if entry["snapshot_id"] == snapshot["snapshot-id"]]
        added = files_with(ADDED, own)
        deleted = files_with(DELETED, own)
        found.unique("live files", [file["file_path"] for file in live])
        check_summary(found, snapshot["summary"], live, added, deleted)

        self.live_by_snapshot[snapshot["snapshot-id"]] = paths(live)
        before = self.live_by_snapshot.get(snapshot.get("parent-snapshot-id"))
        if before is not None:
            # The parent has not expired.
            found.equal("what is marked as added", paths(added), paths(live) - before)
            found.equal("what is marked as deleted", paths(deleted), before - paths(live))

        return {
            "id": snapshot["snapshot-id"],
            "summary": snapshot["summary"],
            "manifests": len(manifests),
            "files": len(live),
        }

    def read_manifest_list(self, found: Findings, snapshot: Record) -> list[Record]:
        data = self.files.read(self.files.name(snapshot["manifest-list"]))
        header, manifests = read_avro(self.found.at("a manifest list"), data, MANIFEST_FILE)

        for name in header.keys() & {"snapshot-id", "parent-snapshot-id", "sequence-number"}:
            found.equal(f"the list's {name}", header[name], json.dumps(snapshot.get(name)))

        for manifest in manifests:
            if manifest["added_snapshot_id"] == snapshot["snapshot-id"]:
                found.values(manifest, {"sequence_number": snapshot["sequence-number"]})
            else:
                is_older = manifest["sequence_number"] < snapshot["sequence-number"]
                found.require(is_older, "an earlier snapshot's manifest has no lower sequence_number")
        return manifests

    def read_manifest(self, manifest: Record) -> list[Record]:
        """Checks a manifest against its record in a list. Returns its entries, with what they inherit."""
        name = self.files.name(manifest["manifest_path"])
        found = self.found.at(name)
        data = self.files.read(name)
        header, entries = read_avro(self.found.at("a manifest"), data, manifest_entry(self.day))

        spec_id = self.spec["spec-id"]
        found.values(manifest, {"manifest_length": len(data), "partition_spec_id": spec_id, "content": 0})
        found.values(header, {"format-version": "2", "content": "data", "partition-spec-id": str(spec_id)})
        found.equal("partition-spec", json.loads(header["partition-spec"]), self.spec["fields"])
        self.check_manifest_schema(found, json.loads(header["schema"]), int(header["schema-id"]))

        for entry in entries:
            inherit(found, entry, manifest)
        check_manifest_counts(found, manifest, entries)
        check_days(found, manifest, [entry["data_file"]["partition"][self.day["name"]] for entry in entries])
        return entries

    def check_manifest_schema(self, found: Findings, schema: Record, schema_id: int) -> None:
        oldest = min(self.schemas)
        if schema_id >= oldest:
            found.equal("schema", schema, self.schemas.get(schema_id))
            return

        # The schema has left the metadata with the last snapshot that used it.
        found.values(schema, {"schema-id": schema_id})
        check_evolution(found, schema, self.schemas[oldest])

    def check_entry(self, entry: Record, schema: Record) -> None:
        """Checks the first entry of a live file against the file, and later entries against the first."""
        name = self.files.name(entry["data_file"]["file_path"])
        found = self.found.at(name)
        first = self.first_entries.get(name)

        if first:
            for field in ["sequence_number", "file_sequence_number"]:
                found.equal(f"{field} in a later manifest", entry[field], first[field])

            file = first["data_file"]
            if entry["status"] == DELETED and not entry["data_file"]["lower_bounds"]:
                # Bounds are optional, and those of a file with erased rows are left out.
                file = file | {name: entry["data_file"][name] for name in ["lower_bounds", "upper_bounds"]}
            found.equal("data_file in a later manifest", entry["data_file"], file)

            if entry["status"] != DELETED:
                found.equal("snapshot_id in a later manifest", entry["snapshot_id"], first["snapshot_id"])
        elif entry["status"] != DELETED:
            self.first_entries[name] = entry
            check_data_file(found, self.files.read(name), entry["data_file"], schema, self.day)


def files_with(status: int, entries: list[Record]) -> list[Record]:
    return [entry["data_file"] for entry in entries if entry["status"] == status]


def paths(files: list[Record]) -> set[str]:
    return {file["file_path"] for file in files}


def rows(files: list[Record]) -> int:
    return sum(file["record_count"] for file in files)


def size(files: list[Record]) -> int:
    return sum(file["file_size_in_bytes"] for file in files)


def inherit(found: Findings, entry: Record, manifest: Record) -> None:
    """Fills in and checks the snapshot and the sequence numbers of an entry."""
    found.require(entry["status"] in (EXISTING, ADDED, DELETED), "status is unknown")
    if entry["snapshot_id"] is None:
        entry["snapshot_id"] = manifest["added_snapshot_id"]
    if entry["status"] != EXISTING:
        found.values(entry, {"snapshot_id": manifest["added_snapshot_id"]})

    for name in ["sequence_number", "file_sequence_number"]:
        if entry[name] is None:
            found.require(entry["status"] == ADDED, f"only an added file may inherit its {name}")
            entry[name] = manifest["sequence_number"]
        found.require(0 < entry[name] <= manifest["sequence_number"], f"{name} is out of range")

    if entry["status"] == ADDED:
        found.values(entry, {"file_sequence_number": manifest["sequence_number"]})


def check_manifest_counts(found: Findings, manifest: Record, entries: list[Record]) -> None:
    for status, word in [(ADDED, "added"), (EXISTING, "existing"), (DELETED, "deleted")]:
        files = files_with(status, entries)
        found.values(manifest, {f"{word}_files_count": len(files), f"{word}_rows_count": rows(files)})

    live = [entry["sequence_number"] for entry in entries if entry["status"] != DELETED]
    found.values(manifest, {"min_sequence_number": min(live, default=manifest["sequence_number"])})


def check_days(found: Findings, manifest: Record, days: list[int]) -> None:
    [summary] = manifest["partitions"]
    found.require(not summary["contains_null"], "contains_null is set")
    found.require(not summary.get("contains_nan"), "contains_nan is set")
    found.equal("lower_bound", summary["lower_bound"], struct.pack("<i", min(days)))
    found.equal("upper_bound", summary["upper_bound"], struct.pack("<i", max(days)))


def check_summary(
    found: Findings, summary: Record, live: list[Record], added: list[Record], deleted: list[Record]
) -> None:
    if summary["operation"] == "append":
        found.require(not deleted, "an append deletes files")
    elif summary["operation"] == "delete":
        found.require(bool(deleted) and not added, "a delete adds files, or deletes none")
    elif summary["operation"] == "overwrite":
        found.require(0 < rows(added) < rows(deleted), "an overwrite keeps all rows, or none")
    else:
        found.equal("operation", summary["operation"], "replace")
        found.equal("the number of rows that replace others", rows(added), rows(deleted))

    actual = {
        "added-data-files": len(added),
        "added-records": rows(added),
        "added-files-size": size(added),
        "deleted-data-files": len(deleted),
        "deleted-records": rows(deleted),
        "removed-files-size": size(deleted),
        "total-data-files": len(live),
        "total-records": rows(live),
        "total-files-size": size(live),
        "total-delete-files": 0,
        "total-position-deletes": 0,
        "total-equality-deletes": 0,
        "changed-partition-count": len({repr(file["partition"]) for file in added + deleted}),
    }
    for name in actual.keys() & summary.keys():
        found.equal(name, summary[name], str(actual[name]))


def is_kept_version(name: str, newest: int, snapshots: int) -> bool:
    match = VERSION_FILE.fullmatch(name)
    return match is not None and newest - max(MIN_KEPT_VERSIONS, snapshots) < int(match[1]) <= newest


def inspect(request: Request) -> object:
    """Returns a testlake.Report."""
    found = Findings()
    files = Files(request)

    hint = files.read("metadata/version-hint.text").decode()
    found.require(hint.isdigit(), "the hint has more than digits")
    version = int(hint)

    metadata = json.loads(files.read(f"metadata/v{version}.metadata.json"))
    check_metadata(found, metadata, files.location)

    inspection = Inspection(found, files, metadata)
    snapshots = [inspection.check_snapshot(snapshot) for snapshot in snapshots_in_order(metadata)]

    orphans = [name for name in files.unread if not is_kept_version(name, version, len(snapshots))]
    return {"faults": sorted(found.faults), "orphans": sorted(orphans), "snapshots": snapshots}


if __name__ == "__main__":
    serve(inspect)
