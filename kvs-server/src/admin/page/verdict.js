// Decides the sentence at the top of the page: whether the server is ready, or why not.

import { element } from "./elements.js";
import { recentFlush } from "./events.js";
import { counted, msSince, percent } from "./format.js";

/** @typedef {[tone: string, title: string, ...details: (string | null | undefined)[]]} Verdict */

/** From this used share of a volume on, the page warns, as the alert KvsDiskSpaceLow does. @param {number} bytes */
export const volumeWarning = (bytes) =>
  Math.min(0.85, 1 - (Math.min(bytes / 8, 256 * 2 ** 20) + Math.max(bytes / 10, 16 * 2 ** 20)) / bytes);

/** Whether an archive lacks the present data. @param {import("./status").Archive} archive */
export const isLate = ({ rangeMs, isHalted }) => isHalted || !rangeMs || msSince(rangeMs[1]) > 120_000;

/** @type {Record<string, Verdict>} */
const STATES = {
  starting: ["warn", "Not ready: starting", "The server is opening its data."],
  draining: ["warn", "Not ready: shutting down", "The server is finishing its pending requests."],
  failed: ["bad", "Not ready: the storage has failed", "The server is exiting. Its log has the cause."],
  missing_files: ["bad", "Not ready: data files are missing", "Back up the store now; the next start would fail."],
};

/** @param {import("./status").Status} status @returns {Verdict} */
export function judge(status) {
  const { state, replication, shards, readOnly, damagedSegments, volume, sync } = status;
  if (state !== "ready") return STATES[state] ?? ["bad", `Not ready: ${state}`];
  const silent = replication?.unreachable.map(({ message }) => message) ?? [];
  const ofGroup = [replication?.problem, ...silent];
  const ofShards = shards?.problem ?? shards?.map?.problem;
  const used = volume ? 1 - volume.availableBytes / volume.capacityBytes : 0;
  if (replication?.notReady) return ["bad", `Not ready: ${replication.notReady}`, ...ofGroup];
  if (replication && !replication.leader) return ["warn", "Electing a leader", "Requests wait meanwhile.", ...ofGroup];
  if (shards?.map?.withoutOwner) return ["bad", "Some keys are unavailable", ofShards, ...ofGroup];
  if (readOnly) return ["bad", "The volume is full", "Writes that add data are refused. Enlarge it, or remove keys."];
  if (damagedSegments)
    return ["bad", `Ready, with ${counted(damagedSegments, "damaged file")}`, "See the server's log."];
  const flush = recentFlush(status);
  if (flush) return ["warn", "Ready, but keys were flushed", flush, "If that was a mistake, see Events.", ...ofGroup];
  if (silent.length) return ["warn", `Ready, without ${counted(silent.length, "member")}`, ...ofGroup];
  if (ofShards) return ["warn", "Ready, but the shards need attention", ofShards];
  if (shards && !shards.slots) return ["warn", "Ready, but without slots", "This shard has no keys to serve."];
  if (volume && used >= volumeWarning(volume.capacityBytes))
    return ["warn", "Ready, but space is low", `The volume is ${percent(used)} full.`];
  if (replication?.problem) return ["warn", "Ready, but the group needs attention", replication.problem];
  if (replication?.archive && isLate(replication.archive))
    return ["warn", "Ready, but the archive is behind", replication.archive.problem ?? "Is the archiver running?"];
  if (replication?.warnings) return ["warn", "Ready, but the store needs attention", ...replication.warnings];
  const where = (replication?.members.length ?? 0) > 1 ? "on the disks of a majority" : "on disk";
  const isDurable = sync === "always" || replication;
  return [
    "good",
    "Ready",
    isDurable ? `Each write is ${where} before its response.` : "A power failure can lose the latest writes.",
  ];
}

/** @param {Verdict} verdict */
export function banner([tone, title, ...details]) {
  const paragraphs = [...new Set(details)].map((text) => text && element("p", "", text));
  return element("section", `verdict ${tone}`, element("h2", "dot", title), ...paragraphs);
}
