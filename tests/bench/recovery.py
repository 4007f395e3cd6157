"""Times the recoveries of three members with more data than memory. scripts/bench-recovery runs it.

recovery.py PROGRAMS DIRECTORY EMULATOR SESSIONS
"""

import base64
import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from stores import CLIENT, DIRECTORY, SERVER, leads, memory_limit, request, running, server_flags, status, wait_for

EMULATOR, SESSIONS = Path(sys.argv[3]).resolve(), int(sys.argv[4])
MOUNT_SCRIPT = Path(__file__).resolve().parent / "src/server/slow_disk.sh"
MEMBERS = range(3)
VALUE, PIPELINE = "v" * 800, 1000
# A member needs this much memory, however small its store is.
MIN_MEMORY_BYTES = 100_000_000
# Sessions are written with this much memory, so that overwriting them does not wait for the volumes.
LOADING_MEMORY_BYTES = 4 << 30


@contextmanager
def volume() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(dir=DIRECTORY) as here:
        command = [str(MOUNT_SCRIPT), "ext4", "env", "SLOW_WRITES=1", str(EMULATOR)]
        with subprocess.Popen(command, cwd=here, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as script:
            if not script.stdout or not script.stdout.readline():
                sys.exit("the emulated volume can't be mounted")
            yield Path(here, "files").resolve()


def random_value() -> str:
    """Unlike VALUE, it keeps most of its size in the compressed log of an archive."""
    return base64.b64encode(random.randbytes(len(VALUE) * 3 // 4)).decode()


def save(member: int, numbers: list[int], value: Callable[[], str] = lambda: VALUE) -> bool:
    """Writes sessions, and returns whether all were acknowledged."""
    with socket.create_connection(("127.0.0.1", 4301 + member), 60) as client, client.makefile("rb") as replies:
        for first in range(0, len(numbers), PIPELINE):
            batch = numbers[first : first + PIPELINE]
            client.sendall(b"".join(request("SET", f"session:{it:016}", value(), "EX", "86400") for it in batch))
            if any(replies.readline() != b"+OK\r\n" for _ in batch):
                return False
    return True


def evict(directory: Path) -> None:
    for path in filter(Path.is_file, directory.rglob("*")):
        # An archiver renames its files meanwhile.
        with suppress(FileNotFoundError), path.open("rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Group:
    """Three members, each on a volume of its own."""

    def __init__(self, stack: ExitStack) -> None:
        self.data = [stack.enter_context(volume()) / "data" for _ in MEMBERS]
        self.processes = [stack.enter_context(ExitStack()) for _ in MEMBERS]
        self.memory_bytes = LOADING_MEMORY_BYTES

    def start(self, member: int) -> None:
        flags = server_flags(member, len(MEMBERS))
        limited = self.processes[member].enter_context(memory_limit(f"member-{member}", self.memory_bytes))
        self.processes[member].enter_context(running(*limited, SERVER, f"--data-dir={self.data[member]}", *flags))

    def kill(self, member: int) -> None:
        self.processes[member].close()

    def restart_all(self) -> None:
        for member in MEMBERS:
            self.kill(member)
        for member in MEMBERS:
            evict(self.data[member])
            self.start(member)

    def leader(self) -> int:
        """Waits until all members are ready, and returns their leader."""
        wait_for("all members", lambda: all(status(it).get("replication", {}).get("notReady", 1) is None for it in MEMBERS))
        return wait_for("a leader", lambda: list(filter(leads, MEMBERS)))[0]


class Figures(dict[str, float]):
    @contextmanager
    def timed(self, title: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        self[f"{title}, s"] = time.monotonic() - began
        print(f"{title}: {time.monotonic() - began:.1f} s", file=sys.stderr)


def measure_members(group: Group, figures: Figures) -> None:
    leader = group.leader()
    with figures.timed("a failover"):
        group.kill(leader)
        wait_for("a write", lambda: save((leader + 1) % 3, [0]))
    evict(group.data[leader])
    with figures.timed("a restart after a kill"):
        group.start(leader)
        follower = (group.leader() + 1) % 3
    group.kill(follower)
    shutil.rmtree(group.data[follower])
    with figures.timed("a rebuilt member"):
        group.start(follower)
        group.leader()


def read_all(directory: Path) -> None:
    """Reads the segments below a directory. A compaction may delete some meanwhile."""
    for path in directory.rglob("*.log"):
        with suppress(FileNotFoundError):
            path.read_bytes()


def archived_until(member: int) -> int:
    return (status(member).get("replication", {}).get("archive", {}).get("rangeMs") or [0, 0])[1]


def mark_time(member: int) -> int:
    """Returns a time after all writes so far, in milliseconds, once the archive can restore it."""
    now_ms = time.time_ns() // 1_000_000
    wait_for("the archive", lambda: save(member, [0]) and archived_until(member) > now_ms)
    return now_ms


def write_long_log(group: Group, sessions: int) -> None:
    """Overwrites a quarter of the sessions."""
    group.memory_bytes = LOADING_MEMORY_BYTES
    group.restart_all()
    with ThreadPoolExecutor() as threads:
        list(threads.map(read_all, group.data))
    if not save(group.leader(), random.sample(range(sessions), sessions // 4), random_value):
        sys.exit("a session was refused")


def measure_archive(group: Group, sessions: int, archive: Path, limited: list[str], figures: Figures) -> None:
    leader = group.leader()
    with running(CLIENT, f"--addr=127.0.0.1:{4301 + leader}", "archive", archive):
        with figures.timed("a backup, as the base of an archive"):
            wait_for("the base", lambda: archived_until(leader))
        idle_ms = mark_time(leader)
        write_long_log(group, sessions)
        leader = group.leader()
        busy_ms = mark_time(leader)
        figures["the long log, MB"] = sum(path.stat().st_size for path in archive.glob("*/*/log/*/*.gz")) / 1e6
        figures["the key lists, MB"] = sum(path.stat().st_size for path in archive.glob("*/*/keys/*.gz")) / 1e6

        # The restores get the volume of a follower.
        group.kill((leader + 1) % 3)
        target = group.data[(leader + 1) % 3]
        shutil.rmtree(target)
        evict(archive)
        with figures.timed("reading the base once"):
            read_all(archive)
        for suffix, time_ms in (("", idle_ms), (", with the long log", busy_ms)):
            source = [f"--from={archive}", f"--until={time_ms}"]
            one_key = [f"--key=session:{1:016}", f"--as={time_ms}:", "--yes", f"--scratch-dir={target.parent}"]
            for title, command in (
                ("the restore of one key", [CLIENT, f"--addr=127.0.0.1:{4301 + leader}", "restore", *source, *one_key]),
                ("a restore", [SERVER, "restore", *source, f"--data-dir={target}"]),
            ):
                evict(archive)
                with figures.timed(title + suffix):
                    subprocess.run([*limited, *command], check=True, stdout=sys.stderr)
            shutil.rmtree(target)
    figures["a restore, divided by one read"] = figures["a restore, s"] / figures["reading the base once, s"]


def measure(sessions: int) -> Figures:
    with ExitStack() as stack:
        group = Group(stack)
        group.restart_all()
        if not save(group.leader(), [*range(sessions), *random.sample(range(sessions), sessions // 4)]):
            sys.exit("a session was refused")
        size = max(sum(path.stat().st_size for path in data.glob("*.log")) for data in group.data)
        group.memory_bytes = max(size // 10, MIN_MEMORY_BYTES)
        figures = Figures({"the store, MB": size / 1e6, "the memory limit, MB": group.memory_bytes / 1e6})
        group.restart_all()
        measure_members(group, figures)
        with volume() as target, memory_limit("restore", group.memory_bytes) as limited:
            measure_archive(group, sessions, target / "archive", limited, figures)
        return figures


small, large = measure(SESSIONS // 10), measure(SESSIONS)
print(f"| sessions | {SESSIONS // 10:,} | {SESSIONS:,} |\n|---|--:|--:|")
for row in large:
    print(f"| {row} | {small[row]:,.1f} | {large[row]:,.1f} |")
