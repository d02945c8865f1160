"""Runs a small Trino on the loopback address, and sends it statements."""

import ctypes
import json
import os
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from pathlib import Path
from typing import Any

NICENESS = 10
PR_SET_PDEATHSIG = 1

JAVA_OPTIONS = [
    "-Xmx1g",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-XX:ReservedCodeCacheSize=256m",
    # Trino would otherwise start a debugger on itself, to learn the sizes of objects.
    "-Djol.skipHotspotSAAttach=true",
    "-Djol.skipDynamicAttach=true",
    "-Duser.timezone=UTC",
]

SETTINGS = {
    "node.environment": "test",
    "node.bind-ip": "127.0.0.1",
    "node.internal-address": "127.0.0.1",
    "http-server.log.enabled": "false",
    "web-ui.enabled": "false",
    "catalog.management": "dynamic",
    "catalog.store": "memory",
    "task.concurrency": "1",
    # The heap has no room for the plans of many queries.
    "query.max-history": "5",
    "query.min-expire-age": "20s",
}

HEADERS = {"X-Trino-User": "test", "X-Trino-Client-Capabilities": "PARAMETRIC_DATETIME"}


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def prepare_child() -> None:
    """Lowers this process's priority, and has Linux end it also if the script is killed."""
    # Unlike the program nice, this does not add to a nice make, which would starve Trino on a busy machine.
    os.nice(max(0, NICENESS - os.nice(0)))

    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


class Server:
    def __init__(self, installed: Path, work: Path) -> None:
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"

        own = {"http-server.http.port": port, "discovery.uri": self.url, "plugin.dir": installed / "plugins"}
        config = work / "config.properties"
        config.write_text("".join(f"{key}={value}\n" for key, value in (SETTINGS | own).items()))

        [libraries] = installed.glob("trino-server-*/lib")
        command = ["java", *JAVA_OPTIONS, f"-Dconfig={config}"]
        command += [f"-Djava.io.tmpdir={work}", "-cp", f"{libraries}/*", "io.trino.server.TrinoServer"]

        self.log = work / "log"
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                command, cwd=work, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=prepare_child
            )

    def await_start(self) -> None:
        while "SERVER STARTED" not in self.log.read_text():
            if self.process.poll() is not None:
                raise RuntimeError("Trino has ended: " + self.log.read_text()[-2000:])
            time.sleep(0.2)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def run(self, statement: str) -> tuple[list[Any], list[Any]]:
        """Returns the columns and the rows of a statement, as JSON."""
        columns: list[Any] = []
        rows: list[Any] = []
        request = urllib.request.Request(self.url + "/v1/statement", statement.encode(), HEADERS)

        while True:
            with urllib.request.urlopen(request) as response:
                page = json.load(response)
            if "error" in page:
                raise RuntimeError(causes(page["error"]["failureInfo"]))

            columns = page.get("columns", columns)
            rows += page.get("data", [])
            if "nextUri" not in page:
                return columns, rows
            request = urllib.request.Request(page["nextUri"], headers=HEADERS)


def causes(failure: Any) -> str:
    message = str(failure.get("message", failure["type"]))
    return f"{message}; caused by: {causes(failure['cause'])}" if "cause" in failure else message
