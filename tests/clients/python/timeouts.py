"""redis-py with the timeouts of docs/connect.md, behind node/silent_proxy.js: timeouts.py HOST PORT [PASSWORD]."""

import redis
from common import HOST, PASSWORD, PORT

store = redis.Redis(host=HOST, port=PORT, password=PASSWORD, socket_connect_timeout=2, socket_timeout=10)
assert store.incr("python:silence-1") == 2, "the write is not resent"
assert store.blpop("python:silence-2", 1) is None

subscriber = store.pubsub()
subscriber.subscribe("python:news")
assert subscriber.get_message(timeout=60)["type"] == "subscribe"
subscriber.ping("silence-3")
assert subscriber.get_message(timeout=10) is None
subscriber.close()
subscriber.subscribe("python:news")
assert subscriber.get_message(timeout=60)["type"] == "subscribe"
print(f"redis-py {redis.__version__}: all well")
