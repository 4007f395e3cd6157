// Runs Sidekiq on three members beside its neighbours: a cache that writes five times the volume, sessions that expire
// together, and broadcasts. `neighbours.js named` names the cache in the settings, and `neighbours.js unnamed` does not.
//
// The run fails if a job or a live session is lost, or a member exits. With a named cache, it also fails if a write is
// refused.
"use strict";

const assert = require("node:assert");
const { statfsSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");
const { Library, mixedKind } = require("./library");
const { HOST, group, print, run, servers, until } = require("./servers");

const IS_NAMED = process.argv[2] === "named";
const PAGE = "p".repeat(100_000);
const MESSAGE = "m".repeat(200_000);
const [LIVE_SESSIONS, EXPIRING_SESSIONS, SUBSCRIBERS] = [1000, 200_000, 300];
const SESSION_MS = 30_000;

const connect = () => new Redis({ ...group.connection, retryStrategy: () => null });
const numbers = (count, first = 0) => Array.from({ length: count }, (_, index) => first + index);
const state = { isOver: false, refused: 0, longestMs: 0 };

function countRefusal(error) {
  if (!error.message.startsWith("MISCONF")) throw error;
  state.refused += 1;
}

async function repeat(pauseMs, step) {
  for (let number = 0; !state.isOver; number += 1) await Promise.all([step(number), sleep(pauseMs)]);
}

async function storeSessions(client) {
  await Promise.all(numbers(LIVE_SESSIONS).map((number) => client.set(`live:${number}`, number, "EX", 3600)));
  const expiry = Date.now() + SESSION_MS;
  for (const first of numbers(EXPIRING_SESSIONS / 1000)) {
    await Promise.all(numbers(1000, first * 1000).map((number) => client.set(`session:${number}`, "s".repeat(40), "PXAT", expiry)));
  }
}

async function writeCache() {
  const { blocks, bsize } = statfsSync(`${process.env.DIRECTORY}/${group.ports[0]}`);
  const pages = Math.ceil((5 * blocks * bsize) / PAGE.length / 4);
  const write = async (writer) => {
    const client = connect();
    for (const page of numbers(pages)) {
      await Promise.all([client.set(`cache:${writer}:${page}`, PAGE, "EX", 3600).catch(countRefusal), sleep(20)]);
    }
  };
  await Promise.all(numbers(4).map(write));
}

// Pushes and pops as the client of a queue does, and records its longest wait.
async function probe(client) {
  for (const words of [["LPUSH", "probe", "job"], ["RPOP", "probe"]]) {
    const began = performance.now();
    await client.call(...words).catch(countRefusal);
    state.longestMs = Math.max(state.longestMs, performance.now() - began);
  }
}

run(async () => {
  group.flags = IS_NAMED ? ["--cache-prefixes", "cache:"] : [];
  group.startAll();
  await until("all members are ready", () => group.leaderOfAll());
  setInterval(() => servers.forEach((server, port) => assert.equal(server.exitCode ?? server.signalCode, null, `member ${port} has exited`)), 100);
  const [client, prober, publisher] = [connect(), connect(), connect()];
  await storeSessions(client);
  await Promise.all(numbers(SUBSCRIBERS).map(() => connect().subscribe("news")));
  const url = `redis://${HOST}:${group.ports[1]}`;
  const sidekiq = new Library("Sidekiq", url);
  sidekiq.startWorker(url);

  const load = [repeat(20, (number) => sidekiq.add(number, 500, mixedKind(number))), repeat(20, () => probe(prober)), repeat(5000, () => publisher.publish("news", MESSAGE))];
  await writeCache();
  state.isOver = true;
  await Promise.all(load);
  await sidekiq.drain();
  await until("the expired sessions are gone", async () => (await client.dbsize()) < EXPIRING_SESSIONS / 4);

  const sessions = await client.mget(numbers(LIVE_SESSIONS).map((number) => `live:${number}`));
  const [lostSessions, refused] = [sessions.filter((value) => value === null).length, state.refused + sidekiq.refused];
  const evicted = Number(/evicted_keys:(\d+)/.exec(await client.info("stats"))[1]);
  print("", ["jobs", "lost jobs", "lost sessions", "refused writes", "evicted keys", "longest wait ms"]);
  print(`the cache is ${process.argv[2]}`, [sidekiq.acknowledged.size, sidekiq.missing, lostSessions, refused, evicted, Math.round(state.longestMs)]);
  assert.equal(sidekiq.missing + lostSessions, 0, "a job or a session is lost");
  assert.deepEqual([refused > 0, evicted > 0], [!IS_NAMED, IS_NAMED], "refused writes and evicted keys");
});
