"""Measures the memory for a million keys, on three members and on one server.

    member_memory.py PROGRAMS DIRECTORY    scripts/bench-replication runs it
"""

import json
import socket
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from contextlib import closing, contextmanager

from stores import DIRECTORY, SERVER, server_flags

MEMBERS = (1, 2, 3)
KEYS = 1_000_000
PIPELINE = 500
TIMEOUT_S = 30


def start(number: int, is_member: bool = True) -> subprocess.Popen:
    flags = server_flags(number - 1, len(MEMBERS) if is_member else 0)
    return subprocess.Popen([SERVER, f"--data-dir={DIRECTORY}/{number}", *flags], stderr=subprocess.DEVNULL)


@contextmanager
def running(servers: dict[int, subprocess.Popen]) -> Iterator[dict[int, subprocess.Popen]]:
    try:
        yield servers
    finally:
        for server in servers.values():
            server.kill()
            server.wait()


def admin(number: int, path: str) -> bytes:
    """Waits until the admin port of a server responds with success."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:630{number}{path}") as response:
                return response.read()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.02)


def leader() -> int:
    for member in MEMBERS:
        admin(member, "/readyz")
    return next(member for member in MEMBERS if json.loads(admin(member, "/status"))["replication"]["role"] == "leader")


def connect(number: int):
    return closing(socket.create_connection(("127.0.0.1", 4300 + number), TIMEOUT_S).makefile("rwb"))


def set_keys(stream, keys: range) -> bool:
    """Returns whether all writes were acknowledged."""
    stream.write(b"".join(b'{"set":{"key":"%024d","value":"%s"}}\n' % (key, b"v" * 150) for key in keys))
    stream.flush()
    return all([stream.readline().startswith(b'{"ok"') for _ in keys])


def memory_mib(servers: dict[int, subprocess.Popen], number: int) -> list[int]:
    """Writes the keys, and returns the memory of each process without the page cache."""
    with connect(number) as stream:
        for first in range(0, KEYS, PIPELINE):
            assert set_keys(stream, range(first, first + PIPELINE))
    time.sleep(2)
    lines = (line for server in servers.values() for line in open(f"/proc/{server.pid}/status"))
    return [int(line.split()[1]) // 1024 for line in lines if line.startswith("RssAnon")]


with running({member: start(member) for member in MEMBERS}) as group:
    print(f"MiB with {KEYS} keys, each member: {memory_mib(group, leader())}")
with running({4: start(4, is_member=False)}) as alone:
    admin(4, "/readyz")
    print(f"MiB with {KEYS} keys, a server alone: {memory_mib(alone, 4)}")
