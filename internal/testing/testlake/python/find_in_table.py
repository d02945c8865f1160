"""Finds a text in every file below a table's location, whether a snapshot uses that file or not.

It shares no code with the connector, and trusts no manifest or file name. It searches each file's
bytes, and all values of a file that begins as Parquet or Avro does.
"""

import io
from pathlib import Path

import fastavro
from pyarrow import parquet

from protocol import Request, serve


def unpack(data: bytes) -> tuple[str, object]:
    """Returns the kind of a file, and all that it holds."""
    if data.startswith(b"PAR1"):
        return "parquet", parquet.ParquetFile(io.BytesIO(data)).read().to_pylist()
    if data.startswith(b"Obj\x01"):
        return "avro", list(fastavro.reader(io.BytesIO(data)))
    return "other", None


def find(request: Request) -> object:
    """Returns the kind and the path of each file that has the text."""
    text = request["find"]
    root = Path(request["location"])
    finds = []

    for path in sorted(root.rglob("*")):
        if not path.is_file():
            continue

        data = path.read_bytes()
        kind, values = unpack(data)
        if text.encode() in data or text in repr(values):
            finds.append(f"{kind} {path.relative_to(root)}")
    return finds


if __name__ == "__main__":
    serve(find)
