// Runs BullMQ, Celery and dramatiq through several bad days on three members: soak.js DAYS. scripts/soak provides their
// small volumes and memory limits.
//
// Each day, the leader is killed under load, all workers die, the backlog fills the volumes, and new workers work it off
// while the leader is killed again. The run fails if a member exits, a queue sticks, disk or memory keep growing, or
// BullMQ or dramatiq loses a job. Celery can lose the job that it has just popped when its worker or its member dies.
"use strict";

const assert = require("node:assert");
const { readFileSync, statfsSync } = require("node:fs");
const { createConnection, createServer } = require("node:net");
const { pipeline } = require("node:stream");
const { setTimeout: sleep } = require("node:timers/promises");
const { Library } = require("./library");
const { HOST, ask, group, kill, print, run, servers, until, whole } = require("./servers");

const DAYS = Number(process.argv[2]);
const SERVICE_PORT = 4300;
const URL = `redis://${HOST}:${SERVICE_PORT}`;
const MIB = 1 << 20;
// The times of each day at which Celery's worker loses its member or its life.
const FAULTS_A_DAY = 3;

// Gives each new connection to the next running member, as a Kubernetes Service does.
function serve() {
  let turn = 0;
  createServer({ noDelay: true }, (client) => {
    const port = [...servers.keys()][turn++ % servers.size];
    pipeline(client, createConnection({ port, host: HOST, noDelay: true }), client, () => {});
  }).listen(SERVICE_PORT, HOST);
}

// The highest figure of the running members, in MiB.
const highest = (bytesOf) => Math.round(Math.max(...[...servers].map(bytesOf)) / MIB);
const memory = () => highest(([, { pid }]) => 1024 * (/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0));
const disk = () =>
  highest(([port]) => {
    const { blocks, bfree, bsize } = statfsSync(`${process.env.DIRECTORY}/${port}`);
    return (blocks - bfree) * bsize;
  });

async function metric(series) {
  const text = await (await group.admin(await whole(), "/metrics")).text();
  return Number(text.split("\n").find((line) => line.startsWith(series)).split(" ")[1]);
}

async function killLeader() {
  const leader = await whole();
  await kill(leader);
  await sleep(3000);
  group.start(leader);
  await whole();
}

// Jobs have 100 bytes to 50 kB, and every hundredth has 2 MB.
async function produce(library, load) {
  while (!load.isOver) {
    const number = library.acknowledged.size + library.refused;
    const isAdded = await library.add(number, number % 100 === 99 ? 2e6 : [100, 2000, 2000, 50_000][number % 4]);
    await sleep(isAdded ? load.pauseMs : 200);
  }
}

async function day(libraries, report) {
  const load = { pauseMs: 30, isOver: false };
  const producing = Promise.all(libraries.map((library) => produce(library, load)));
  await sleep(10_000);
  await killLeader();
  await sleep(10_000);
  await report("leader killed");

  libraries.forEach((library) => library.killWorkers());
  load.pauseMs = 0;
  const before = libraries.map((library) => library.refused);
  const areRefused = () => libraries.every((library, index) => library.refused > before[index] + 20);
  await until("the volumes are full", async () => areRefused() && metric("kvs_engine_read_only"));
  await report("workers dead, full");

  load.pauseMs = 100;
  libraries.forEach((library) => library.startWorker(URL));
  await sleep(10_000);
  await killLeader();
  await report("leader killed again");
  load.isOver = true;
  await producing;
  await Promise.all(libraries.map((library) => library.drain()));
  await sleep(5000);
  return report("worked off");
}

run(async () => {
  assert(Number.isInteger(DAYS) && DAYS >= 2, "DAYS must be a whole number of at least 2");
  group.startAll();
  await whole();
  serve();
  const libraries = ["BullMQ", "Celery", "dramatiq"].map((name) => new Library(name, URL));
  libraries.forEach((library) => library.startWorker(URL));
  let peak = 0;
  setInterval(() => {
    servers.forEach((server, port) => assert(server.killed || (server.exitCode ?? server.signalCode) === null, `member ${port} has exited`));
    peak = Math.max(peak, memory());
  }, 100);

  print("", ["seconds", "backlog", "live MiB", "disk MiB", "memory MiB", "peak MiB"]);
  const evenings = [];
  for (let number = 1; number <= DAYS; number += 1) {
    const report = async (phase) => {
      const figures = { live: Math.round((await metric('kvs_engine_log_bytes{kind="live"}')) / MIB), disk: disk(), memory: memory() };
      const backlog = libraries.reduce((sum, library) => sum + library.missing, 0);
      print(`day ${number}: ${phase}`, [Math.round(process.uptime()), backlog, ...Object.values(figures), peak]);
      peak = 0;
      return figures;
    };
    evenings.push(await day(libraries, report));
  }

  print("", ["acknowledged", "refused", "lost", "run twice"]);
  libraries.forEach(({ name, acknowledged, refused, missing, repeated }) => print(name, [acknowledged.size, refused, missing, repeated]));
  for (const { name, missing } of libraries) assert(missing <= (name === "Celery" ? FAULTS_A_DAY * DAYS : 0), `${name} has lost jobs`);
  assert.equal(await ask(SERVICE_PORT, "LLEN", "celery"), 0, "Celery's queue is stuck");
  // The margins are for the jobs of dead workers, for the cycle of the replication log, and for caches.
  for (const [figure, margin] of Object.entries({ live: 16, disk: 64, memory: 64 })) {
    assert(evenings.at(-1)[figure] <= evenings[0][figure] + margin, `the figure "${figure}" keeps growing`);
  }
});
