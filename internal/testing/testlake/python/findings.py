"""Collects what is wrong with a table."""

from dataclasses import dataclass, field
from typing import Any

# An object of JSON, or a record of Avro.
Record = dict[str, Any]


@dataclass
class Findings:
    place: str = "table"
    faults: set[str] = field(default_factory=set)

    def at(self, part: object) -> Findings:
        """Returns the same findings, for a part of this place."""
        return Findings(f"{self.place}, {part}", self.faults)

    def require(self, holds: object, fault: str) -> None:
        if not holds:
            self.faults.add(f"{self.place}: {fault}")

    def equal(self, name: str, got: object, want: object) -> None:
        if got != want:
            self.faults.add(f"{self.place}: {name} is {got!r}, want {want!r}")

    def values(self, record: Record, want: Record) -> None:
        """Requires some values of a record."""
        for name, value in want.items():
            self.equal(name, record.get(name), value)

    def unique(self, name: str, values: list[Any]) -> None:
        self.require(len(set(values)) == len(values), f"{name} repeat")

    def shape(self, record: Record, types: dict[str, type]) -> None:
        """Requires that a record has just these fields. The name of an optional one ends with "?"."""
        for name in types:
            self.require(name in record or name.endswith("?"), f"{name} is missing")

        for name, value in record.items():
            self.equal(f"the type of {name}", type(value), types.get(name, types.get(name + "?")))
