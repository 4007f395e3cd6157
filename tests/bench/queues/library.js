// `Library` runs the producer and the workers of one queue library as processes, and counts their jobs.
//
// Each library has a program in this directory. `PROGRAM produce URL` reads lines of `NUMBER BYTES`, adds a job for
// each, and prints `added` or `refused`. `PROGRAM work URL` prints `done NUMBER` for each job that it has run.
"use strict";

const { spawn } = require("node:child_process");
const { openSync } = require("node:fs");
const { createInterface } = require("node:readline");

const { PYTHON, DIRECTORY } = process.env;
const PROGRAMS = { BullMQ: ["node", "bullmq_jobs.js"], Celery: [PYTHON, "celery_jobs.py"], dramatiq: [PYTHON, "dramatiq_jobs.py"], Sidekiq: ["ruby", "sidekiq_jobs.rb"] };

class Library {
  acknowledged = new Set();
  refused = 0;
  // How often each job has run.
  runs = new Map();
  workers = new Set();

  constructor(name, url) {
    this.name = name;
    this.log = openSync(`${DIRECTORY}/${name}.log`, "a");
    this.producer = this.start("produce", url);
    this.replies = createInterface(this.producer.stdout)[Symbol.asyncIterator]();
    process.on("exit", () => this.stop());
  }

  start(role, url) {
    const [interpreter, program] = PROGRAMS[this.name];
    return spawn(interpreter, [`${__dirname}/${program}`, role, url], { stdio: ["pipe", "pipe", this.log] });
  }

  // A worker that exits by itself starts again, as a pod does.
  startWorker(url) {
    const worker = this.start("work", url).on("exit", () => this.workers.delete(worker) && this.startWorker(url));
    this.workers.add(worker);
    createInterface(worker.stdout).on("line", (line) => {
      const [word, number] = line.split(" ");
      if (word === "done") this.runs.set(Number(number), (this.runs.get(Number(number)) ?? 0) + 1);
    });
  }

  killWorkers() {
    this.workers.forEach((worker) => worker.kill("SIGKILL"));
    this.workers.clear();
  }

  stop() {
    this.killWorkers();
    this.producer.kill("SIGKILL");
  }

  // Returns whether the job was acknowledged.
  async add(number, bytes) {
    this.producer.stdin.write(`${number} ${bytes}\n`);
    const { value, done } = await this.replies.next();
    if (done) throw new Error(`the producer of ${this.name} has exited`);
    if (value === "added") this.acknowledged.add(number);
    else this.refused += 1;
    return value === "added";
  }

  // The number of acknowledged jobs that have not run.
  get missing() {
    return [...this.acknowledged].filter((number) => !this.runs.has(number)).length;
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

module.exports = { Library };
