// Increments a counter and passes jobs through a queue until its input ends. Then checks that no acknowledged write is
// lost, and prints the longest pause.
//
//   node queue_and_counter.js HOST
const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");

async function main() {
  const redis = new Redis(4000, process.argv[2], { maxRetriesPerRequest: null, retryStrategy: () => 50 });
  redis.on("error", () => {});
  await redis.ping();
  console.log("connected");
  process.stdin.resume();
  const acknowledged = [];
  let [failures, longestPause, last] = [0, 0, performance.now()];
  for (; !process.stdin.readableEnded; await sleep(50)) {
    try {
      const job = await redis.incr("counter");
      await redis.rpush("waiting", job);
      acknowledged.push(job);
      await redis.lmove("waiting", "done", "LEFT", "RIGHT");
      [longestPause, last] = [Math.max(longestPause, performance.now() - last), performance.now()];
    } catch {
      failures += 1;
    }
  }
  const stored = new Set([...(await redis.lrange("waiting", 0, -1)), ...(await redis.lrange("done", 0, -1))]);
  for (const [index, job] of acknowledged.entries()) {
    assert(stored.has(String(job)), `job ${job} is lost`);
    assert(index === 0 || job > acknowledged[index - 1], `the counter went back to ${job}`);
  }
  assert(Number(await redis.get("counter")) >= acknowledged.at(-1));
  console.error(`${acknowledged.length} jobs, ${failures} failed requests, longest pause ${Math.round(longestPause)} ms`);
  redis.disconnect();
}

main();
