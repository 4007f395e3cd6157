// Ages a store by so many weeks of work: main.js server|members WEEKS. scripts/soak provides its small volumes and
// memory limits. A week is a fixed number of requests (workloads.js) and events (stores.js), and ends with a sample of
// each figure (samples.js).
//
// The run fails if the median of a figure is higher in the last third than in the middle third, by more than its margin.
"use strict";

const assert = require("node:assert");
const { print, run } = require("../bench/queues/servers");
const { createFiles } = require("./clients");
const { survivorFigures } = require("./samples");
const { STORES } = require("./stores");
const { WORKLOADS } = require("./workloads");

// With fewer weeks, a third is shorter than the cycle of the Raft log.
const MIN_WEEKS = 18;
// An idle server that takes half a core has a busy loop, even if that does not grow.
const MAX_IDLE_CPU_MS = 500;

// The margin of each measure, given its median in the middle third.
const MARGINS = {
  // The allocator's free blocks, and bounded tables that fill too slowly for any test.
  "memory MiB": () => 4,
  // The sessions of one week, which may have expired only a moment ago.
  "hot keys KiB": () => 1024,
  // Segments come and go, each with a descriptor and a mapping.
  files: () => 3,
  descriptors: () => 3,
  "disk MiB": () => 16,
  mappings: () => 20,
  // Threads for blocking work end after some idle seconds.
  threads: () => 3,
  series: () => 0,
  // Keys that have expired, and holds that have ended, are removed in the background.
  keys: () => 50,
  // The retention deletes a base and its log at once.
  objects: () => 25,
  // These times depend on the other work of the machine.
  ms: (middle) => middle + 2000,
  "CPU ms": (middle) => middle / 2 + 100,
  "idle CPU ms": (middle) => middle / 2 + 20,
};

const round = (value) => Math.round(value * 10) / 10;

function median(values) {
  const sorted = [...values].sort((one, other) => one - other);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

// Prints the thirds of each figure, and returns the names of those that grow.
function growingFigures(title, samples) {
  const weeks = Math.floor(samples.length / 3);
  const thirds = [samples.slice(0, -2 * weeks), samples.slice(-2 * weeks, -weeks), samples.slice(-weeks)];
  const growing = [];

  print(title, ["first third", "middle third", "last third", "margin"]);
  for (const figure of Object.keys(samples[0])) {
    const [first, middle, last] = thirds.map((third) => median(third.map((sample) => sample[figure])));
    const margin = MARGINS[figure.split(": ")[1]](middle);
    const grows = !(last <= middle + margin);
    print(figure, [...[first, middle, last, margin].map(round), grows ? "GROWS" : "flat"]);
    if (grows) growing.push(figure);
  }
  return growing;
}

run(async () => {
  const store = STORES[process.argv[2]];
  const weeks = Number(process.argv[3]);
  assert(Number.isInteger(weeks) && weeks >= MIN_WEEKS, `WEEKS must be a whole number of at least ${MIN_WEEKS}`);
  const runWorkloads = (step) => Promise.all(WORKLOADS.map((workload) => workload[step]?.(store)));

  createFiles();
  await store.begin();
  await runWorkloads("begin");

  const samples = [];
  for (let week = 1; week <= weeks; week += 1) {
    const ofStore = await store.week(week, () => runWorkloads("week"));
    const sample = { ...(await survivorFigures(store)), ...ofStore };
    if (week === 1) console.log(`week, seconds, ${Object.keys(sample).join(", ")}`);
    console.log([week, process.uptime(), ...Object.values(sample)].map((value) => String(round(value)).padStart(7)).join(""));
    samples.push(sample);
  }
  await runWorkloads("end");

  const growing = growingFigures(store.name, samples);
  assert(growing.length === 0, `these figures keep growing: ${growing.join(", ")}`);
  assert(median(samples.map((sample) => sample["server: idle CPU ms"])) <= MAX_IDLE_CPU_MS, "the idle server is busy");
});
