// Runs on three members what production runs at the same time: a named cache at its full size, BullMQ, an archive, backups to
// a slow target, and a member that is rebuilt. `copies.js ROUNDS` makes one backup and one rebuild in each round. The
// environment variable CLIENT names kvs-client.
//
// The run fails if a write is refused, a job is lost, a member exits, a backup fails, the archive has a gap, or the cache
// loses more than a quarter of its keys in a round.
"use strict";

const assert = require("node:assert");
const { once } = require("node:events");
const { rmSync } = require("node:fs");
const { createConnection, createServer } = require("node:net");
const { pipeline } = require("node:stream/promises");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");
const { Library } = require("./library");
const { HOST, execute, group, kill, print, run, servers, until } = require("./servers");

const { CLIENT, SERVER, DIRECTORY } = process.env;
const [ARCHIVED, BACKED_UP, REBUILT] = group.ports;
const PAGE = "p".repeat(100_000);
// The first eviction comes earlier, but the cache grows again when the replication log shrinks.
const FIRST_PAGES = 1600;
const PAUSE_MS = 50;
// The slow target takes this many bytes for each byte that the cache gets, so the test is as hard on every machine.
const TARGET_SPEED = 2;
let pages = 0;

const status = async (port) => (await group.admin(port, "/status")).json();
const archive = async () => (await status(ARCHIVED)).replication.archive;

// Returns an address at which the responses of a member arrive slowly.
async function slowLink(port) {
  async function* throttle(chunks) {
    let duePages = pages;
    for await (const chunk of chunks) {
      while (pages < duePages) await sleep(10);
      duePages += chunk.length / TARGET_SPEED / PAGE.length;
      yield chunk;
    }
  }
  const link = createServer((near) => pipeline(near, createConnection(port, HOST), throttle, near).catch(() => {}));
  await once(link.listen(0, HOST), "listening");
  return `${HOST}:${link.address().port}`;
}

async function backUp(address) {
  await execute(CLIENT, "backup", "copy", "--addr", address);
  await execute(SERVER, "verify", "--data-dir", "copy");
  rmSync(`${DIRECTORY}/copy`, { recursive: true });
}

function watch(server) {
  server.on("exit", () => assert(server.killed, "a member has exited"));
}

async function rebuild() {
  await kill(REBUILT);
  rmSync(`${DIRECTORY}/${REBUILT}/data`, { recursive: true });
  group.start(REBUILT);
  watch(servers.get(REBUILT));
  await until("the member is rebuilt", () => group.leaderOfAll());
}

run(async () => {
  group.flags = ["--cache-databases", "1", "--cache-only-expiring", "false", "--replication-archived", "true"];
  group.startAll();
  servers.forEach(watch);
  await until("the group is founded", () => group.leaderOfAll());
  const cache = new Redis({ host: HOST, port: ARCHIVED, db: 1 });
  let [fewestKeys, isOver] = [Infinity, false];
  // A refusal ends the run.
  const writePage = () => cache.set(`page:${pages++}`, PAGE);
  while (pages < FIRST_PAGES) await Promise.all(Array.from({ length: 10 }, writePage));

  const url = `redis://${HOST}:${BACKED_UP}`;
  const [queue, slowAddress] = [new Library("BullMQ", url), await slowLink(BACKED_UP)];
  queue.startWorker(url);
  execute(CLIENT, "archive", "archive", "--interval", "1s", "--addr", `${HOST}:${ARCHIVED}`);
  const repeat = async (step) => {
    for (let number = 0; !isOver; number += 1) await Promise.all([step(number), sleep(PAUSE_MS)]);
  };
  const countKeys = () => cache.dbsize().then((keys) => (fewestKeys = Math.min(fewestKeys, keys)));
  const load = Promise.all([writePage, countKeys, (number) => queue.add(number, 500)].map(repeat));

  print("", ["cache keys", "fewest keys", "written keys", "keys after"]);
  for (let round = 1; round <= Number(process.argv[2]); round += 1) {
    const [pagesBefore, keys] = [pages, await cache.dbsize()];
    fewestKeys = keys;
    await Promise.all([backUp(slowAddress), rebuild(), until("the archive has a base", async () => (await archive()).rangeMs)]);
    print(`copies, round ${round}`, [keys, fewestKeys, pages - pagesBefore, await cache.dbsize()]);
    assert(fewestKeys >= 0.75 * keys, "the copies have cost the cache more than a quarter of its keys");
  }
  const end = Date.now();
  await until("the archive has all rounds", async () => (await archive()).rangeMs[1] >= end);
  isOver = true;
  await load;
  await queue.drain();

  const faults = [queue.missing, queue.refused, (await archive()).gaps];
  print("", ["jobs", "lost jobs", "refused jobs", "archive gaps"]);
  print("copies", [queue.acknowledged.size, ...faults]);
  assert.deepEqual(faults, [0, 0, 0]);
});
