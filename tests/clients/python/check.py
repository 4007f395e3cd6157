"""redis-py against kvs-server: check.py HOST PORT [PASSWORD [CA_FILE]]. Exits with an error if a check fails.

CA_FILE is the path of a CA certificate. If it is given, the client uses TLS.
"""

import asyncio
import sys
import threading
import time

import redis
import redis.asyncio
from redis.cache import CacheConfig

HOST, PORT = sys.argv[1], int(sys.argv[2])
PASSWORD, CA_FILE = (sys.argv[3:] + ["", ""])[:2]
# The security options of every connection.
SECURITY = {"password": PASSWORD or None} | ({"ssl": True, "ssl_ca_certs": CA_FILE} if CA_FILE else {})
ALL = bytes(range(256))


def refused(call, words):
    """Checks that `call` raises an error that contains `words`."""
    try:
        reply = call()
    except redis.RedisError as error:
        assert words in str(error), f"{words!r} is not in {error!r}"
    else:
        raise AssertionError(f"no error, but {reply!r}")


def text(reply):
    """Decodes the bytes in a reply. redis-py returns bytes or strings, depending on the protocol version."""
    if isinstance(reply, dict):
        return {text(name): text(value) for name, value in reply.items()}
    return reply.decode() if isinstance(reply, bytes) else reply


def commands(r):
    assert r.flushdb() is True
    assert r.ping() is True
    assert r.echo(b"hello\r\n") == b"hello\r\n"
    assert r.get("nobody") is None
    assert r.set(ALL, ALL) is True
    assert r.get(ALL) == ALL
    assert r.strlen(ALL) == 256
    assert r.set("k", "1", nx=True) is True
    assert r.set("k", "2", nx=True) is None
    assert r.set("none", "2", xx=True) is None
    assert r.set("k", "3", xx=True) is True
    assert r.set("k", "4", get=True) == b"3"
    assert r.getdel("k") == b"4"
    assert r.getdel("k") is None
    assert r.mset({"a": 1, "b": 2.5, "c": b"\x00\xff"}) is True
    assert r.mget("a", "nobody", "c") == [b"1", None, b"\x00\xff"]
    assert r.exists("a", "b", "nobody", "a") == 3
    assert r.delete("a", "nobody", "b") == 2
    assert r.dbsize() == 2
    assert r.set("large", b"x" * 1_000_000) is True
    assert r.strlen("large") == 1_000_000 and r.get("large") == b"x" * 1_000_000
    refused(lambda: r.set("larger", b"x" * 5_242_881), "larger than the limit")
    refused(lambda: r.swapdb(0, 1), "unknown command 'SWAPDB")
    refused(lambda: r.execute_command("SET", "k", "v", "PX", 10, "KEEPTTL"), "syntax error")
    refused(lambda: r.execute_command("GET"), "wrong number of arguments")
    assert r.flushdb(asynchronous=True) is True
    assert r.dbsize() == 0


def scans(r):
    keys = {b"user:%d" % number for number in range(2_000)}
    with r.pipeline(transaction=False) as pipe:
        for key in keys:
            pipe.set(key, b"v")
        pipe.set("other", "v")
        assert all(pipe.execute())
    found = list(r.scan_iter(match="user:*", count=100))
    assert len(found) == len(keys) and set(found) == keys
    assert len(list(r.scan_iter())) == 2_001
    assert r.dbsize() == 2_001


def pipelines(r):
    with r.pipeline(transaction=False) as pipe:
        for number in range(1_000):
            pipe.set("n", number)
            pipe.get("n")
        replies = pipe.execute()
    assert replies[1::2] == [b"%d" % number for number in range(1_000)]
    # An error in a pipeline affects only its own command.
    with r.pipeline(transaction=False) as pipe:
        pipe.set("n", 1).swapdb(0, 1).get("n")
        replies = pipe.execute(raise_on_error=False)
    assert replies[0] is True and isinstance(replies[1], redis.ResponseError) and replies[2] == b"1"
    with r.pipeline(transaction=True) as pipe:
        assert pipe.set("n", 2).incr("n").execute() == [True, 3]
        refused(pipe.set("n", 4).swapdb(0, 1).execute, "unknown command")
    assert r.get("n") == b"3"


def connection(r):
    assert r.client_setname("checker") is True
    assert text(r.client_getname()) == "checker"
    assert isinstance(r.client_id(), int)
    assert "checker" in [client["name"] for client in r.client_list()]
    assert r.client_info()["db"] == 0
    assert r.info()["redis_version"] == "7.4.0"
    assert r.info("server")["engine"] == "kvs"
    assert text(r.config_get("append*")) == {"appendonly": "yes"}
    assert r.command_count() > 20
    refused(lambda: r.select(16), "DB index is out of range")
    assert r.select(0) is True
    refused(lambda: r.config_set("save", ""), "unknown subcommand")
    assert r.ping() is True


def threads(r):
    """Many threads share a connection pool and race to set a missing key. Exactly one must succeed."""
    r.delete("lock")
    wins, errors = [], []

    def work(number):
        try:
            for round_number in range(50):
                r.set(f"{number}/{round_number}", number)
                assert r.get(f"{number}/{round_number}") == b"%d" % number
            if r.set("lock", number, nx=True):
                wins.append(number)
        except Exception as error:
            errors.append(error)

    workers = [threading.Thread(target=work, args=(number,)) for number in range(8)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    assert not errors, errors
    assert len(wins) == 1 and r.get("lock") == b"%d" % wins[0]


async def asynchronous():
    r = redis.asyncio.Redis(host=HOST, port=PORT, **SECURITY)
    await asyncio.gather(*(r.set(f"async/{number}", number) for number in range(100)))
    values = await r.mget([f"async/{number}" for number in range(100)])
    assert values == [b"%d" % number for number in range(100)]
    await r.aclose()


def client_side_cache(writer):
    reader = redis.Redis(HOST, PORT, protocol=3, cache_config=CacheConfig(), **SECURITY)
    assert reader.info("server")["server_name"] == "aryavarth-kvs"
    writer.set("cached", "old")
    assert reader.get("cached") == b"old" and reader.get_cache().size == 1

    writer.set("cached", "new")
    deadline = time.monotonic() + 30
    while reader.get("cached") != b"new":
        assert time.monotonic() < deadline, "the cache keeps the old value"
        time.sleep(0.01)


def main():
    # With the library's default, and with each protocol version.
    for version in ({}, {"protocol": 2}, {"protocol": 3}):
        r = redis.Redis(HOST, PORT, **version, **SECURITY)
        for part in (commands, scans, pipelines, connection, threads):
            part(r)
    asyncio.run(asynchronous())
    client_side_cache(r)
    r.flushdb()
    print(f"redis-py {redis.__version__}: all well")


main()
