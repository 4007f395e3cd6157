"""Runs the tokens and the lines of docs/sharing.md through a follower. Arguments: KVS_SERVER NODE_MODULES."""

import re
import secrets
import subprocess
import sys
from pathlib import Path

import celery
import redis
from celery.contrib.testing.worker import start_worker
from group import HOST, TOKEN, Programs, Store, eventually

SERVER, NODE_MODULES = sys.argv[1:]
CLIENTS = Path(__file__).resolve().parents[1]
GUIDE = (CLIENTS.parents[1] / "docs/sharing.md").read_text()
TOKENS = {"OWNER": TOKEN} | {team: secrets.token_hex(24) for team in ("SHOP", "MAIL", "ANALYST")}
PATIENCE_S = 120


def block(language):
    return re.search(rf"^```{language}\n(.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)[1]


def run_celery(port):
    url = f"redis://default:{TOKENS['SHOP']}@{HOST}:{port}/0"
    app = celery.Celery("jobs", broker=url, backend=url)
    app.conf.update(task_acks_late=True, broker_transport_options={"visibility_timeout": 300})
    exec(block("python"), {"app": app})

    @app.task
    def total(numbers):
        return sum(numbers)

    with start_worker(app, perform_ping_check=False):
        assert total.apply_async([[1, 2]], countdown=0.1).get(PATIENCE_S) == 3
        assert celery.chord([total.s([1]), total.s([2, 3])], total.s())().get(PATIENCE_S) == 6
        eventually("the worker answers a broadcast", app.control.ping)


def run_rq(port):
    """RQ reads its prefix when it is imported, so it runs in processes of its own."""
    url, rq = f"redis://default:{TOKENS['SHOP']}@{HOST}:{port}/0", f"{sys.executable} -m rq.cli"
    commands = f"{rq} enqueue --url {url} math.factorial :5 && {rq} worker --url {url} --burst"
    output = subprocess.check_output(block("sh") + commands, shell=True, stderr=subprocess.STDOUT, timeout=PATIENCE_S)
    assert b"Job OK" in output, output


def run_bullmq(programs, port):
    example = programs.write("options.js", f"module.exports = (connection) => {{ {block('js')} return options; }};")
    command = ["env", f"NODE_PATH={NODE_MODULES}", "node", CLIENTS / "node/sharing.js", example, str(port)]
    subprocess.run([*command, TOKENS["MAIL"], TOKEN], check=True, timeout=PATIENCE_S)


def redis_py_reads_a_monitor(port, other_port):
    with redis.Redis(HOST, port, password=TOKEN, socket_timeout=PATIENCE_S).monitor() as monitor:
        redis.Redis(HOST, other_port, password=TOKENS["SHOP"]).set("shop:seen", 'a] "b"')
        assert any(line["command"] == 'SET shop:seen a] "b"' for line in monitor.listen())


def main(programs):
    store = Store(programs, SERVER, re.sub(r"(\w+)_TOKEN", lambda name: TOKENS[name[1]], block("yaml")))
    follower = min(store.peers.keys() - {store.leader})
    run_celery(follower)
    run_rq(follower)
    run_bullmq(programs, follower)
    redis_py_reads_a_monitor(follower, store.leader)

    assert {key[:5] for key in store.keys(0) if b"kvs:" not in key and b":held" not in key} == {b"shop:", b"mail:"}
    refusals = [line for log in programs.directory.glob("*.log") for line in log.open() if '"forbidden"' in line]
    assert not refusals, refusals


with Programs() as running:
    main(running)
