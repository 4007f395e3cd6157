// rate-limiter-flexible against kvs-server: limit_flexible.js HOST PORT [PASSWORD]. Exits with an error if a check fails.
"use strict";

const assert = require("node:assert/strict");
const Redis = require("ioredis");
const { RateLimiterRedis, RateLimiterRes } = require("rate-limiter-flexible");
const { host, port, password, expires, run } = require("./common");

const storeClient = new Redis({ host, port: Number(port), password: password || undefined });

// Whether the limiter allows a request. The library rejects with a result if the limit is reached.
async function allows(limiter, user) {
  try {
    return Boolean(await limiter.consume(user));
  } catch (reason) {
    if (reason instanceof RateLimiterRes) return false;
    throw reason;
  }
}

async function main() {
  const hourly = new RateLimiterRedis({ storeClient, points: 10, duration: 3600 });
  const outcomes = await Promise.all(Array.from({ length: 30 }, () => allows(hourly, "alice")));
  assert.equal(outcomes.filter(Boolean).length, 10);
  assert.equal((await hourly.reward("alice", 23)).remainingPoints, 3);
  assert.equal((await hourly.get("alice")).consumedPoints, 7);
  await hourly.block("bob", 600);
  assert.equal(await allows(hourly, "bob"), false);
  assert.ok((await hourly.delete("alice")) && (await hourly.delete("bob")));

  const brief = new RateLimiterRedis({ storeClient, points: 1, duration: 1 });
  const began = performance.now();
  assert.ok(await allows(brief, "carol"));
  await expires(async () => !(await allows(brief, "carol")), began, 1000);
}

run(main, "rate-limiter-flexible");
