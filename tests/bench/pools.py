"""Compares the thread pools, alone and beside a slow request. scripts/bench-pools runs it.

pools.py PROGRAMS DIRECTORY VALKEY
"""

import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import redis
from stores import DIRECTORY, running

SERVERS = ["inline", "sharedQueue", "rayon", "naive", "Valkey"]
ROUNDS = 3
PORT = 4301
REQUESTS = 100_000
# The script runs for about 200 ms, and its client then pauses for as long.
SCRIPT = "local sum = 0 for step = 1, 10000000 do sum = sum + step end return 1"
# Beside the script, each of these clients sends a GET at a fixed rate.
READERS = 4
READS = 500
READ_INTERVAL_SECONDS = 0.01


@contextmanager
def serving(name: str) -> Iterator[None]:
    with tempfile.TemporaryDirectory(dir=DIRECTORY) as here:
        if name == "Valkey":
            flags = f"--bind 127.0.0.1 --port {PORT} --appendonly yes --appendfsync always"
            command = [sys.argv[3], *flags.split(), "--save", "", "--dir", here]
        else:
            flags = f"--addr 127.0.0.1:{PORT} --pool {name} --threads 2"
            command = [f"{sys.argv[1]}/kvs-server", *flags.split(), "--data-dir", here]
        with running(*command):
            for _ in range(100):
                with suppress(redis.ConnectionError):
                    connect()
                    break
                time.sleep(0.1)
            yield


def connect() -> redis.Redis:
    client = redis.Redis("127.0.0.1", PORT)
    client.ping()
    return client


def rate(command: str) -> float:
    """The requests per second of 50 clients."""
    line = f"redis-benchmark -h 127.0.0.1 -p {PORT} -c 50 -d 150 -r 10000 -n {REQUESTS} -t {command} --csv"
    output = subprocess.run(line.split(), check=True, capture_output=True, text=True).stdout
    return float(output.splitlines()[-1].split(",")[1].strip('"'))


def read(times: list[float]) -> None:
    """Measures from the time at which each read was due, so that a stall counts for all reads that it delays."""
    client, began = connect(), time.monotonic()
    for number in range(READS):
        due = began + number * READ_INTERVAL_SECONDS
        time.sleep(max(0, due - time.monotonic()))
        client.get("other")
        times.append(time.monotonic() - due)


def beside_script() -> tuple[float, float]:
    """The median time of the script, and the p99 of the reads, in milliseconds."""
    of_reads: list[float] = []
    readers = [threading.Thread(target=read, args=(of_reads,)) for _ in range(READERS)]
    client, of_script = connect(), []
    for reader in readers:
        reader.start()
    while any(reader.is_alive() for reader in readers):
        began = time.monotonic()
        client.eval(SCRIPT, 0)
        of_script.append(time.monotonic() - began)
        time.sleep(of_script[-1])
    return 1000 * statistics.median(of_script), 1000 * statistics.quantiles(of_reads, n=100)[-1]


def main() -> None:
    rounds: dict[str, list[tuple[float, ...]]] = {name: [] for name in SERVERS}
    for name in SERVERS * ROUNDS:
        with serving(name):
            rounds[name].append((rate("set"), rate("get"), *beside_script()))
    medians = {name: [statistics.median(column) for column in zip(*rows, strict=True)] for name, rows in rounds.items()}
    print("| pool | `SET`/s | of Valkey | `GET`/s | of Valkey | a slow script | p99 of `GET` beside it |")
    print("|---|--:|--:|--:|--:|--:|--:|")
    for name, (sets, gets, script_ms, read_ms) in medians.items():
        peer_sets, peer_gets, *_ = medians["Valkey"]
        rates = f"{sets:,.0f} | {sets / peer_sets:.2f} | {gets:,.0f} | {gets / peer_gets:.2f}"
        print(f"| {name} | {rates} | {script_ms:.0f} ms | {read_ms:.1f} ms |")


main()
