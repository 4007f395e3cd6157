// Lists the recent elections, outages, flushes, restores and full volumes. A flush comes with the command that undoes it.

import { resourceOf, serverAt } from "./addresses.js";
import { card, code, dot, element, muted } from "./elements.js";
import { age, counted, exactTime, memberName, msSince } from "./format.js";

/** @typedef {import("./status").Status} Status */
/** @typedef {import("./status").Event} Event */
/** @typedef {Event & {kind: "flush"}} Flush */

/** How long the top of the page warns of a flush, in milliseconds. */
const FLUSH_WARNING_MS = 600_000;
/** `before-flush` goes back before all flushes that follow each other within this many milliseconds. */
const ONE_FLUSH_MS = 10_000;

/** @param {Event} event @returns {[tone: string, text: string]} */
function describe(event) {
  switch (event.kind) {
    case "election":
      return ["first", `${memberName(event.leader)} was elected as the leader.`];
    case "noLeader":
      return ["bad", "This member had no leader, so it served no request."];
    case "flush": {
      const scope = event.database === null ? "all databases" : `database ${event.database}`;
      return ["warn", `A client flushed ${scope}${event.keys === null ? "" : `: ${counted(event.keys, "key")}`}.`];
    }
    case "restore":
      if (event.keys === null) return ["good", "The store started with restored or recovered data."];
      return ["good", `A client restored ${counted(event.keys, "key")}.`];
    case "volumeFull":
      return ["bad", "The volume of this server was full, so it refused writes."];
    case "volumeFreed":
      return ["good", "The volume of this server had space again."];
  }
}

/** Describes a flush of the last minutes, unless a restore has followed it. @param {Status} status */
export function recentFlush({ events = [] }) {
  const last = events.filter(({ kind }) => kind === "flush" || kind === "restore").at(-1);
  if (last?.kind !== "flush" || msSince(last.atMs) > FLUSH_WARNING_MS) return undefined;
  return describe(last)[1];
}

/**
 * The value of `--until` for the moment before a flush. Only a flush with a mark in the log has a number of keys.
 * @param {Flush} flush @param {Status} status
 */
function until(flush, { events = [] }) {
  const flushes = events.filter(({ kind }) => kind === "flush");
  const previous = flushes[flushes.indexOf(flush) - 1];
  const followsClosely = previous && flush.atMs - previous.atMs <= ONE_FLUSH_MS;
  if (flush.keys === null || followsClosely) return `"${exactTime(flush.atMs - 1)}"`;
  return flush === flushes.at(-1) ? "before-flush" : `"before-flush@${exactTime(flush.atMs)}"`;
}

/** The command that brings back the keys of a flush, after its explanation. @param {Flush} flush @param {Status} status */
function undo(flush, status) {
  const archive = status.replication?.archive;
  const hasArchive = Boolean(archive?.rangeMs && archive.rangeMs[0] < flush.atMs);
  const resource = resourceOf(status);
  if (!hasArchive && status.engine === "sled") return ["Import your newest export to get the keys back."];
  const time = hasArchive ? ` --until ${until(flush, status)}` : "";
  const database = `--db ${flush.database ?? 0}`;
  const lack = archive ? "The archive has nothing from before this flush" : "This store has no archive";
  const source = hasArchive ? "To go back" : `${lack}. To go back to a backup`;
  if (resource) {
    const restore = `kubectl kvs restore ${resource.wholeName} --namespace ${resource.namespace}`;
    if (flush.database !== null) return [`${source}: `, code(`${restore} ${database}${time}`)];
    return [`${source}, and drop all later writes: `, code(`${restore} --in-place${time}`)];
  }
  const each = flush.database === null ? ", for each database that you use" : "";
  const from = hasArchive ? "ARCHIVE_DIRECTORY" : "BACKUP_DIRECTORY";
  return [`${source}${each}: `, code(`kvs-client ${serverAt(status).flags} restore --from ${from} ${database}${time}`)];
}

/** @param {Status} status */
export function events(status) {
  const items = (status.events ?? []).map((event) =>
    element(
      "li",
      "",
      element("div", "heading", dot(...describe(event)), muted(exactTime(event.atMs).replace(/\..*/, ""))),
      event.kind === "flush" && element("p", "", ...undo(event, status)),
    ),
  );
  const list = items.length
    ? element("ul", "events", ...items.reverse())
    : element("p", "muted", "No election, outage, flush, restore or full volume.");
  return card("Events", [muted(`since this server started, ${age(status.uptimeSeconds)} ago`)], list);
}
