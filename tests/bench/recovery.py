"""Times the recoveries of three members with more data than memory. scripts/bench-recovery runs it.

recovery.py PROGRAMS DIRECTORY EMULATOR SESSIONS
"""

import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from stores import CLIENT, DIRECTORY, SERVER, leads, memory_limit, request, running, server_flags, status, wait_for

EMULATOR, SESSIONS = Path(sys.argv[3]).resolve(), int(sys.argv[4])
MOUNT_SCRIPT = Path(__file__).resolve().parent / "src/server/slow_disk.sh"
MEMBERS = range(3)
VALUE, PIPELINE = "v" * 800, 1000
# A member needs this much memory, however small its store is.
MIN_MEMORY_BYTES = 100_000_000


@contextmanager
def volume() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(dir=DIRECTORY) as here:
        command = [str(MOUNT_SCRIPT), "ext4", "env", "SLOW_WRITES=1", str(EMULATOR)]
        with subprocess.Popen(command, cwd=here, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as script:
            if not script.stdout or not script.stdout.readline():
                sys.exit("the emulated volume can't be mounted")
            yield Path(here, "files").resolve()


def save(member: int, numbers: list[int]) -> bool:
    """Writes sessions, and returns whether all were acknowledged."""
    with socket.create_connection(("127.0.0.1", 4301 + member), 60) as client, client.makefile("rb") as replies:
        for first in range(0, len(numbers), PIPELINE):
            batch = numbers[first : first + PIPELINE]
            client.sendall(b"".join(request("SET", f"session:{it:016}", VALUE, "EX", "86400") for it in batch))
            if any(replies.readline() != b"+OK\r\n" for _ in batch):
                return False
    return True


def evict(directory: Path) -> None:
    for path in filter(Path.is_file, directory.rglob("*")):
        with path.open("rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Group:
    """Three members, each on a volume of its own."""

    def __init__(self, stack: ExitStack) -> None:
        self.data = [stack.enter_context(volume()) / "data" for _ in MEMBERS]
        self.processes = [stack.enter_context(ExitStack()) for _ in MEMBERS]
        # The sessions are loaded with more memory, so that overwriting them does not wait for the volumes.
        self.memory_bytes = 4 << 30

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


def measure_archive(group: Group, archive: Path, limited: list[str], figures: Figures) -> None:
    def run(*command: str | Path) -> None:
        subprocess.run([*limited, *command], check=True, stdout=sys.stderr)

    leader = group.leader()
    client = [str(CLIENT), f"--addr=127.0.0.1:{4301 + leader}"]
    with running(*client, "archive", archive):
        with figures.timed("a backup, as the base of an archive"):
            wait_for("the base", lambda: status(leader)["replication"].get("archive", {}).get("rangeMs"))
        base = next(archive.rglob("BACKUP")).parent
        # The restores get the volume of a follower.
        group.kill((leader + 1) % 3)
        target, source = group.data[(leader + 1) % 3], [f"--from={archive}", "--until=latest"]
        shutil.rmtree(target)
        evict(base)
        with figures.timed("reading the base once"):
            subprocess.run(["cat", *base.iterdir()], check=True, stdout=subprocess.DEVNULL)
        evict(base)
        with figures.timed("a restore"):
            run(SERVER, "restore", *source, f"--data-dir={target}")
        shutil.rmtree(target)
        evict(base)
        with figures.timed("the restore of one key"):
            run(*client, "restore", *source, f"--key=session:{1:016}", "--as=old:", "--yes", f"--scratch-dir={target.parent}")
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
            measure_archive(group, target / "archive", limited, figures)
        return figures


small, large = measure(SESSIONS // 10), measure(SESSIONS)
print(f"| sessions | {SESSIONS // 10:,} | {SESSIONS:,} |\n|---|--:|--:|")
for row in large:
    print(f"| {row} | {small[row]:,.1f} | {large[row]:,.1f} |")
