"""Shared code of the checks with competing workers: the workers' processes, and the comparison of results."""

import contextlib
import multiprocessing
import os
import signal
import sys
import time

# The longest wait for a set of jobs. It allows for an unoptimized server on a busy machine.
PATIENCE_S = 240


@contextlib.contextmanager
def running(work, count):
    """Runs `work(number)` in `count` processes. Kills them and their children at the end, also after SIGTERM."""

    def work_in_process_group(number):
        os.setpgid(0, 0)
        work(number)

    forking = multiprocessing.get_context("fork")
    processes = [forking.Process(target=work_in_process_group, args=(number,)) for number in range(count)]
    for process in processes:
        process.start()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))

    try:
        yield
        assert all(process.is_alive() for process in processes), "a worker has exited"
    finally:
        for process in processes:
            process.kill()
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def until(what, holds):
    deadline = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < deadline, f"not within {PATIENCE_S} s: {what}"
        time.sleep(0.1)


def assert_squares(results, count):
    """Job number N must have returned the square of N."""
    assert len(results) == count, f"{len(results)} results for {count} jobs"
    wrong = [(number, result) for number, result in enumerate(results) if result != number**2]
    assert not wrong, f"{len(wrong)} of {count} jobs have a wrong result, such as {wrong[:3]}"
