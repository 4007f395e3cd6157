"""Runs stores on loopback for a benchmark whose first two arguments are PROGRAMS and DIRECTORY."""

import json
import os
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

PROGRAMS, DIRECTORY = Path(sys.argv[1]).resolve(), sys.argv[2]
SERVER, CLIENT = PROGRAMS / "kvs-server", PROGRAMS / "kvs-client"
PATIENCE_SECONDS = 300


def request(*words: str) -> bytes:
    return (f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode()


def wait_for(what, look):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        try:
            if found := look():
                return found
        except OSError:
            pass
        time.sleep(0.1)
    sys.exit(f"timed out: {what}")


def status(member: int) -> dict:
    with urllib.request.urlopen(f"http://127.0.0.1:{6301 + member}/status", timeout=5) as response:
        return json.load(response)


def leads(member: int) -> bool:
    found = status(member)
    group = found.get("replication")
    return found["state"] == "ready" and (not group or group["role"] == "leader" and not group["notReady"])


def wait_until_archived() -> None:
    now = time.time() * 1000
    wait_for("the archive", lambda: (status(0)["replication"].get("archive", {}).get("rangeMs") or [0, 0])[1] > now)


@contextmanager
def memory_limit(name: str, limit_bytes: int) -> Iterator[list[str]]:
    """Creates a cgroup, whose limit includes the page cache. Yields the words that start a command in it."""
    is_v2 = Path("/sys/fs/cgroup/cgroup.controllers").exists()
    group = Path("/sys/fs/cgroup", "" if is_v2 else "memory", f"kvs-{name}-{os.getpid()}")
    group.mkdir()
    try:
        (group / ("memory.max" if is_v2 else "memory.limit_in_bytes")).write_text(str(limit_bytes))
        yield ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs")]
    finally:
        wait_for("the end of the cgroup", lambda: group.rmdir() is None)


@contextmanager
def running(*command, stdin=None, stdout=subprocess.DEVNULL) -> Iterator[subprocess.Popen]:
    with subprocess.Popen(command, stdin=stdin, stdout=stdout, stderr=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def server_flags(number: int, members: int) -> list[str]:
    """The addresses of a server, and its place in a group of `members`. With 0 members, it is a single server."""
    flags = [f"--addr=127.0.0.1:{4301 + number}", f"--admin-addr=127.0.0.1:{6301 + number}"]
    if peers := [f"127.0.0.1:{5301 + member}" for member in range(members)]:
        flags += [f"--replication-members={','.join(peers)}", f"--replication-self={peers[number]}"]
    return flags


@contextmanager
def store(members: int, is_archived: bool) -> Iterator[tuple[str, Path]]:
    """Runs a new store. Yields the address of its leader, and its directory."""
    with ExitStack() as stack:
        here = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=DIRECTORY)))
        servers = range(max(members, 1))
        for member in servers:
            flags = server_flags(member, members)
            stack.enter_context(running(SERVER, f"--data-dir={here / str(member)}", *flags))
        leader = wait_for("a leader", lambda: [f"127.0.0.1:{4301 + member}" for member in servers if leads(member)])[0]
        if is_archived:
            stack.enter_context(running(CLIENT, "--addr", leader, "archive", here / "target"))
            wait_until_archived()
        yield leader, here
