// Measures how long writes pause when the leader exits.
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");
const { HOST, kill, until, whole } = require("./servers");

const RETRY_MS = 2;
const WRITES = 20;

// Returns the longest time without an acknowledgement, in milliseconds. A client on each of the other servers writes
// all the time, so no system needs time to find its new leader.
async function longestPause(system, signal) {
  const leader = await whole(system);
  const times = [];
  let isDone = false;
  const write = async (port) => {
    const client = new Redis({ host: HOST, port, retryStrategy: () => RETRY_MS }).on("error", () => {});
    while (!isDone) await client.set("key", "value").then(() => times.push(performance.now()), () => sleep(RETRY_MS));
    client.disconnect();
  };
  const writers = system.ports.filter((port) => port !== leader).map(write);
  // The signal must come at any point between two heartbeats.
  await sleep(300 + 1000 * Math.random());
  const first = times.push(performance.now());
  await kill(leader, signal);
  const enough = times.length + WRITES;
  await until("writes continue", async () => times.length > enough);
  isDone = true;
  await Promise.all(writers);
  return Math.max(...times.slice(first).map((time, index) => time - times[first + index - 1]));
}

module.exports = { longestPause };
