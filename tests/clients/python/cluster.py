"""The cluster client of redis-py through a failover and moves: cluster.py HOST PORT PASSWORD. See tests/bin/cluster-clients."""

import redis
from common import HOST, PASSWORD, PORT

clients = [redis.RedisCluster(host=HOST, port=PORT, password=PASSWORD, protocol=version) for version in (2, 3)]
for client in clients:
    client.delete("{py}a", "{py}b", "{py}stream")
    client.rpush("{py}b", "job")
    # The client asks the server for the keys of these commands.
    assert client.lmpop(2, "{py}a", "{py}b", direction="LEFT") == [b"{py}b", [b"job"]]
    client.xadd("{py}stream", {"field": "value"})
    assert len(client.xread({"{py}stream": 0})) == 1
    assert client.xinfo_stream("{py}stream")["length"] == 1
    assert client.eval("return redis.call('INCR', KEYS[1])", 1, "{py}a") == 1
    assert client.pipeline().set("py:1", 1).get("py:1").execute() == [True, b"1"]
    assert b"py:1" in set(client.scan_iter("py:*"))

clients[0].set("running:redis-py", 1)
count = 0
while not clients[0].exists("stop"):
    assert clients[count % 2].incr(f"py:count:{count % 7}") == count // 7 + 1
    count += 1
print(f"redis-py {redis.__version__}: {count} increments, each once")
