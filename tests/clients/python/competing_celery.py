"""Celery workers compete for groups and chords: competing_celery.py HOST PORT [PASSWORD]. Exits with an error if a
result is wrong, or does not reach its caller.

Celery subscribes to each result, and waits for no confirmation. After a group, the SUBSCRIBE for the next task is
behind one UNSUBSCRIBE for each task of the group, and must still take effect before a worker publishes the result.
"""

import time
import warnings

import celery
from common import URL, connect
from workers import PATIENCE_S, assert_squares, running, until

WORKERS = 3
GROUPS = 2
GROUP_TASKS = 300
CHORDS = 10
CHORD_TASKS = 10
# The longest wait for one task while all workers are idle.
RESULT_TIMEOUT_S = 20
app = celery.Celery("shop", broker=URL, backend=URL)


@app.task
def square(number, seconds=0):
    time.sleep(seconds)
    return number**2


@app.task
def collect(results):
    return results


def work(number):
    # The long suites run as root.
    warnings.simplefilter("ignore", celery.exceptions.SecurityWarning)
    app.worker_main(["--quiet", "worker", "--concurrency=2", "--loglevel=ERROR", f"--hostname=worker-{number}"])


def squares(count):
    return celery.group(square.s(number) for number in range(count))


def check_chords():
    chords = [celery.chord(squares(CHORD_TASKS))(collect.s()) for _ in range(CHORDS)]
    for chord in chords:
        assert_squares(chord.get(PATIENCE_S), CHORD_TASKS)


def check_group():
    """Collects the results only when all are stored, so that Celery ends its subscriptions in one burst."""
    group = squares(GROUP_TASKS).delay()
    keys = [app.backend.get_key_for_task(task.id) for task in group.results]
    with connect() as client:
        until("the group has finished", lambda: client.exists(*keys) == GROUP_TASKS)
    assert_squares(group.get(PATIENCE_S), GROUP_TASKS)


def receives_next_result():
    # Celery reads the result's key once, and then only listens. The task must end after that read.
    task = square.delay(7, seconds=0.05)
    try:
        assert task.get(RESULT_TIMEOUT_S) == 49
    except celery.exceptions.TimeoutError:
        assert task.successful(), f"no worker has run a task within {RESULT_TIMEOUT_S} s"
        return False
    return True


with running(work, WORKERS):
    until("all workers respond", lambda: len(app.control.ping(limit=WORKERS)) == WORKERS)
    check_chords()

    missed = 0
    for _ in range(GROUPS):
        check_group()
        if not receives_next_result():
            missed += 1

assert not missed, f"get() timed out on a stored result after {missed} of {GROUPS} groups"
print(f"Celery {celery.__version__}: {CHORDS} chords, {GROUPS} groups of {GROUP_TASKS} tasks, and a task after each group")
