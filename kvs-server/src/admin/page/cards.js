// Builds the cards that show the present state: members, shards, keys, volume, compaction, archive, and how to connect.

import { bar, card, dot, element, facts, table } from "./elements.js";
import { age, bytes, count, counted, percent } from "./format.js";
import { isLate, volumeWarning } from "./verdict.js";

/** @typedef {import("./status").Status} Status */
/** @typedef {import("./metrics.js").Metrics} Metrics */

const SLOTS = 16384;

/** @param {string} text */
const muted = (text) => element("span", "muted", text);

/** @param {Status} status */
export function members({ replication: group }) {
  if (!group) return undefined;
  /** @param {string} address */
  const responds = (address) => group.unreachable.every((member) => member.address !== address);
  const sorted = [...group.members].sort((one, other) => one.address.localeCompare(other.address));
  const rows = sorted.map(({ address, votes, missingEntries }) => {
    const [isOwn, leads] = [address === group.address, address === group.leader];
    const lag = missingEntries ?? (leads ? 0 : isOwn ? group.lag : undefined);
    return [
      // The first part of a pod's address is its name.
      element("span", "address", address.replace(/^([a-z][^.]*)\..*\.svc\b.*/, "$1"), isOwn && muted(" (this one)")),
      responds(address)
        ? dot(votes ? "good" : "warn", leads ? "leader" : votes ? "follower" : "learner")
        : dot("bad", "unreachable"),
      // A new leader has no measure of a member that it has never reached.
      !responds(address)
        ? muted("unknown")
        : lag === undefined
          ? muted("see the leader")
          : counted(lag, "entry", "entries"),
    ];
  });
  // Only the leader knows which members have caught up. Another member counts those that it reaches.
  const voters = group.members.filter(({ votes }) => votes);
  const reached = voters.filter(({ address }) => responds(address)).length - Math.floor(voters.length / 2) - 1;
  const spare = Math.min(group.spareMembers ?? reached, reached);
  const summary =
    spare < 0
      ? dot("bad", "no majority")
      : dot(spare ? "good" : "warn", spare ? `${counted(spare, "member")} may fail` : "the next failure stops it");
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
  const types = [...metrics.by("kvs_engine_keys_by_type", "type")].sort((one, other) => other[1] - one[1]);
  const scope = status.shards?.map ? "in this shard" : "in all databases";
  return card(
    "Keys",
    [element("span", "", `${count(status.keys)} ${scope}`)],
    facts(types.map(([type, number]) => [type, count(number)])),
    status.keys > 256 && element("p", "muted", "The types are estimated from a sample."),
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
      ["last one", last ? `${age(Date.now() / 1000 - last)} ago` : "none"],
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
  const time = (at) => (at ? new Date(at).toLocaleString(undefined, { timeZoneName: "short" }) : "none");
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
export function connect({ addr, tls, authentication, store, shards }) {
  const [, bound, port] = /^(.*):(\d+)$/.exec(addr) ?? [];
  const isOnAllAddresses = bound === "0.0.0.0" || bound === "[::]";
  // The operator names a store NAMESPACE/NAME, and its Service has the same name.
  const [, namespace, name] = (isOnAllAddresses && /^([\w-]+)\/([\w-]+)$/.exec(store ?? "")) || [];
  const host = name ? `${name}.${namespace}.svc` : isOnAllAddresses ? location.hostname : bound;
  const url = `redis${tls ? "s" : ""}://${authentication ? "default:TOKEN@" : ""}${host}:${port}`;
  const flags = `${tls ? " --tls-ca CA_FILE" : ""}${authentication ? " --token-file TOKEN_FILE" : ""}`;
  /** @param {string} text */
  const code = (text) => element("code", "", text);
  /** @type {[string, Node][]} */
  const ways = [
    [shards?.map ? "cluster clients" : "applications", code(url)],
    ["prompt", code(name ? `kvs-client --store ${store}` : `kvs-client --addr ${host}:${port}${flags}`)],
  ];
  return card("Connect", [], facts(ways, "commands"));
}
