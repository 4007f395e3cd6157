"""Measures the cost of an archive, and the speed of a replay and of a history. scripts/bench-archive runs it.

archive.py PROGRAMS DIRECTORY ROUNDS|history
"""

import gzip
import json
import os
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from stores import CLIENT, DIRECTORY, SERVER, store, wait_until_archived

ROUNDS = sys.argv[3]
# Two uploads fall into each measurement.
SECONDS = 10
# Each store: its number of members, where 0 is a server without Raft, and whether it has an archive.
STORES = [(3, False), (3, True), (0, False), (1, True)]
# One upload at 1,000 writes a second.
OBJECT_ENTRIES = 5000


def write(address: str, seconds: int, *flags: str) -> dict:
    load = ["bench", "--json", "--warmup=0", "--reads=0", "--value-bytes=150", f"--duration={seconds}", *flags]
    return json.loads(subprocess.check_output([CLIENT, "--addr", address, *load]))


def measure_cost() -> None:
    rates = {kind: [] for kind in STORES}
    for _ in range(int(ROUNDS)):
        for kind in STORES:
            with store(*kind) as (address, _):
                rates[kind].append(write(address, SECONDS, "--connections=64")["requests_per_second"])
    print(f"{'writes/s, 64 clients':22}{'no archive':>12}{'archive':>12}{'ratio':>8}")
    for name, plain, archived in [("three members", *STORES[:2]), ("one server", *STORES[2:])]:
        ratio = statistics.median(one / other for one, other in zip(rates[archived], rates[plain], strict=True))
        print(f"{name:22}{statistics.median(rates[plain]):12.0f}{statistics.median(rates[archived]):12.0f}{ratio:8.2f}")


def measured(*command) -> tuple[list[dict], float, float]:
    """Runs a command of the server. Returns its lines, its seconds, and its highest memory in MiB."""
    began = time.monotonic()
    with subprocess.Popen([SERVER, *command], stdout=subprocess.PIPE) as process:
        lines, (_, _, usage) = [json.loads(line) for line in process.stdout], os.wait4(process.pid, 0)
    return lines, time.monotonic() - began, usage.ru_maxrss / 1024


def measure_replay() -> None:
    """One client writes, so each write is an entry of its own. That is the slowest log to replay."""
    with store(1, True) as (address, here):
        ends = []
        for seconds in (6, 54):
            write(address, seconds, "--connections=1", "--keys=1000")
            ends.append(time.strftime("%FT%TZ", time.gmtime(time.time() + 1)))
            time.sleep(1)
        wait_until_archived()
        print(f"{'replay of entries':22}{'seconds':>12}{'entries/s':>12}{'MiB':>8}")
        for number, end in enumerate(ends):
            flags = ["--json", f"--from={here / 'target'}", f"--until={end}", f"--data-dir={here / f'copy-{number}'}"]
            [result], took, mebibytes = measured("restore", *flags)
            entries = result["entries"]
            print(f"{entries:<22}{took:12.2f}{entries / took:12.0f}{mebibytes:8.0f}")


def real_entries() -> list[bytes]:
    """What follows the time in the entries of a real store. Half of them push to one queue, and half set a session."""
    with store(1, True) as (address, here), socket.create_connection(tuple(address.split(":"))) as client:
        for number in range(OBJECT_ENTRIES):
            command = "LPUSH queue:mail" if number % 2 else f"SET session:{number}"
            client.sendall(f"{command} {os.urandom(75).hex()}\r\n".encode())
            client.recv(100)
        wait_until_archived()
        lines = (line for path in sorted(here.rglob("*.gz")) for line in gzip.open(path))
        writes = (line for line in lines if re.search(b'"session:|"queue:mail"', line) and b'"retired"' not in line)
        return [line.split(b",", 2)[2] for line in writes]


def measure_history() -> None:
    """The log repeats real entries, one each millisecond, because one client needs minutes for a million writes."""
    entries, start = real_entries(), (int(time.time()) - 1800) * 1000
    print(f"{'history in entries':22}{'seconds':>12}{'changes':>12}{'MiB':>8}")
    with tempfile.TemporaryDirectory(dir=DIRECTORY) as target:
        for last in range(OBJECT_ENTRIES, 1_000_001, OBJECT_ENTRIES):
            first, hour = last - OBJECT_ENTRIES + 1, time.strftime("%FT%H", time.gmtime((start + last) // 1000))
            path = Path(target, f"archive/shard-0-1/log/{hour}/{first:012}-{last:012}-{start + last}.gz")
            path.parent.mkdir(parents=True, exist_ok=True)
            with gzip.open(path, "wb", compresslevel=1) as file:
                file.write(b'{"archive":1,"shard":0,"group":1,"first":%d}\n' % first)
                file.writelines(b'{"term":1,"write":{"at":%d,%s' % entry for entry in enumerate(entries, start + first))
            if last not in (100_000, 1_000_000):
                continue
            for key, expected in [("session:0", last // OBJECT_ENTRIES), ("queue:mail", last // 2)]:
                lines, took, mebibytes = measured("history", "--json", f"--from={target}", key)
                changes = sum(line.get("lines", "size" in line) for line in lines)
                if changes != expected:
                    sys.exit(f"the history of {key} has {changes} changes instead of {expected}")
                print(f"{last:<10}{key:12}{took:12.2f}{changes:12}{mebibytes:8.0f}", flush=True)


if ROUNDS != "history":
    measure_cost()
    measure_replay()
measure_history()
