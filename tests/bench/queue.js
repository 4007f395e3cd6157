// Counts the jobs of Sidekiq, Celery, BullMQ and RQ that are lost or repeated under faults: on three members with and
// without holds, and on Valkey with Sentinel. Also measures what the holds cost, and the pause of a failover.
//
//   queue.js JOBS [SCENARIO [SYSTEM]]    scripts/bench-queue runs it, and describes the arguments
//
// The run fails if a job is lost with the default settings, unless workers were killed. Rates and repeats never fail it.
"use strict";

const assert = require("node:assert");
const { setTimeout: sleep } = require("node:timers/promises");
const { workOff } = require("./queues/backlog");
const { cutOffLeader, freezeLeader, killFollower, killLeader, loseMajority, noFault, restartAll, stopWorkers, vanishWorkers } = require("./queues/faults");
const { LIBRARIES, countLosses } = require("./queues/losses");
const { Network } = require("./queues/network");
const { longestPause } = require("./queues/pause");
const { HOST, group, print, removeAll, run, whole } = require("./queues/servers");
const { valkey } = require("./queues/valkey");

const [JOBS, SCENARIO, SYSTEM] = [Number(process.argv[2]), ...process.argv.slice(3)];
// With fewer jobs, a round would end before its fault has an effect.
const MIN_JOBS = 1000;
const JOBS_PER_FAULT = 500;
const RATE_ROUNDS = 3;
const PAUSE_ROUNDS = 9;
// Celery is five times slower, so both libraries work for about the same time.
const RATE_JOBS = { Sidekiq: JOBS, Celery: Math.ceil(JOBS / 5) };
const STOPS = 20;
const SERVICE_PORT = 4300;
const PROBE_MS = 1000;

const members = { ...group, url: `redis://${HOST}:${SERVICE_PORT}` };
const SYSTEMS = {
  default: { ...members, name: "default settings" },
  none: { ...members, name: "holds turned off", flags: ["--redeliver", "none"] },
  valkey,
};

const cycle = (faults, length) => Array.from({ length }, (_, index) => faults[index % faults.length]);
const EACH_FAULT = [killLeader, killFollower, restartAll, freezeLeader, cutOffLeader];
const MORE_KILLS = [killLeader, killFollower, killLeader, killFollower, killLeader];
const SHORT = { jobMs: 20, pauseMs: 20, jobs: JOBS / 10 };
const LONG = { jobMs: 4000, pauseMs: 600, jobs: JOBS / 100 };
const SCENARIOS = {
  servers: { ...SHORT, jobs: JOBS, faults: cycle([...EACH_FAULT, ...MORE_KILLS], Math.max(EACH_FAULT.length, JOBS / JOBS_PER_FAULT)) },
  majority: { ...LONG, faults: cycle([loseMajority], 2) },
  vanish: { ...SHORT, faults: cycle([vanishWorkers], 2) },
  calm: { ...SHORT, faults: [noFault] },
  "calm-long": { ...LONG, faults: [noFault] },
  stops: { ...SHORT, jobs: JOBS, faults: cycle([stopWorkers], STOPS) },
  "stops-long": { ...LONG, faults: cycle([stopWorkers], 3) },
};

const chosen = (table, choice) => Object.entries(table).filter(([name]) => !choice || name === choice);

// Routes the Service to the members that are ready, or to all if none is.
async function serve(network) {
  const isReady = (port) => group.admin(port, "/readyz", { signal: AbortSignal.timeout(PROBE_MS) }).then(({ ok }) => ok, () => false);
  for (; ; await sleep(PROBE_MS)) {
    const states = await Promise.all(group.ports.map(isReady));
    network.route(SERVICE_PORT, group.ports.filter((_, index) => states[index] || !states.includes(true)));
  }
}

async function onEmpty(system, measure) {
  system.startAll();
  await whole(system);
  return measure().finally(removeAll);
}

// Returns the number of jobs that were lost with the default settings.
async function printLosses(network, title, scenario) {
  let lost = 0;
  print(title, ["acknowledged", "lost", "lost running", "repeated", "longest add, ms"]);
  for (const [, system] of chosen(SYSTEMS, SYSTEM)) {
    for (const library of await onEmpty(system, () => countLosses(system, network, scenario))) {
      const { name, acknowledged, missing, interrupted, repeated, longestAddMs } = library;
      print(`  ${name}, ${system.name}`, [acknowledged.size, missing, interrupted, repeated, Math.round(longestAddMs)]);
      if (system === SYSTEMS.default) lost += missing;
    }
  }
  return lost;
}

// The systems take turns, so that a change of the machine's speed affects both.
async function printRates() {
  print("rate", ["jobs/s without", "with", "ratio", "CPU ms without", "with"]);
  const names = LIBRARIES.filter((name) => name in RATE_JOBS);
  for (const name of cycle(names, names.length * RATE_ROUNDS)) {
    const measure = (system) => onEmpty(system, () => workOff(system, name, RATE_JOBS[name]));
    const [plain, held] = [await measure(SYSTEMS.none), await measure(SYSTEMS.default)];
    const fractions = [held.rate / plain.rate, plain.cpuMs, held.cpuMs].map((figure) => figure.toFixed(2));
    print(`  ${name}`, [Math.round(plain.rate), Math.round(held.rate), ...fractions]);
  }
}

async function printPauses() {
  const rows = [
    { name: "the leader is killed", system: members, signal: "SIGKILL", pauses: [] },
    { name: "the leader stops", system: members, signal: "SIGTERM", pauses: [] },
    { name: "Valkey's primary is killed", system: valkey, signal: "SIGKILL", pauses: [] },
  ];
  for (const { system, signal, pauses } of cycle(rows, rows.length * PAUSE_ROUNDS)) {
    pauses.push(await onEmpty(system, () => longestPause(system, signal)));
  }
  print("pause", ["median, ms", "longest, ms"]);
  for (const { name, pauses } of rows) {
    pauses.sort((one, other) => one - other);
    print(`  ${name}`, [pauses[Math.floor(PAUSE_ROUNDS / 2)], pauses.at(-1)].map(Math.round));
  }
}

const MEASUREMENTS = { rate: printRates, pause: printPauses };

run(async () => {
  assert(Number.isInteger(JOBS) && JOBS >= MIN_JOBS, `JOBS must be a whole number of at least ${MIN_JOBS}`);
  const choices = { ...SCENARIOS, ...MEASUREMENTS };
  assert(chosen(choices, SCENARIO).length > 0, `SCENARIO must be one of ${Object.keys(choices)}`);
  assert(chosen(SYSTEMS, SYSTEM).length > 0, `SYSTEM must be one of ${Object.keys(SYSTEMS)}`);
  const network = new Network();
  serve(network);

  const failed = [];
  for (const [title, scenario] of chosen(SCENARIOS, SCENARIO)) {
    if ((await printLosses(network, title, scenario)) > 0 && title !== "vanish") failed.push(title);
  }
  for (const [, measure] of chosen(MEASUREMENTS, SCENARIO)) await measure();
  assert(failed.length === 0, `jobs were lost with the default settings in: ${failed}; faults.log has their histories`);
});
