// Counts the keys with a prefix, and deletes at most that many.

import { act, isError, value } from './api.js';
import { toText } from './bytes.js';
import { Failure } from './failure.js';
import { Scan } from './scan.js';

/**
 * @import { Reply } from './api.js'
 * @import { Name } from './scan.js'
 */

const maxSamples = 5;
const batchKeys = 500;
const batchBytes = 1 << 20;
const maxRefusals = 500; // each denial goes to ACL LOG and the audit log

/** A Count scans for the keys with a prefix. Names that are too long to send are counted apart, as tooLong. */
export class Count extends Scan {
  keys = 0;
  tooLong = 0;
  /** @type {string[]} */
  samples = [];

  /**
   * @param {number} db
   * @param {string} prefix
   */
  constructor(db, prefix) {
    super({ db, prefix, visit: (names) => this.#add(names) });
    this.prefix = prefix;
  }

  /** @param {Name[]} names */
  #add(names) {
    const found = deletable(names, this.prefix);
    this.keys += found.length;
    this.tooLong += names.filter((name) => !name.whole).length;
    this.samples.push(...found.slice(0, maxSamples - this.samples.length));
  }
}

/**
 * deletable checks the prefix again, so that no deletion depends on how a pattern was escaped.
 * @type {(names: Name[], prefix: string) => string[]}
 */
const deletable = (names, prefix) => names.filter(({ bytes, whole }) => whole && bytes.startsWith(prefix)).map((name) => name.bytes);

/**
 * A Purge scans again and deletes the keys, but never more than the Count found. After an error or a pause,
 * run repeats the step, which is safe because a deleted key no longer appears in it.
 */
export class Purge extends Scan {
  deleted = 0;
  /** @type {Set<string>} */
  refused = new Set(); // the keys that the user may not delete, or that another group has taken over
  /** @type {string | null} */
  refusal = null; // the first such error
  /** @type {'surplus' | 'refusals' | null} */
  ended = null; // why the purge cannot continue
  /** @type {Set<string>} */
  unanswered = new Set(); // the keys whose DEL may or may not have been applied

  /** @param {Count} count */
  constructor({ db, prefix, keys }) {
    super({ db, prefix, visit: (names) => this.#deleteAll(names) });
    this.prefix = prefix;
    this.limit = keys;
  }

  /** gone is the number of deleted keys. Once the scan has finished, that includes those without an answer. */
  get gone() {
    return this.deleted + (this.finished ? this.unanswered.size : 0);
  }

  /** @param {Name[]} names */
  async #deleteAll(names) {
    const keys = deletable(names, this.prefix).filter((key) => !this.refused.has(key));
    while (keys.length > 0) {
      if (!this.running) throw new Failure('Stopped.', 'canceled');
      const batch = this.#takeBatch(keys);
      if (batch.length === 0) this.#end('surplus');
      await this.#delete(batch);
      if (this.refused.size >= maxRefusals) this.#end('refusals');
      this.dispatchEvent(new Event('change'));
    }
  }

  /**
   * takeBatch moves keys from the end of the list to unanswered, as far as the limit allows.
   * @param {string[]} keys
   */
  #takeBatch(keys) {
    const batch = [];
    for (let bytes = 0; keys.length > 0 && batch.length < batchKeys && bytes < batchBytes;) {
      const key = keys[keys.length - 1];
      if (!this.unanswered.has(key) && this.deleted + this.refused.size + this.unanswered.size >= this.limit) break;
      keys.pop();
      this.unanswered.add(key);
      batch.push(key);
      bytes += key.length;
    }
    return batch;
  }

  /**
   * delete sends one DEL for each key, because keys differ in their slots and permissions.
   * @param {string[]} batch
   */
  async #delete(batch) {
    const replies = await act(batch.map((key) => ['DEL', key]), { db: this.db, confirmed: true });
    /** @type {Reply | undefined} */
    let failure;
    replies.forEach((reply, i) => {
      if (!isError(reply)) {
        this.deleted += value(reply);
      } else if (/^(MOVED|NOPERM (?!User \S+ has no permissions to run ))/.test(reply.bytes)) {
        this.refused.add(batch[i]);
        this.refusal ??= toText(reply.bytes);
      } else {
        failure ??= reply;
        if (reply.bytes.startsWith('UNKNOWN')) return;
      }
      this.unanswered.delete(batch[i]);
    });
    if (failure) value(failure);
  }

  /** @param {'surplus' | 'refusals'} reason */
  #end(reason) {
    this.ended = reason;
    throw new Failure('Stopped.', 'canceled');
  }
}
