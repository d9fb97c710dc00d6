// Sums keys by prefix in bounded memory. A key counts in every prefix above it that has a row, and a
// prefix that was refused a row never gets one later, so each row covers all keys added so far.

/**
 * @import { Name } from './scan.js'
 * @typedef {{name: Name, size?: number, ttl?: number}} Key
 * @typedef {{prefix: string, totals: Totals, branches: Map<string, Branch>, keys: Key[], rest: Totals}} Branch
 * @typedef {{branches: number, keys: number}} Spent
 */

const maxDepth = 8; // the rest of a name is not split
const maxPrefixBytes = 1024;
const maxPrefixes = 200; // directly below one prefix
const maxKeys = 100; // likewise
// Each depth has its own budget, so that deep rows cannot crowd out a late prefix near the root.
const depthBudget = 1 << 20;
/** @type {(name: string) => number} */
const rowCost = (name) => 256 + name.length;

/** Totals sums keys. sized and timed count the keys whose size and TTL are known. */
export class Totals {
  keys = 0;
  sized = 0;
  size = 0;
  timed = 0;
  expiring = 0;
  minTTL = Infinity;
  maxTTL = 0;

  /** @param {Key} key */
  add({ size, ttl }) {
    this.keys++;
    if (size !== undefined) {
      this.sized++;
      this.size += size;
    }
    if (ttl !== undefined) this.timed++;
    if (ttl !== undefined && ttl >= 0) {
      this.expiring++;
      this.minTTL = Math.min(this.minTTL, ttl);
      this.maxTTL = Math.max(this.maxTTL, ttl);
    }
    return this;
  }
}

/**
 * A branch has the totals of a prefix, its rows, and the totals of the keys that are in none of them.
 * @type {(prefix: string) => Branch}
 */
const branch = (prefix) => ({ prefix, totals: new Totals(), branches: new Map(), keys: [], rest: new Totals() });

export class PrefixTree {
  #spent = Array.from({ length: maxDepth + 1 }, () => ({ branches: 0, keys: 0 }));

  /** @param {string} prefix */
  constructor(prefix) {
    this.root = branch(prefix);
  }

  /**
   * add counts a key in every prefix above it.
   * @param {Key} key
   */
  add(key) {
    const { bytes } = key.name;
    let parent = this.root;
    for (let depth = 0; ; depth++) {
      parent.totals.add(key);
      const end = bytes.indexOf(':', parent.prefix.length) + 1;
      if (end === 0 || end > maxPrefixBytes || depth === maxDepth) return listKey(parent, key, this.#spent[depth]);
      const child = findBranch(parent, bytes.slice(0, end), this.#spent[depth]);
      if (!child) return parent.rest.add(key);
      parent = child;
    }
  }
}

/** @type {(parent: Branch, prefix: string, spent: Spent) => Branch | undefined} */
function findBranch({ branches }, prefix, spent) {
  if (!branches.has(prefix) && branches.size < maxPrefixes && spent.branches < depthBudget) {
    const child = branch(structuredClone(prefix)); // a slice would retain the whole name
    branches.set(child.prefix, child);
    spent.branches += rowCost(prefix);
  }
  return branches.get(prefix);
}

/**
 * listKey keeps the largest keys of a branch, in descending order.
 * @type {(branch: Branch, key: Key, spent: Spent) => void}
 */
function listKey({ keys, rest }, key, spent) {
  /** @param {Key} other */
  const isLarger = (other) => (key.size ?? 0) > (other.size ?? 0);
  if (keys.length >= maxKeys || spent.keys >= depthBudget) {
    const last = keys.at(-1);
    if (!last || !isLarger(last) || spent.keys - rowCost(last.name.bytes) >= 2 * depthBudget) {
      rest.add(key);
      return;
    }
    keys.pop();
    rest.add(last);
    spent.keys -= rowCost(last.name.bytes);
  }
  keys.splice(keys.findLastIndex((other) => !isLarger(other)) + 1, 0, key);
  spent.keys += rowCost(key.name.bytes);
}
