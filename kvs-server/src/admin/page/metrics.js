// Reads the text of /metrics, and computes quantiles of its histograms.

/** @typedef {Map<number, number>} Buckets the cumulative count for each upper bound */

export class Metrics {
  /** @type {Map<string, {labels: string, value: number}[]>} */
  #series = new Map();

  /** @param {string} text */
  constructor(text) {
    for (const [, name, labels = "", value] of text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      const series = this.#series.get(name) ?? [];
      series.push({ labels, value: Number(value) });
      this.#series.set(name, series);
    }
  }

  /** A copy without the series whose labels match. @param {RegExp} pattern */
  without(pattern) {
    const copy = new Metrics("");
    for (const [name, series] of this.#series) {
      const kept = series.filter(({ labels }) => !pattern.test(labels));
      copy.#series.set(name, kept);
    }
    return copy;
  }

  /** The sum of the series of a metric, for each value of a label. @param {string} name @param {string} label */
  by(name, label) {
    /** @type {Map<string, number>} */
    const sums = new Map();
    const pattern = new RegExp(`\\b${label}="([^"]*)"`);
    for (const { labels, value } of this.#series.get(name) ?? []) {
      const key = pattern.exec(labels)?.[1] ?? "";
      sums.set(key, (sums.get(key) ?? 0) + value);
    }
    return sums;
  }

  /** The sum of all series of a metric; 0 if it has none. @param {string} name */
  sum(name) {
    return (this.#series.get(name) ?? []).reduce((sum, { value }) => sum + value, 0);
  }

  /** @param {string} name @returns {Buckets} */
  buckets(name) {
    const counts = [...this.by(`${name}_bucket`, "le")];
    return new Map(counts.map(([bound, count]) => [bound === "+Inf" ? Infinity : Number(bound), count]));
  }
}

/**
 * The quantile of the observations between two readings, interpolated within its bucket.
 * @param {Buckets} before @param {Buckets} now @param {number} share
 * @returns {number | undefined} undefined without an observation
 */
export function quantile(before, now, share) {
  /** @param {number} bound */
  const added = (bound) => (now.get(bound) ?? 0) - (before.get(bound) ?? 0);
  const rank = share * added(Infinity);
  let [lower, below] = [0, 0];
  for (const upper of rank > 0 ? now.keys() : []) {
    if (upper === Infinity) return lower;
    if (added(upper) >= rank) return lower + ((upper - lower) * (rank - below)) / (added(upper) - below);
    [lower, below] = [upper, added(upper)];
  }
  return undefined;
}
