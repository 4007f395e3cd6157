"""django-redis on database 1: cache_django_redis.py HOST PORT [PASSWORD]. Exits with an error if a check fails."""

import time
from importlib.metadata import version

from common import SERVER, connect, expires
from django.conf import settings
from django.core.cache import cache

settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{SERVER}/1"}})


def values():
    cache.set_many({"page:1": {"title": "ü"}, "page:2": [2], "visits": 1}, timeout=600)
    assert cache.get_many(["page:1", "nobody"]) == {"page:1": {"title": "ü"}}
    assert cache.add("visits", 7) is False
    assert cache.incr("visits", 4) == 5 and cache.decr("visits") == 4 and 0 < cache.ttl("visits") <= 600
    assert cache.incr("new", ignore_key_check=True) == 1
    try:
        cache.incr("nobody")
    except ValueError:
        pass
    else:
        raise AssertionError("incr of a missing key raises no ValueError")
    assert cache.persist("visits") and cache.ttl("visits") is None
    assert cache.incr_version("visits") == 2 and cache.get("visits", version=2) == 4
    assert sorted(cache.keys("page:*")) == sorted(cache.iter_keys("page:*")) == ["page:1", "page:2"]
    assert cache.delete_pattern("page:*") == 2 and cache.get("page:1") is None
    with cache.lock("job", timeout=600):
        assert not cache.lock("job").acquire(blocking=False), "two workers hold the lock"
    assert not cache.has_key("job")
    began = time.monotonic()
    cache.set("short", "v", timeout=1)
    expires(lambda: cache.get("short"), began, 1)


database_0 = connect()
database_0.set("order", "kept")
values()
assert not database_0.exists(cache.make_key("new")), "a key of the cache is in database 0"
cache.clear()
assert cache.get("new") is None
assert database_0.getdel("order") == b"kept", "clearing the cache emptied database 0"
print(f"django-redis {version('django-redis')}: all well")
