// redlock 5, 4 and 3 against kvs-server: lock_redlock.js HOST PORT [PASSWORD]. Exits with an error if a check fails.
"use strict";

const assert = require("node:assert/strict");
const { fork } = require("node:child_process");
const { once } = require("node:events");
const Redis = require("ioredis");
const { host, port, password, run } = require("./common");

const redis = new Redis({ host, port: Number(port), password: password || undefined });
const settings = { retryCount: 5000, retryDelay: 5, retryJitter: 5 };

// Takes seats one by one. Without the lock, two workers would read the same number.
async function book(redlock, seats) {
  for (let seat = 0; seat < seats; seat += 1) {
    const lock = await redlock.acquire(["hall"], 30_000);
    await redis.set("seats", (await redis.get("seats")) - 1);
    await redlock.release(lock);
  }
}

async function check(Redlock) {
  const redlock = new Redlock([redis], settings);
  await redis.set("seats", 40);
  await Promise.all([book(redlock, 20), book(redlock, 20)]);
  assert.equal(await redis.getdel("seats"), "0", "two workers held the lock at the same time");

  // A worker dies while it holds the lock. The next worker acquires the lock when it expires.
  const holder = fork(__filename, [host, port, password, "hold"]);
  const [began] = await once(holder, "message");
  holder.kill("SIGKILL");
  let lock = await redlock.acquire(["job"], 5000);
  assert.ok(Date.now() - began > 990, "the lock expired too early");

  lock = await lock.extend(60_000);
  assert.ok((await redis.pttl("job")) > 50_000, "extend did not change the timeout");
  const impatient = new Redlock([redis], { retryCount: 0 });
  await assert.rejects(impatient.acquire(["free", "job"], 1000), "one of two resources is locked");
  assert.equal(await redis.exists("free"), 0, "a refused lock leaves a key");
  await redis.set("job", "another worker");
  await assert.rejects(impatient.release(lock), "release deleted the lock of another worker");
  assert.equal(await redis.getdel("job"), "another worker");
}

// Version 3 locks one resource at a time.
async function checkVersion3() {
  const redlock = new (require("redlock-3"))([redis], { retryCount: 0 });
  const lock = await redlock.lock("job", 30_000);
  await assert.rejects(redlock.lock("job", 30_000), "two workers hold the lock");
  await lock.extend(90_000);
  assert.ok((await redis.pttl("job")) > 30_000, "extend did not change the timeout");
  await lock.unlock();
  assert.equal(await redis.exists("job"), 0, "unlock leaves the key");
}

async function main() {
  for (const name of ["redlock", "redlock-4"]) {
    const library = require(name);
    await check(library.default ?? library);
  }
  await checkVersion3();
}

async function hold() {
  const began = Date.now();
  await new (require("redlock").default)([redis], settings).acquire(["job"], 1000);
  process.send(began);
}

if (process.argv[5] === "hold") {
  hold();
} else {
  run(main, "redlock");
}
