// Counts the jobs of BullMQ and Celery that are lost or run twice while leaders are killed: on three members, and
// on Valkey with a replica and three Sentinels.
//
//   queue.js JOBS    scripts/bench-queue runs it
//
// Each round adds a share of the jobs. When half of them are acknowledged, the leader gets SIGKILL. It starts again
// after the round, and the next round begins when it has caught up. Both systems fsync before they acknowledge.
"use strict";

const { Queue, Worker } = require("bullmq");
const { Library } = require("./queues/library");
const { group, kill, print, run, servers, until, valkey } = require("./queues/servers");

const JOBS = Number(process.argv[2]);
const KILLS = 10;
// How many jobs are being added at the same time, and how many are being run.
const CONCURRENCY = 16;
// A job whose worker never got it returns to the queue when its lock expires, after BullMQ's default of 30 s.
const RECOVERY = { stalledInterval: 5000, maxStalledCount: KILLS };

// Each of these functions starts the workers of a library. An application repeats an `add` that failed.
const libraries = {
  // The job's id prevents a duplicate.
  BullMQ(system) {
    const [runs, connection] = [new Map(), { ...system.connection, retryStrategy: () => 50 }];
    // Both report each lost connection as an error.
    const queue = new Queue("jobs", { connection }).on("error", () => {});
    const work = async ({ data: { number } }) => void runs.set(number, (runs.get(number) ?? 0) + 1);
    const worker = new Worker("jobs", work, { connection, concurrency: CONCURRENCY, ...RECOVERY }).on("error", () => {});
    const finish = async () => {
      await until("the queue is empty", async () => (await queue.getJobCountByTypes("waiting", "active")) === 0);
      await Promise.all([worker.close(), queue.close()]);
    };
    return { runs, finish, producers: CONCURRENCY, add: (number) => queue.add("job", { number }, { jobId: `job-${number}` }) };
  },
  // Celery pops with BRPOP. Its three workers begin on different members.
  Celery(system) {
    const library = new Library("Celery", system.broker(0));
    [0, 1, 2].forEach((number) => library.startWorker(system.broker(number)));
    const finish = () => library.drain().then(() => library.stop());
    return { runs: library.runs, finish, producers: 1, add: (number) => library.add(number, 0) };
  },
};

async function measure(system, { runs, finish, producers, add }) {
  const waits = new Map();
  for (let round = 0; round < KILLS; round += 1) {
    const leader = await until(`${system.name}: all servers are ready`, () => system.leaderOfAll());
    const numbers = [...Array(JOBS).keys()].filter((number) => number % KILLS === round);
    const killAt = waits.size + Math.floor(numbers.length / 2);
    const producer = async () => {
      while (numbers.length > 0) {
        const [number, began] = [numbers.shift(), performance.now()];
        await until("a job is acknowledged", () => add(number));
        if (waits.set(number, performance.now() - began).size === killAt) await kill(leader);
      }
    };
    await Promise.all(Array.from({ length: producers }, producer));
    system.start(leader);
  }
  await finish();

  const lost = [...waits.keys()].filter((number) => !runs.has(number));
  const repeated = [...runs.values()].filter((count) => count > 1);
  const longest = [...waits.values()].reduce((one, other) => Math.max(one, other));
  return [waits.size, runs.size, lost.length, repeated.length, Math.round(longest)];
}

run(async () => {
  // With fewer jobs, a round could end before the next leader has acknowledged one.
  if (!Number.isInteger(JOBS) || JOBS < 40 * KILLS) throw new Error(`JOBS must be a whole number of at least ${40 * KILLS}`);
  print(`${JOBS} jobs, ${KILLS} kills`, ["acknowledged", "run", "lost", "run twice", "longest add, ms"]);
  for (const system of [group, valkey]) {
    system.startAll();
    for (const [name, start] of Object.entries(libraries)) {
      await until(`${system.name}: all servers are ready`, () => system.leaderOfAll());
      print(`${name}: ${system.name}`, await measure(system, start(system)));
    }
    await Promise.all([...servers.keys()].map(kill));
  }
});
