// redis-semaphore against kvs-server: lock_semaphore.js HOST PORT [PASSWORD]. Exits with an error if a check fails.
// It tests the mutexes.
"use strict";

const assert = require("node:assert/strict");
const Redis = require("ioredis");
const { Mutex, RedlockMutex } = require("redis-semaphore");
const { host, port, password, expires, run } = require("./common");

const redis = new Redis({ host, port: Number(port), password: password || undefined });
const settings = { lockTimeout: 600_000, acquireTimeout: 60_000, retryInterval: 2 };

// Takes seats one by one. Without the lock, two workers would read the same number.
async function book(create, seats) {
  for (let seat = 0; seat < seats; seat += 1) {
    const mutex = create("hall", settings);
    await mutex.acquire();
    await redis.set("seats", (await redis.get("seats")) - 1);
    await mutex.release();
  }
}

async function check(create) {
  await redis.set("seats", 40);
  await Promise.all([book(create, 20), book(create, 20)]);
  assert.equal(await redis.getdel("seats"), "0", "two workers held the lock at the same time");

  // The holder refreshes its lock in the background.
  const holder = create("job", { ...settings, refreshInterval: 50 });
  await holder.acquire();
  await redis.pexpire("mutex:job", 100_000);
  await expires(async () => (await redis.pttl("mutex:job")) <= 100_000, performance.now(), 0);
  assert.equal(await create("job", { acquireAttemptsLimit: 1 }).tryAcquire(), false, "two workers hold the lock");
  await holder.release();

  // A worker whose lock has expired can't release the lock of the next one.
  const [late, next] = [create("job", { lockTimeout: 200, refreshInterval: 0 }), create("job", settings)];
  await late.acquire();
  await next.acquire();
  await late.release();
  assert.equal(await redis.get("mutex:job"), next.identifier);
  await next.release();
  assert.equal(await redis.exists("mutex:job"), 0, "release leaves the key");
}

run(async () => {
  await check((key, options) => new Mutex(redis, key, options));
  await check((key, options) => new RedlockMutex([redis], key, options));
}, "redis-semaphore");
