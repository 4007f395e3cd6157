"""Hands a store over, and moves its address. Clients of redis-py and BullMQ with default settings must follow by themselves.

    hand_over.py DIRECTORY_OF_THE_PROGRAMS

A proxy stands for the name of the store: after the move, only new connections reach the new store.
"""

import atexit
import contextlib
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading
import time

import redis
from group import member_flags

SERVER, CLIENT = (str(pathlib.Path(sys.argv[1], name).resolve()) for name in ("kvs-server", "kvs-client"))
WORKER = pathlib.Path(__file__).resolve().parent.parent / "node" / "hand_over_worker.js"
directory = tempfile.TemporaryDirectory()
# When each client last had a success.
successes = {}


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as one:
        return one.getsockname()[1]


def start(*words, stdout=subprocess.DEVNULL):
    words = [str(word) for word in words]
    process = subprocess.Popen(words, cwd=directory.name, stdin=subprocess.DEVNULL, stdout=stdout, stderr=subprocess.DEVNULL)
    atexit.register(lambda: (process.kill(), process.wait()))
    return process


def serve(name):
    port, peer = free_port(), f"127.0.0.1:{free_port()}"
    start(SERVER, "--addr", f"127.0.0.1:{port}", "--data-dir", name, *member_flags(peer, [peer]))
    until(f"{name} serves", lambda: start(CLIENT, "--addr", f"127.0.0.1:{port}", "count").wait() == 0)
    return port


def until(what, holds):
    deadline = time.monotonic() + 90
    while not holds():
        assert time.monotonic() < deadline, f"not within 90 s: {what}; {successes}"
        time.sleep(0.1)


def in_thread(task, *arguments):
    threading.Thread(target=task, args=arguments, daemon=True).start()


def copy(source, sink):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


def forward():
    while True:
        client = proxy.accept()[0]
        with contextlib.suppress(ConnectionRefusedError):
            server = socket.create_connection(("127.0.0.1", current))
            in_thread(copy, client, server)
            in_thread(copy, server, client)


def repeat(step):
    """Like an application that logs an error and goes on, with the same client."""
    client = redis.Redis(host="127.0.0.1", port=proxy.getsockname()[1])
    while True:
        with contextlib.suppress(redis.RedisError):
            step(client)
        time.sleep(0.1)


def produce(client):
    client.lpush("jobs", time.time())
    client.publish("news", time.time())


def work(client):
    successes["BRPOP"] = float(client.brpop("jobs")[1])


def listen(client):
    with client.pubsub(ignore_subscribe_messages=True) as subscriber:
        subscriber.subscribe("news")
        for message in subscriber.listen():
            successes["SUBSCRIBE"] = float(message["data"])


def run_bullmq():
    for line in start("node", WORKER, *proxy.getsockname(), stdout=subprocess.PIPE).stdout:
        successes["BullMQ"] = int(line) / 1000


def all_succeed_after(moment):
    until("all clients work", lambda: len(successes) == 3 and min(successes.values()) > moment)


current = serve("east")
start(CLIENT, "--addr", f"127.0.0.1:{current}", "archive", "archive", "--interval", "200ms")
standby = start(SERVER, "restore", "--from", "archive", "--standby", "west", "--data-dir", "west")
proxy = socket.create_server(("127.0.0.1", 0))
in_thread(forward)
in_thread(run_bullmq)
for task in (produce, work, listen):
    in_thread(repeat, task)
all_succeed_after(0)
until("the hand-over", lambda: start(CLIENT, "--addr", f"127.0.0.1:{current}", "hand-over", "--to", "west").wait() == 0)
assert standby.wait(90) == 0
current = serve("west")
moved = time.time()
all_succeed_after(moved)
print(f"redis-py {redis.__version__} and BullMQ work again {time.time() - moved:.1f} s after the address has moved")
