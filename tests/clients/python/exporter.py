"""redis_exporter against kvs-server: exporter.py HOST PORT [PASSWORD]. Exits with an error if a check fails.

The environment variable REDIS_EXPORTER names the program.
"""

import os
import socket
import subprocess
import time
from http.client import HTTPConnection

import redis
from common import HOST, PASSWORD, PORT, SERVER


def free_port():
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return listener.getsockname()[1]


def scrape(port):
    """The value of each series. Waits until the exporter listens."""
    for _ in range(600):
        try:
            connection = HTTPConnection("127.0.0.1", port, timeout=60)
            connection.request("GET", "/metrics")
        except ConnectionRefusedError:
            time.sleep(0.1)
            continue
        lines = connection.getresponse().read().decode().splitlines()
        return {name: float(value) for name, value in (line.rsplit(" ", 1) for line in lines if line[0] != "#")}
    raise AssertionError("the exporter does not listen")


def check(port):
    client = redis.Redis.from_url(f"{SERVER}/2")
    client.mset({"stock": 17, "name": "lamp"})
    before = scrape(port)
    for _ in range(50):
        client.get("stock")
    series = scrape(port)
    client.flushdb()
    exact = {"redis_up": 1, 'redis_db_keys{db="db2"}': 2, 'redis_key_value{db="db2",key="stock"}': 17}
    assert {name: series.get(name) for name in exact} == exact, series
    assert series["redis_connected_clients"] >= 2 and series["redis_memory_used_bytes"] > 0
    assert series["redis_commands_processed_total"] >= before["redis_commands_processed_total"] + 50
    assert series["redis_uptime_in_seconds"] >= 0 and series["redis_expired_keys_total"] >= 0


port = free_port()
flags = [f"-redis.addr=redis://{HOST}:{PORT}", f"-web.listen-address=127.0.0.1:{port}", "-check-single-keys=db2=stock"]
with subprocess.Popen([os.environ["REDIS_EXPORTER"], *flags], env={"REDIS_PASSWORD": PASSWORD}) as exporter:
    try:
        check(port)
    finally:
        exporter.kill()
print("redis_exporter: all well")
