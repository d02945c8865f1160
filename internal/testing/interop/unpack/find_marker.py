"""Finds a text in all files below a folder, also in batches, the journal and the archive's documents.

    find_marker.py TEXT FOLDER

For each find it prints the file's path within the folder, a tab, and "raw", "document" or a codec.
It shares no code with the broker, and trusts no manifest, index or file name: it tries every place
that looks like the start of a batch. It fails if a whole batch cannot be unpacked.
"""

import base64
import gzip
import re
import struct
import sys
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path

import cramjam

# The positions in a batch of Kafka's format 2.
LENGTH_AT = 8
LENGTH_END = 12
MAGIC_AT = 16
CHECKSUM_AT = 17
ATTRIBUTES_AT = 21
RECORDS_AT = 61

# The format's number, then a checksum, and then the attributes of a batch that has records.
MAGIC = re.compile(rb"\x02(?=.{4}\x00)", re.DOTALL)

JOURNAL_HEAD = 4096
SECTOR_BYTES = 512
SECTOR_HEAD = 20

# A document of the archive has a magic and its format's number, and then JSON, which may be in gzip.
DOCUMENT = re.compile(rb"MLRA\x00\x00\x00.", re.DOTALL)
GZIP_MAGIC = b"\x1f\x8b"
BASE64_STRING = re.compile(rb'"([A-Za-z0-9+/]+={0,2})"')

XERIAL_MAGIC = b"\x82SNAPPY\x00"
XERIAL_HEAD = 16


def unpack_snappy(packed: bytes) -> bytes:
    """Takes one block, or the sequence of blocks that Java writes."""
    if not packed.startswith(XERIAL_MAGIC):
        return bytes(cramjam.snappy.decompress_raw(packed))

    plain = b""
    rest = packed[XERIAL_HEAD:]
    while rest:
        end = 4 + int.from_bytes(rest[:4])
        plain += bytes(cramjam.snappy.decompress_raw(rest[4:end]))
        rest = rest[end:]
    return plain


CODECS: dict[int, tuple[str, Callable[[bytes], bytes]]] = {
    0: ("none", bytes),
    1: ("gzip", gzip.decompress),
    2: ("snappy", unpack_snappy),
    3: ("lz4", lambda packed: bytes(cramjam.lz4.decompress(packed))),
    4: ("zstd", lambda packed: bytes(cramjam.zstd.decompress(packed))),
}


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def batches(content: bytes) -> Iterator[bytes]:
    """Yields whatever has the shape of a batch."""
    for match in MAGIC.finditer(content, MAGIC_AT):
        start = match.start() - MAGIC_AT
        (length,) = struct.unpack_from(">I", content, start + LENGTH_AT)
        end = start + LENGTH_END + length
        if start + RECORDS_AT < end <= len(content):
            yield content[start:end]


def codecs_with(marker: bytes, content: bytes) -> Iterator[str]:
    """Yields the codec of each batch that has the marker."""
    for batch in batches(content):
        try:
            name, unpack = CODECS[batch[ATTRIBUTES_AT + 1] & 7]
            records = unpack(batch[RECORDS_AT:])
        except Exception:
            # Other bytes can have that shape by chance, but not its checksum.
            if crc32c(batch[ATTRIBUTES_AT:]) == int.from_bytes(batch[CHECKSUM_AT:ATTRIBUTES_AT]):
                raise
            continue

        if marker in records:
            yield name


def documents(content: bytes) -> Iterator[bytes]:
    """Yields the JSON of each document, and the bytes that its strings can stand for."""
    for match in DOCUMENT.finditer(content):
        text = content[match.end() :]
        if text.startswith(GZIP_MAGIC):
            text = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16).decompress(text)

        yield text
        for string in BASE64_STRING.findall(text):
            if len(string) % 4 == 0:
                yield base64.b64decode(string)


def without_sector_heads(content: bytes) -> bytes:
    """Joins the payloads of a journal. A commit may run over the end of the ring, so all come twice."""
    starts = range(JOURNAL_HEAD, len(content), SECTOR_BYTES)
    return 2 * b"".join(content[start + SECTOR_HEAD : start + SECTOR_BYTES] for start in starts)


def finds_in(marker: bytes, content: bytes) -> set[str]:
    # The zeros with which files are preallocated may include the last bytes of a batch.
    used = len(content.rstrip(b"\x00"))
    content = content[: used + SECTOR_BYTES]

    finds: set[str] = set()
    for form in (content, without_sector_heads(content)):
        if marker in form:
            finds.add("raw")
        finds.update(codecs_with(marker, form))

    if any(marker in text for text in documents(content)):
        finds.add("document")
    return finds


def main(marker: str, folder: Path) -> None:
    def fail(error: OSError) -> None:
        raise error

    for parent, _, names in folder.walk(on_error=fail):
        for name in sorted(names):
            path = parent / name
            try:
                content = path.read_bytes()
            except FileNotFoundError:
                # A running broker has renamed a temporary file.
                continue

            for find in sorted(finds_in(marker.encode(), content)):
                print(path.relative_to(folder), find, sep="\t")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
