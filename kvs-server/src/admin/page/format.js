// Formats figures with their units. A missing figure is a dash, because a zero would look like a measurement.

const MISSING = "–";

/** @typedef {(value: number | undefined) => string} Format */

/**
 * Makes a format that moves to the next unit at 1,000.
 * @param {string[]} units
 * @param {number} factor converts a value to the first unit
 * @returns {Format}
 */
function scaled(units, factor = 1) {
  return (value) => {
    if (value === undefined) return MISSING;
    let [amount, unit] = [value * factor, 0];
    for (; amount >= 999.5 && unit < units.length - 1; unit++) amount /= 1000;
    return `${Number(amount.toPrecision(3))}${units[unit]}`;
  };
}

export const bytes = scaled([" B", " kB", " MB", " GB", " TB"]);
export const seconds = scaled([" µs", " ms", " s"], 1e6);

/** @type {Format} */
export const count = (value) => value?.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 }) ?? MISSING;

/** @type {Format} */
export const percent = (share) => (share === undefined ? MISSING : `${count(100 * share)} %`);

/** @param {number} number @param {string} one @param {string} many */
export const counted = (number, one, many = `${one}s`) => `${count(number)} ${number === 1 ? one : many}`;

/** @param {number} total in seconds */
export function age(total) {
  if (total < 120) return `${Math.floor(Math.max(total, 0))} s`;
  if (total < 7200) return `${Math.floor(total / 60)} min`;
  return total < 172800 ? `${Math.floor(total / 3600)} h` : `${Math.floor(total / 86400)} days`;
}

/** How far the server's clock is ahead of the browser's, in milliseconds. */
let serverLeadMs = 0;

/** Takes the server's time from the header `Date` of a response. @param {Response} response */
export function followClockOf(response) {
  const time = Date.parse(response.headers.get("date") ?? "");
  if (time) serverLeadMs = time - Date.now();
}

/** The milliseconds since a time of the server, whose clock may differ from the browser's. @param {number} time */
export const msSince = (time) => Date.now() + serverLeadMs - time;

/** @param {number} time in milliseconds since 1970 */
export const clock = (time) => new Date(time).toLocaleTimeString();

/** A member's address, or only the name of its pod. @param {string} address */
export const memberName = (address) => address.replace(/^([a-z][^.]*)\..*\.svc\b.*/, "$1");

/**
 * A local time that `--until` takes, such as `2026-03-01 14:02:07.296 +05:30`.
 * @param {number} time in milliseconds since 1970
 */
export function exactTime(time) {
  const offset = -new Date(time).getTimezoneOffset() * 60_000;
  const local = new Date(time + offset).toISOString().replace("T", " ").slice(0, -1);
  return `${local} ${offset < 0 ? "-" : "+"}${new Date(Math.abs(offset)).toISOString().slice(11, 16)}`;
}
