// `Library` runs the producer and the workers of one queue library as processes, and counts their jobs.
//
// Each library has a program in this directory. `PROGRAM produce URL` reads lines of `NUMBER BYTES KIND MILLISECONDS`,
// adds a job for each, and prints `added` or `refused`. `PROGRAM work URL` prints `ready`, and for each attempt
// `began NUMBER` and then `failed NUMBER` or `done NUMBER`. A job of the kind `scheduled` is due after 5 s, and a
// `retried` one fails at the end of its first attempt. The program of dramatiq has only `plain` jobs, and prints only
// `done`. The other programs read their settings from the examples of docs/job-queues.md and docs/rails.md.
"use strict";

const { spawn } = require("node:child_process");
const { openSync } = require("node:fs");
const { createInterface } = require("node:readline");
const { until } = require("./servers");

const { PYTHON, DIRECTORY } = process.env;
const PROGRAMS = {
  BullMQ: ["node", "bullmq_jobs.js"],
  Celery: [PYTHON, "celery_jobs.py"],
  dramatiq: [PYTHON, "dramatiq_jobs.py"],
  RQ: [PYTHON, "rq_jobs.py"],
  Sidekiq: ["ruby", "sidekiq_jobs.rb"],
};

const mixedKind = (number) => ["retried", "scheduled"][number % 5] ?? "plain";

const running = new Set();
process.on("exit", () => running.forEach((library) => library.stop()));

class Library {
  acknowledged = new Set();
  refused = 0;
  // The longest wait for an acknowledgement, including the refusals before it.
  longestAddMs = 0;
  // What happened to each job, and when.
  events = new Map();
  // How often each job has run.
  runs = new Map();
  workers = new Set();

  // `gid` is the group id of the workers; see network.js.
  constructor(name, url, gid) {
    this.gid = gid;
    this.name = name;
    this.log = openSync(`${DIRECTORY}/${name}.log`, "a");
    this.producer = this.start("produce", url);
    this.replies = createInterface(this.producer.stdout)[Symbol.asyncIterator]();
    running.add(this);
  }

  start(role, url, gid) {
    const [interpreter, program] = PROGRAMS[this.name];
    return spawn(interpreter, [`${__dirname}/${program}`, role, url], { gid, stdio: ["pipe", "pipe", this.log] });
  }

  // A worker that exits by itself starts again, as a pod does.
  startWorker(url) {
    const worker = this.start("work", url, this.gid).on("exit", () => this.workers.delete(worker) && this.startWorker(url));
    this.workers.add(worker);
    createInterface(worker.stdout).on("line", (line) => {
      const [word, number] = line.split(" ");
      if (word === "ready") worker.isReady = true;
      if (["began", "failed", "done"].includes(word)) this.record(Number(number), word);
      if (word === "done") this.runs.set(Number(number), (this.runs.get(Number(number)) ?? 0) + 1);
    });
  }

  async startWorkers(url, count) {
    while (this.workers.size < count) this.startWorker(url);
    await until(`the workers of ${this.name} are ready`, async () => [...this.workers].every((worker) => worker.isReady));
  }

  async replaceWorkers(url, signal, gid = this.gid) {
    const old = [...this.workers];
    this.killWorkers(signal);
    this.gid = gid;
    await this.startWorkers(url, old.length);
    await until(`the workers of ${this.name} have exited`, async () => old.every((worker) => (worker.exitCode ?? worker.signalCode) !== null));
  }

  killWorkers(signal = "SIGKILL") {
    this.workers.forEach((worker) => worker.kill(signal));
    this.workers.clear();
  }

  stop() {
    running.delete(this);
    this.killWorkers();
    this.producer.kill("SIGKILL");
  }

  // Returns whether the job was acknowledged.
  async add(number, bytes, kind = "plain", jobMs = 0) {
    this.addingSince ??= performance.now();
    this.record(number, "sent");
    this.producer.stdin.write(`${number} ${bytes} ${kind} ${jobMs}\n`);
    const { value, done } = await this.replies.next();
    if (done) throw new Error(`the producer of ${this.name} has exited`);
    if (value !== "added") {
      this.refused += 1;
      return false;
    }
    this.acknowledged.add(number);
    this.longestAddMs = Math.max(this.longestAddMs, performance.now() - this.addingSince);
    this.addingSince = undefined;
    return true;
  }

  record(number, word) {
    this.events.set(number, [...(this.events.get(number) ?? []), { word, time: new Date() }]);
  }

  history(number) {
    return this.events.get(number).map(({ word, time }) => `${word} ${time.toISOString()}`).join(", ");
  }

  // The acknowledged jobs that have not finished.
  get lost() {
    return [...this.acknowledged].filter((number) => !this.runs.has(number));
  }

  get missing() {
    return this.lost.length;
  }

  // The number of lost jobs that a worker was running.
  get interrupted() {
    return this.lost.filter((number) => this.events.get(number).at(-1).word === "began").length;
  }

  get repeated() {
    return [...this.runs.values()].filter((count) => count > 1).length;
  }

  // Waits until all jobs have run, or none has for longer than the libraries need to recover a dead worker's jobs.
  async drain() {
    for (let [quiet, before] = [0, -1]; this.missing > 0 && quiet < 60; before = this.runs.size) {
      await new Promise((resolve) => setTimeout(resolve, 1000));
      quiet = this.runs.size === before ? quiet + 1 : 0;
    }
  }
}

module.exports = { Library, mixedKind };
