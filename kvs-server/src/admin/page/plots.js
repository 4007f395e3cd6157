// Keeps the counters since the page was opened, and plots their rates.
//
// Invariants: no line crosses an outage or a restart of the server. The history has at most MAX_READINGS readings.

import { card, dot, element, shape } from "./elements.js";
import { clock, count, percent, seconds } from "./format.js";
import { quantile } from "./metrics.js";

/** At this number, every second reading is dropped. The counters are cumulative, so the rates stay exact. */
const MAX_READINGS = 600;
const [WIDTH, HEIGHT] = [1000, 100];

/** The requests of the archiver, of backups and of health checks. Their durations have the label `other`. */
const OWN_REQUESTS = /\bop="(backup|info|ping|other)"/;

/** @param {import("./metrics.js").Metrics} all @param {number} run changes with each outage */
function readingOf(all, run) {
  const metrics = all.without(OWN_REQUESTS);
  const outcomes = metrics.by("kvs_requests_total", "outcome");
  return {
    time: Date.now(),
    run: `${run} ${metrics.sum("process_start_time_seconds")}`,
    requests: metrics.sum("kvs_requests_total"),
    refused: outcomes.get("refused") ?? 0,
    failed: outcomes.get("failed") ?? 0,
    busy: metrics.sum("kvs_pool_busy_seconds_total") / (metrics.sum("kvs_pool_workers") || 1),
    clients: metrics.by("kvs_connections", "listener").get("client") ?? 0,
    blocked: metrics.sum("kvs_blocked_clients"),
    latency: metrics.buckets("kvs_request_duration_seconds"),
    fsync: metrics.buckets("kvs_wal_fsync_duration_seconds"),
  };
}

/** @typedef {ReturnType<typeof readingOf>} Reading */
/** @typedef {(before: Reading, now: Reading) => number | undefined} Measure */
/** @typedef {[name: string, tone: string, measure: Measure]} Line */
/** @typedef {[title: string, format: import("./format.js").Format, leastTop: number, lines: Line[]]} Plot */

/** @param {"requests" | "refused" | "failed" | "busy"} counter @returns {Measure} */
const rate = (counter) => (before, now) => (now[counter] - before[counter]) / ((now.time - before.time) / 1000);

/** @param {"latency" | "fsync"} histogram @returns {Line[]} */
const quantiles = (histogram) => [
  ["p50", "first", (before, now) => quantile(before[histogram], now[histogram], 0.5)],
  ["p99", "second", (before, now) => quantile(before[histogram], now[histogram], 0.99)],
];

/** @type {Line[]} */
const ERRORS = [
  ["refused", "warn", rate("refused")],
  ["failed", "bad", rate("failed")],
];

/** @type {Line[]} */
const CLIENTS = [
  ["open", "first", (_, now) => now.clients],
  ["blocked", "second", (_, now) => now.blocked],
];

/** @type {Plot[]} */
const PLOTS = [
  ["Requests/s", count, 10, [["", "first", rate("requests")]]],
  ["Errors/s", count, 1, ERRORS],
  ["Latency", seconds, 1e-4, quantiles("latency")],
  ["Fsync time", seconds, 1e-4, quantiles("fsync")],
  ["Pool load", percent, 0.1, [["busy", "first", rate("busy")]]],
  ["Connections", count, 5, CLIENTS],
];

export class History {
  /** @type {Reading[]} */
  #readings = [];
  /** The least time between two readings, except the latest, in milliseconds. */
  #spacing = 0;
  #run = 0;

  /** @param {import("./metrics.js").Metrics} metrics */
  add(metrics) {
    const [before, last] = this.#readings.slice(-2);
    if (last && last.time - before.time < this.#spacing) this.#readings.pop();
    const length = this.#readings.push(readingOf(metrics, this.#run));
    if (length < MAX_READINGS) return;
    this.#readings = this.#readings.filter((_, index) => index % 2 === 0);
    this.#spacing = (Date.now() - this.#readings[0].time) / this.#readings.length;
  }

  /** Records that the server did not answer. */
  interrupt() {
    this.#run++;
  }

  cards() {
    return PLOTS.map((plot) => draw(plot, this.#readings));
  }
}

/** @param {Plot} plot @param {Reading[]} readings at least one */
function draw([title, format, leastTop, lines], readings) {
  const [start, end] = [readings[0].time, readings[readings.length - 1].time];
  const values = lines.map(([, , measure]) =>
    readings
      .slice(1)
      .map((now, index) => (readings[index].run === now.run ? measure(readings[index], now) : undefined)),
  );
  const top = roundedUp(Math.max(leastTop, ...values.flat().map((value) => value ?? 0)));
  const xs = readings.map(({ time }) => ((WIDTH * (time - start)) / (end - start || 1)).toFixed(1));
  const svg = shape("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" });
  svg.append(shape("path", { class: "grid", d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${WIDTH}`).join("") }));
  lines.forEach(([, tone], line) => {
    let [stroke, area] = ["", ""];
    (lines === ERRORS ? peaks(values[line]) : values[line]).forEach((value, index, all) => {
      if (value === undefined) return;
      const y = (HEIGHT * (1 - value / top)).toFixed(1);
      // A value describes the time since the reading before it.
      const begin = all[index - 1] === undefined ? `${xs[index]} ${y}` : "";
      stroke += `${begin && `M${begin}`}L${xs[index + 1]} ${y}`;
      area += `${begin && `M${xs[index]} ${HEIGHT}L${begin}`}L${xs[index + 1]} ${y}`;
      if (all[index + 1] === undefined) area += `V${HEIGHT}Z`;
    });
    if (line === 0) svg.append(shape("path", { class: `area ${tone}`, d: area }));
    svg.append(shape("path", { class: tone, d: stroke }));
  });
  return card(
    title,
    lines.map(([name, tone], line) => {
      const latest = values[line].at(-1);
      return dot(lines === ERRORS && !latest ? "quiet" : tone, `${name} ${format(latest)}`.trim());
    }),
    element("div", "plot", element("div", "scale", format(top)), svg),
    element("div", "axis", element("span", "", clock(start)), element("span", "", clock(end))),
  );
}

/** Leaves out each zero that is not beside another value. @param {(number | undefined)[]} values */
const peaks = (values) =>
  values.map((value, index) => (value || values[index - 1] || values[index + 1] ? value : undefined));

/** The next number that begins with 1, 2 or 5. @param {number} value */
function roundedUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find((digit) => digit * power >= value) ?? 10);
}
