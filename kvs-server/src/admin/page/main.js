// Reads /status and /metrics every second, and shows them.
//
// Invariant: while the server does not answer, the page shows none of its earlier figures.

import * as cards from "./cards.js";
import { element, show } from "./elements.js";
import { events } from "./events.js";
import { age, clock, followClockOf, memberName } from "./format.js";
import { Metrics } from "./metrics.js";
import { History } from "./plots.js";
import { QueueHistory } from "./queues.js";
import { banner, judge } from "./verdict.js";

const INTERVAL_MS = 1000;
/** A server that takes longer counts as not answering. */
const TIMEOUT_MS = 3000;

const history = new History();
const queues = new QueueHistory();
const figures = /** @type {HTMLElement} */ (document.getElementById("figures"));
/** @type {number | undefined} */
let answeredAt;
/** The name of the server in its last answer. */
let name = location.host;

/** @param {string} path is relative, so that the page works behind a proxy */
async function get(path) {
  const response = await fetch(path, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (!response.ok) throw new Error(`${path} answers ${response.status}`);
  followClockOf(response);
  return response;
}

/** @returns {Promise<[import("./status").Status, string] | undefined>} */
const read = () =>
  Promise.all([get("status").then((it) => it.json()), get("metrics").then((it) => it.text())]).catch(() => undefined);

/** @param {import("./verdict.js").Verdict} verdict */
function announce(verdict) {
  document.title = `${name} · ${verdict[1]} · Aryavarth KVS`;
  show("verdict", [banner(verdict)]);
}

/** @param {import("./status").Status} status @param {Metrics} metrics */
function showState(status, metrics) {
  const { store, version, commit, engine, pool, uptimeSeconds, replication, addr } = status;
  const own = replication?.members.find(({ address }) => address === replication.address);
  name = replication ? memberName(own?.clientAddress ?? addr) : (store ?? addr);
  const parts = [
    store !== name && store,
    `version ${version}${commit ? ` (${commit})` : ""}`,
    `engine ${engine}`,
    `pool ${pool}`,
    `up for ${age(uptimeSeconds)}`,
  ];
  const unbroken = parts.flatMap((part) => (part ? [part.replaceAll(" ", "\u00a0")] : []));
  show("server", [element("strong", "", name), element("span", "", ` · ${unbroken.join(" · ")}`)]);
  announce(judge(status));
  history.add(metrics);
  queues.add(status);
  show("activity", [queues.card(status), events(status)]);
  show("group", [cards.members(status), cards.shards(status), cards.archive(status)]);
  show("plots", history.cards());
  show("data", [
    cards.keys(status, metrics),
    cards.memory(status, metrics),
    cards.volume(status),
    cards.compaction(status, metrics),
  ]);
  show("connect", [cards.connect(status), cards.hints(status)]);
  // A server that opens its data has no figures yet.
  figures.hidden = status.state === "starting";
  answeredAt = Date.now();
}

function showOutage() {
  history.interrupt();
  figures.hidden = true;
  show("server", [element("strong", "", name)]);
  const since = answeredAt === undefined ? undefined : `The last answer of ${name} came at ${clock(answeredAt)}.`;
  announce([
    "bad",
    "The server does not answer",
    since,
    "It may have stopped, or a port-forward may have ended. This page keeps trying.",
  ]);
}

for (;;) {
  const answers = await read();
  if (answers) showState(answers[0], new Metrics(answers[1]));
  else showOutage();
  // A browser slows down the timers of a hidden tab, so showing the tab ends the pause.
  await new Promise((resolve) => {
    document.onvisibilitychange = resolve;
    setTimeout(resolve, INTERVAL_MS);
  });
}
