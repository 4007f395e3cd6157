"""Runs the code of docs/sessions-and-locks.md on three members, and kills leaders. Arguments: KVS_SERVER NODE_MODULES.

Invariant: no check depends on speed. The locks outlast the test, so a lock without a holder stops its workers.
"""

import contextlib
import itertools
import os
import re
import sys
import threading
import time
from pathlib import Path

import django.http
import django.test
import django.urls
import flask
import limits
import redis
from django.conf import settings
from group import HOST, LOSE_REPLY, Browser, Programs, Store, eventually, free_ports

SERVER, NODE_MODULES = sys.argv[1:]
CLIENTS = Path(__file__).resolve().parents[1]
GUIDE = (CLIENTS.parents[1] / "docs/sessions-and-locks.md").read_text()
TTL_MS = 3_600_000
PAUSE_S = 0.05
# The limit is never reached, and its window outlasts the test.
LIMIT = limits.parse("1000000/hour")


def block(heading, language):
    return re.search(rf"^#+ {heading}$.*?^```{language}\n(.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)[1]


def run_example(heading):
    """The names that the Python code under a heading defines."""
    names = {"__name__": "example"}
    exec(block(heading, "python"), names)
    return names


def view(session, action):
    """The page of each framework. sessions_and_locks.js has the same one."""
    if action == "login":
        session.update({"name": "alice", "visits": 0})
    if action == "visit" and "name" in session:
        session["visits"] += 1
    return f"{session.get('name')} {session.get('visits')}"


urlpatterns = [django.urls.path("<action>", lambda request, action: django.http.HttpResponse(view(request.session, action)))]


def django_browser():
    options = {name: value for name, value in run_example("Django").items() if name.isupper()}
    middleware = ["django.contrib.sessions.middleware.SessionMiddleware"]
    settings.configure(**options, SECRET_KEY="test", ROOT_URLCONF=__name__, MIDDLEWARE=middleware, ALLOWED_HOSTS=["*"])
    django.setup()
    client = django.test.Client()
    return lambda path: client.get(path).content.decode()


def flask_browser():
    app = run_example("Flask")["app"]
    app.get("/<action>")(lambda action: view(flask.session, action))
    client = app.test_client()
    return lambda path: client.get(path).text


def start_express(programs):
    (port,) = free_ports(1)
    variables = [f"REDIS_URL={os.environ['REDIS_URL']}", "SESSION_SECRET=test", f"NODE_PATH={NODE_MODULES}"]
    example = programs.write("example.mjs", block("Express", "js") + "export { app, redis };")
    # `import` ignores NODE_PATH.
    example.with_name("node_modules").symlink_to(NODE_MODULES)
    programs.start("express", "env", *variables, "node", CLIENTS / "node/sessions_and_locks.js", example, port)
    url = f"http://{HOST}:{port}"
    eventually("Express serves", lambda: Browser(url).open("/read"))
    return url


def visitor(open_page):
    """A user who logs in once. Each step changes the session, and reads it."""
    assert open_page("/login") == "alice 0"
    visits = itertools.count(1)

    def step():
        wanted = f"alice {next(visits)}"
        found = [open_page("/visit"), open_page("/read")]
        assert found == [wanted] * 2, f"the pages are {found}, not {wanted}"

    return step


class Holders:
    """Fails if a lock has two holders."""

    def __init__(self):
        self.inside = {}

    def work_under(self, name):
        mark = object()
        assert self.inside.setdefault(name, mark) is mark, f"{name} has two holders"
        time.sleep(PAUSE_S)
        del self.inside[name]


class Workers:
    """Repeats each step in its own thread. A thread that waits for a lock does not keep a failed test running."""

    def __init__(self, steps):
        self.done, self.failures, self.is_over = dict.fromkeys(steps, 0), [], threading.Event()
        self.threads = [threading.Thread(target=self.repeat, args=item, daemon=True) for item in steps.items()]
        for thread in self.threads:
            thread.start()

    def repeat(self, name, step):
        try:
            while not self.is_over.wait(PAUSE_S):
                step()
                self.done[name] += 1
        except Exception as error:
            self.failures.append(f"{name}: {error!r}")

    def wait_until(self, what, holds):
        eventually(what, lambda: self.failures or holds())
        assert not self.failures, self.failures

    def await_progress(self):
        """Waits until each worker has begun and finished a further step."""
        for name, before in dict(self.done).items():
            self.wait_until(f"{name} goes on", lambda: self.done[name] > before + 1)

    def finish(self):
        self.is_over.set()
        self.wait_until("the workers end", lambda: not any(thread.is_alive() for thread in self.threads))


def sessions_locks_and_counts_outlast_killed_leaders(store, express, locks, limiter):
    holders, tokens, admitted, library_locks = Holders(), [], [], []
    # A library's lock can stay without a holder, so each fault is followed by a new name.
    names = (f"library-{number}" for number in itertools.count())
    library_name = next(names)

    def with_script():
        with locks["lock"]("shared", TTL_MS) as (token, renew):
            tokens.append(token)
            renew()
            holders.work_under("shared")

    def with_redis_py():
        lock = locks["store"].lock(library_name, timeout=TTL_MS / 1000)
        with contextlib.suppress(redis.exceptions.LockNotOwnedError, redis.exceptions.NoScriptError):
            if lock.acquire(blocking=False):
                library_locks.append(lock.name)
                holders.work_under(lock.name)
                lock.release()

    def with_redlock():
        result = Browser(express).open(f"/redlock/node-{library_name}")
        assert result in ("taken", "refused"), result
        if result == "taken":
            library_locks.append(f"node-{library_name}")

    def count():
        # The library loads its script again only once, and that call can reach another member than the next one.
        with contextlib.suppress(redis.exceptions.NoScriptError):
            admitted.append(limiter.hit(LIMIT, "bob"))

    browsers = {"Django": django_browser(), "Flask": flask_browser(), "Express": Browser(express).open}
    steps = {name: visitor(browser) for name, browser in browsers.items()} | {"limits": count}
    steps |= {f"{step.__name__} {number}": step for step in (with_script, with_redis_py, with_redlock) for number in (1, 2)}
    workers = Workers(steps)
    faults = [kill_leader, kill_leader, kill_majority]
    for fault in faults:
        workers.await_progress()
        eventually("both libraries get a lock", lambda: {library_name, f"node-{library_name}"} <= set(library_locks))
        fault(store, workers)
        store.start_missing_members()
        workers.await_progress()
        library_name = next(names)
    workers.finish()

    assert tokens == list(range(1, len(tokens) + 1)), f"the fencing tokens are {tokens}"
    counted = LIMIT.amount - limiter.get_window_stats(LIMIT, "bob").remaining
    assert all(admitted) and counted >= len(admitted), f"{len(admitted)} requests were admitted, and {counted} counted"
    print(f"{len(faults)} killed leaders: no logout in {[workers.done[name] for name in browsers]} visits of {', '.join(browsers)}")
    print(f"{len(tokens)} consecutive tokens; {len(library_locks)} locks of libraries; {counted} counts for {len(admitted)} requests")


def kill_leader(store, workers):
    store.kill_leader()
    workers.await_progress()


def kill_majority(store, workers):
    """Leaves the clients on a follower, until it has refused their requests with `LOADING`."""
    survivor, other = store.members.keys() - {store.leader}
    store.move_clients(survivor)
    workers.await_progress()
    store.kill(other)
    store.kill(store.leader)
    eventually("the survivor has no leader", lambda: "no_leader" in str(store.ask(survivor, {"count": {}})))
    time.sleep(1)


def a_resent_script_finds_its_own_lock(store, locks):
    for wanted in (1, 2):
        with locks["lock"](LOSE_REPLY, TTL_MS) as (token, renew):
            assert token == wanted, f"the token is {token}, not {wanted}"
            renew()
    assert len(store.lost_requests) == 6, f"each script, renewal and release loses a reply: {store.lost_requests}"


def a_holder_leaves_the_lock_of_its_successor_alone(locks):
    with contextlib.suppress(TimeoutError), locks["lock"]("taken", TTL_MS) as (_, renew):
        locks["store"].set("lock:{taken}", "successor")
        renew()
        raise AssertionError("a former holder has renewed the lock")
    assert locks["store"].get("lock:{taken}") == b"successor"


def a_resent_lock_of_a_library_stays_unused(locks):
    lock = locks["store"].lock(f"{LOSE_REPLY}-library", timeout=TTL_MS / 1000)
    assert not lock.acquire(blocking=False) and lock.locked()


def a_resent_request_is_counted_twice(limiter):
    assert limiter.hit(LIMIT, LOSE_REPLY)
    assert limiter.get_window_stats(LIMIT, LOSE_REPLY).remaining == LIMIT.amount - 2


def main(programs):
    store = Store(programs, SERVER)
    os.environ["REDIS_URL"] = f"{store.url}/0"
    os.chdir(programs.write("acquire.lua", block("Locks", "lua")).parent)
    locks, limiter = run_example("Locks"), run_example("Rate limits")["limiter"]

    a_resent_script_finds_its_own_lock(store, locks)
    a_holder_leaves_the_lock_of_its_successor_alone(locks)
    a_resent_lock_of_a_library_stays_unused(locks)
    a_resent_request_is_counted_twice(limiter)
    sessions_locks_and_counts_outlast_killed_leaders(store, start_express(programs), locks, limiter)


with Programs() as running:
    main(running)
