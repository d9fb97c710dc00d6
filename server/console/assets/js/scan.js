// Walks a whole database in bounded steps, for views that summarize it.

import { isError, optional, partial, pipeline, Truncated, value, whenVisible } from './api.js';
import { toFailure } from './failure.js';
import { sum } from './format.js';

/**
 * @import { Reply } from './api.js'
 * @import { Failure } from './failure.js'
 * @typedef {{bytes: string, whole: boolean}} Name
 * @typedef {[key: Name, ...args: (Name | string | number)[]]} Call
 */

// A step aims at this many keys and bytes of names, and examines at most maxCount keys.
const stepKeys = 1000;
const stepBytes = 1 << 20;
const firstCount = 32;
const maxCount = 10_000;

const maxNameBytes = 64 << 10;
const shownNameBytes = 2048;

/**
 * toName converts a result of partial to a Name. A name that is not whole is only shown, never
 * sent. The copy keeps the engine from retaining a huge string behind its slice.
 * @type {(name: string | Truncated) => Name}
 */
export function toName(name) {
  if (!(name instanceof Truncated) && name.length <= maxNameBytes) return { bytes: name, whole: true };
  return { bytes: structuredClone((name instanceof Truncated ? name.bytes : name).slice(0, shownNameBytes)), whole: false };
}

/** A Scan passes the names of the keys with a prefix to visit. It emits "change" after every step. */
export class Scan extends EventTarget {
  running = false;
  /** @type {number | null} */
  finished = null; // when the last step ended
  /** @type {Failure | null} */
  error = null; // why the scan stopped; run repeats the failed step
  examined = 0; // approximate, and includes the keys that did not match
  /** @type {number | undefined} */
  total; // the keys of the database, if the user may run DBSIZE
  #cursor = '0';
  #count = firstCount;
  #stepsLeft = 0;
  #looping = false;
  /** @type {Promise<void> | undefined} */
  #stepping; // the promise of the last step

  /**
   * visit(names) must change nothing if it throws.
   * @param {{db: number, prefix: string, type?: string, visit: (names: Name[]) => unknown}} options
   */
  constructor({ db, prefix, type, visit }) {
    super();
    this.db = db;
    this.visit = visit;
    this.options = [...prefix ? ['MATCH', `${prefix.replace(/[*?[\]\\]/g, '\\$&')}*`] : [], ...type ? ['TYPE', type] : []];
  }

  /** run continues the scan for a number of steps, by default those left when it was paused. */
  run(steps = this.#stepsLeft) {
    this.#stepsLeft = steps;
    this.running = !this.finished && steps > 0;
    this.error = null;
    this.#notify();
    if (!this.#looping) this.#loop();
  }

  /** pause stops the scan after the step in flight. */
  pause() {
    this.running = false;
    this.#notify();
  }

  /** idle waits for the step in flight. */
  async idle() {
    await Promise.allSettled([this.#stepping]);
  }

  async #loop() {
    this.#looping = true;
    while (this.running) {
      const start = performance.now();
      try {
        this.#stepping = this.#step();
        await this.#stepping;
      } catch (error) {
        this.error = toFailure(error);
        this.#count = Math.ceil(this.#count / 8); // the step may have been too large
      }
      if (this.error || this.finished || --this.#stepsLeft <= 0) this.running = false;
      this.#notify();
      // Idle for half of the time, so that a busy node or browser slows the scan down.
      await new Promise((resolve) => setTimeout(resolve, Math.min(performance.now() - start, 2000)));
      await whenVisible();
    }
    this.#looping = false;
  }

  async #step() {
    const commands = [['SCAN', this.#cursor, 'COUNT', this.#count, ...this.options], ...this.examined ? [] : [['DBSIZE']]];
    const [page, size] = await pipeline(commands, { db: this.db });
    const [cursor, names] = partial(page);
    if (size) this.total = optional(size);
    await this.visit(names.map(toName));
    this.#cursor = cursor;
    this.examined += this.#count;
    if (cursor === '0') this.finished = Date.now();
    const bytes = sum(page.items[1].items, (name) => name.bytes.length + name.omitted);
    this.#count = Math.min(maxCount, Math.ceil(this.#count * Math.min(2, stepKeys / names.length, stepBytes / bytes)));
  }

  #notify() {
    this.dispatchEvent(new Event('change'));
  }
}

// SCAN also lists the keys that a user may not read, and each denial goes to ACL LOG and the audit log.
// After fewDenials, a Reader skips the prefixes in which it was denied; after maxDenials, all keys.
const fewDenials = 100;
const maxDenials = 500;

/** A Reader runs a command on many keys below a prefix, in bounded requests. */
export class Reader {
  #denials = 0;
  #deniedCommands = new Set();
  #deniedPrefixes = new Set();

  /**
   * @param {number} db
   * @param {string} prefix
   */
  constructor(db, prefix) {
    this.db = db;
    this.prefix = prefix;
  }

  /** denied reports whether a permission was missing. */
  get denied() {
    return this.#denials > 0 || this.#deniedCommands.size > 0;
  }

  /**
   * read runs command, such as "MEMORY USAGE", with each list of names and other arguments, of which the
   * first is the key. A reply is undefined if the call was denied or skipped, and null if the key or its
   * consumer group is gone. Any other error is thrown.
   * @type {(command: string, calls: Call[], perRequest?: number) => Promise<(Reply | null | undefined)[]>}
   */
  async read(command, calls, perRequest = stepKeys) {
    /** @type {(Reply | null | undefined)[]} */
    const replies = calls.map(() => undefined);
    for (let next = 0; next < calls.length;) {
      /** @type {number[]} */
      const batch = [];
      for (let bytes = 0; next < calls.length && batch.length < perRequest && bytes < stepBytes; next++) {
        if (this.#skips(command, calls[next])) continue;
        batch.push(next);
        bytes += sum(calls[next], (arg) => (typeof arg === 'object' ? arg.bytes.length : 0));
      }
      if (batch.length === 0) break;
      const commands = batch.map((i) => [...command.split(' '), ...calls[i].map((arg) => (typeof arg === 'object' ? arg.bytes : arg))]);
      (await pipeline(commands, { db: this.db })).forEach((reply, i) => {
        replies[batch[i]] = this.#check(command, calls[batch[i]][0], reply);
      });
    }
    return replies;
  }

  /** @type {(command: string, args: Call) => boolean} */
  #skips(command, args) {
    return args.some((arg) => typeof arg === 'object' && !arg.whole) || this.#deniedCommands.has(command) || this.#denials >= maxDenials
      || this.#denials >= fewDenials && this.#deniedPrefixes.has(this.#prefixOf(args[0]));
  }

  /** @type {(command: string, key: Name, reply: Reply) => Reply | null | undefined} */
  #check(command, key, reply) {
    if (!isError(reply)) return reply.type === '_' ? null : reply;
    if (/^(MOVED|WRONGTYPE|NOGROUP|ERR no such key)/.test(reply.bytes)) return null;
    if (!reply.bytes.startsWith('NOPERM')) return value(reply);
    if (/^NOPERM User \S+ has no permissions to run /.test(reply.bytes)) {
      this.#deniedCommands.add(command);
    } else {
      this.#denials++;
      this.#deniedPrefixes.add(this.#prefixOf(key));
    }
    return undefined;
  }

  /** @param {Name} name */
  #prefixOf({ bytes }) {
    return bytes.slice(0, bytes.indexOf(':', this.prefix.length) + 1) || bytes;
  }
}
