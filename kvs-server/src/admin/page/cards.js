// Builds the cards that show the present state: how to connect, hints, the group, and the data of this server.

import { resourceOf, serverAt } from "./addresses.js";
import { bar, card, code, dot, element, facts, muted, table } from "./elements.js";
import { age, bytes, count, counted, exactTime, memberName, msSince, percent } from "./format.js";
import { isLate, volumeWarning } from "./verdict.js";

/** @typedef {import("./status").Status} Status */
/** @typedef {import("./metrics.js").Metrics} Metrics */

const SLOTS = 16384;
/** With more keys, the server estimates their types. */
const SAMPLED_KEYS = 256;
/** From this used share of the memory on, little is left for the page cache. */
const MEMORY_WARNING = 0.85;

/** @param {Status} status */
export function members({ replication: group }) {
  if (!group) return undefined;
  /** @param {string} address */
  const responds = (address) => group.unreachable.every((member) => member.address !== address);
  const hasLeader = group.leader && responds(group.leader) && group.notReady !== "no leader";
  /** @param {boolean} votes @param {boolean} leads */
  const role = (votes, leads) => {
    if (!votes) return dot("warn", "learner");
    return hasLeader ? dot("good", leads ? "leader" : "follower") : dot("warn", "without a leader");
  };
  const sorted = [...group.members].sort((one, other) => one.address.localeCompare(other.address));
  const rows = sorted.map(({ address, clientAddress, votes, lag }) => [
    element(
      "span",
      "address",
      element("div", "", memberName(address), address === group.address && muted(" (this one)")),
      clientAddress && element("div", "", muted("for clients: "), clientAddress),
    ),
    responds(address) ? role(votes, address === group.leader) : dot("bad", "unreachable"),
    hasLeader && lag !== undefined ? counted(lag, "entry", "entries") : muted("unknown"),
  ]);
  // Only the leader knows which members have caught up. Another member counts those that it reaches.
  const voters = group.members.filter(({ votes }) => votes);
  const reached = voters.filter(({ address }) => responds(address)).length - Math.floor(voters.length / 2) - 1;
  const spare = Math.min(group.spareMembers ?? reached, reached);
  const summary =
    spare < 0
      ? dot("bad", "no majority")
      : dot(
          spare ? "good" : "warn",
          spare ? `survives the loss of ${counted(spare, "member")}` : "the next failure stops it",
        );
  return card("Members", [summary], table(["member", "role", "lag"], rows));
}

/** The ranges in a text such as `0-99,200`. @param {string} slots */
const ranges = (slots) => [...slots.matchAll(/(\d+)-?(\d*)/g)].map(([, first, last]) => [+first, +(last || first)]);

/** @param {string} slots */
const size = (slots) => ranges(slots).reduce((sum, [first, last]) => sum + last - first + 1, 0);

/** @param {string} one @param {string} other */
const overlap = (one, other) => ranges(one).some(([a, b]) => ranges(other).some(([c, d]) => a <= d && c <= b));

/** @param {Status} status */
export function shards({ shards: own, addr }) {
  if (!own) return undefined;
  const {
    shards: all = [{ ...own, address: addr }],
    moving,
    withoutOwner = "",
    count: wanted,
  } = own.map ?? { count: own.count };
  const rows = all.map(({ number, address, slots }) => [
    element("span", "", `${number}`, number === own.number && muted(" (this one)")),
    element("span", "address", address),
    overlap(slots, withoutOwner)
      ? dot("bad", "unavailable")
      : dot(slots ? "good" : "warn", `${count(size(slots))} (${percent(size(slots) / SLOTS)})`),
  ]);
  const isSettled = own.map?.isSettled ?? (size(own.slots) === SLOTS && wanted <= 1);
  const copied = own.copiedRecords === undefined ? "" : `; ${counted(own.copiedRecords, "record")} copied`;
  const move =
    moving &&
    `Moving ${counted(size(moving.slots), "slot")} from shard ${moving.source} to shard ${moving.target}${copied}`;
  const summary = isSettled
    ? dot("good", "no move")
    : dot("warn", own.map || own.slots ? `changing to ${counted(wanted, "shard")}` : "waiting for the other shards");
  return card("Shards", [summary], table(["shard", "address", "slots"], rows), move && element("p", "", move));
}

/** @param {Status} status @param {Metrics} metrics */
export function keys(status, metrics) {
  if (status.keys === undefined)
    return card("Keys", [], muted(`The engine ${status.engine} reports no number of keys.`));
  // A type that the sample lacks may still exist, so no type is shown with 0.
  const types = [...metrics.by("kvs_engine_keys_by_type", "type")].filter(([, number]) => number > 0);
  types.sort((one, other) => other[1] - one[1]);
  const isEstimate = status.keys > SAMPLED_KEYS;
  const scope = status.shards?.map ? "in this shard" : "in all databases";
  return card(
    "Keys",
    [element("span", "", `${count(status.keys)} ${scope}`)],
    facts(types.map(([type, number]) => [type, `${isEstimate ? "about " : ""}${count(number)}`])),
    isEstimate && element("p", "muted", "From a sample, which can miss a rare type, such as a few queues."),
    !status.queues && element("p", "muted", "To see how many jobs wait, name their keys in the setting queues."),
  );
}

/** @param {Status} status @param {Metrics} metrics */
export function memory({ memoryBytes, memoryLimitBytes, indexBytes }, metrics) {
  if (!memoryBytes || !memoryLimitBytes) return undefined;
  const used = memoryBytes / memoryLimitBytes;
  return card(
    "Memory",
    [element("span", "", `${bytes(memoryBytes)} of ${bytes(memoryLimitBytes)}`)],
    bar([[used >= MEMORY_WARNING ? "warn" : "first", used]]),
    facts([
      ["index of the keys", bytes(indexBytes)],
      ["large collections", bytes(metrics.sum("kvs_engine_collection_memory_bytes"))],
      ["large requests", bytes(metrics.sum("kvs_in_flight_bytes"))],
    ]),
    indexBytes !== undefined && element("p", "muted", "The index must fit into memory."),
  );
}

/** @param {Status} status */
export function volume({ volume, diskBytes, liveBytes, deadBytes, readOnly }) {
  if (!volume) return undefined;
  const { capacityBytes, availableBytes } = volume;
  const used = 1 - availableBytes / capacityBytes;
  return card(
    "Volume",
    [element("span", "", `${percent(used)} of ${bytes(capacityBytes)} used`)],
    bar([[readOnly ? "bad" : used >= volumeWarning(capacityBytes) ? "warn" : "first", used]]),
    facts([
      ["free", bytes(availableBytes)],
      ["files and reserves", bytes(diskBytes)],
      ["live data", bytes(liveBytes)],
      ["reclaimable", bytes(deadBytes)],
    ]),
  );
}

/** @param {Status} status @param {Metrics} metrics */
export function compaction(status, metrics) {
  if (status.compacting === undefined) return undefined;
  const last = metrics.sum("kvs_compaction_last_success_timestamp_seconds");
  return card(
    "Compaction",
    [status.compacting ? dot("first", "running") : muted("idle")],
    facts([
      ["done since the start", count(status.compactions)],
      ["failed", status.compactionFailures ? dot("bad", count(status.compactionFailures)) : "0"],
      ["last one", last ? `${age(msSince(1000 * last) / 1000)} ago` : "none"],
      ["reclaimed", bytes(status.compactionReclaimedBytes)],
      ["backlog", bytes(status.compactionBacklogBytes)],
    ]),
  );
}

/** @param {Status} status */
export function archive({ replication }) {
  if (!replication?.archive) return undefined;
  const { rangeMs, gaps, lastGapMs, isHalted, formerDataMs, problem } = replication.archive;
  const fault = isHalted ? "halted" : rangeMs ? "late" : "no base yet";
  /** @param {number | undefined} at */
  const time = (at) => (at ? exactTime(at) : "none");
  return card(
    "Archive",
    [isLate(replication.archive) ? dot("warn", fault) : dot("good", "current")],
    facts([
      ["earliest restore", time(rangeMs?.[0])],
      ["latest restore", time(rangeMs?.[1])],
      ["gaps", gaps ? dot("warn", `${count(gaps)}, the last after ${time(lastGapMs?.[0])}`) : "none"],
    ]),
    formerDataMs
      ? element("p", "", `The store has other data now. The former data is archived up to ${time(formerDataMs)}.`)
      : undefined,
    problem && element("p", "", problem),
  );
}

/** @param {Status} status */
export function connect(status) {
  const { tls, authentication, store, shards } = status;
  const { address, flags } = serverAt(status);
  const url = `redis${tls ? "s" : ""}://${authentication ? "default:TOKEN@" : ""}${address}`;
  /** @type {[string, Node][]} */
  const ways = [
    [shards?.map ? "cluster clients" : "applications", code(url)],
    ["prompt", code(resourceOf(status) ? `kvs-client --store ${store}` : `kvs-client ${flags}`)],
  ];
  return card("Connect", [], facts(ways, "commands"));
}

/** The protections that this store lacks. They don't change the verdict. @param {Status} status */
export function hints({ replication, authentication, engine }) {
  /** @type {[string, string][]} */
  const lacks = [];
  // A server has no record of backups: another member may have served them.
  const copies = engine === "sled" ? "exports" : "backups";
  if (!replication?.archive) lacks.push(["no archive", `Unless you make ${copies}, deleted data can't be restored.`]);
  if (!authentication) lacks.push(["no authentication", "Every client can read and delete all keys."]);
  return lacks.length ? card("Before production", [], facts(lacks, "commands")) : undefined;
}
