// Shows the depth of the queues, the age of their oldest jobs, and their trend while the page was open. Also shows the
// held jobs.
//
// Invariant: the history covers at most HISTORY_MS.

import { card, dot, element, muted, shape, table } from "./elements.js";
import { age, count } from "./format.js";

/** @typedef {import("./status").Queue} Queue */
/** @typedef {{time: number, depth: number}} Reading */

const HISTORY_MS = 300_000;
/** The trend is the change in this time. */
const TREND_MS = 60_000;
/** An older job is marked. */
const LATE_SECONDS = 60;
const [WIDTH, HEIGHT] = [100, 20];
const ABOUT_POPS =
  "Pops are the protected ones through this server, since its start. If they stay 0 on all members, check the name. " +
  "The name * stands for all other queues.";

/** The name as in the settings. @param {{database: number, key: string}} queue */
const nameOf = ({ database, key }) => (database || key.includes("=") ? `db${database}=${key}` : key);

/** A stream keeps its entries after their delivery, so its length says little. @param {Queue} queue */
const depthOf = ({ length, undelivered }) => undelivered ?? length;

export class QueueHistory {
  /** @type {Map<string, Reading[]>} */
  #readings = new Map();

  /** @param {import("./status").Status} status */
  add({ queues = [] }) {
    const time = Date.now();
    for (const queue of queues) {
      const recent = (this.#readings.get(nameOf(queue)) ?? []).filter((reading) => time - reading.time < HISTORY_MS);
      const depth = depthOf(queue);
      if (depth !== null) recent.push({ time, depth });
      this.#readings.set(nameOf(queue), recent);
    }
  }

  /** @param {import("./status").Status} status */
  card({ queues = [], redeliver, shards }) {
    if (queues.length === 0 && !redeliver) return undefined;
    const rows = queues.map((queue) => {
      const name = element("span", "address", nameOf(queue));
      const depth = depthOf(queue);
      if (depth === null) return [name, muted("unknown"), "", "", ""];
      const readings = this.#readings.get(nameOf(queue)) ?? [];
      const unit = queue.undelivered !== undefined && muted(" undelivered");
      return [name, element("span", "", count(depth), unit), trend(readings), line(readings), oldestJob(queue)];
    });
    const causes = `it is a string${shards?.map ? ", is on another shard," : ""} or can't be read now`;
    const hasUnknown = queues.some((queue) => depthOf(queue) === null);
    return card(
      "Queues",
      [],
      rows.length > 0 && table(["key", "waiting", "trend", "", "oldest job"], rows),
      hasUnknown && element("p", "muted", `A key is unknown if ${causes}.`),
      redeliver && table(["protected", "pops", "held", "returned", "abandoned"], redeliver.map(heldJobs)),
      redeliver && element("p", "muted", ABOUT_POPS),
    );
  }
}

/** @param {Queue} queue */
function oldestJob({ oldestJobAgeSeconds: seconds }) {
  if (!seconds) return "";
  return seconds < LATE_SECONDS ? `≥ ${age(seconds)}` : dot("warn", `≥ ${age(seconds)}`);
}

/** @param {import("./status").Redelivered} named */
function heldJobs(named) {
  const name = element("span", "address", nameOf(named));
  if (!named.jobs) return [name, count(named.protected), muted("unknown"), "", ""];
  const { held, returned, abandoned } = named.jobs;
  const marked = abandoned > 0 ? dot("warn", count(abandoned)) : "0";
  return [name, count(named.protected), count(held), count(returned), marked];
}

/** @param {Reading[]} readings at least one */
function trend(readings) {
  const last = readings[readings.length - 1];
  const first = readings.find(({ time }) => last.time - time <= TREND_MS) ?? last;
  const change = last.depth - first.depth;
  const span = age((last.time - first.time) / 1000);
  const isSteady = readings.every(({ time, depth }) => time < first.time || depth === last.depth);
  if (change === 0) return muted(isSteady ? "steady" : `±0 in ${span}`);
  return change > 0 ? dot("warn", `+${count(change)} in ${span}`) : dot("good", `−${count(-change)} in ${span}`);
}

/** A small plot from 0 to the highest depth. @param {Reading[]} readings at least one */
function line(readings) {
  const start = readings[0].time;
  const span = readings[readings.length - 1].time - start || 1;
  const top = Math.max(1, ...readings.map(({ depth }) => depth));
  const points = readings.map(
    ({ time, depth }) => `${((WIDTH * (time - start)) / span).toFixed(1)} ${(HEIGHT * (1 - depth / top)).toFixed(1)}`,
  );
  const viewBox = `0 0 ${WIDTH} ${HEIGHT}`;
  const svg = shape("svg", { class: "trend", viewBox, preserveAspectRatio: "none", "aria-hidden": "true" });
  svg.append(shape("path", { class: "first", d: `M${points.join("L")}` }));
  return svg;
}
